//! What was asked of a link and what was found.

use serde::Serialize;

/// A share of what was asked.
const TOLERANCE: f64 = 0.05;
/// For times: waking up a process takes a part of this.
const TOLERANCE_MS: f64 = 0.3;

#[derive(Clone, Debug, Serialize)]
pub struct Finding {
    /// `1>2`
    pub link: String,
    pub quantity: Quantity,
    pub asked: f64,
    pub found: f64,
    /// How far from what was asked it may be.
    pub tolerance: f64,
    pub ok: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Quantity {
    MtuBytes,
    DelayMs,
    JitterMs,
    LossPercent,
    ReorderPercent,
    DuplicatePercent,
    MbitPerS,
    QueueMs,
}

impl Finding {
    pub fn new(link: &str, quantity: Quantity, asked: f64, found: f64) -> Finding {
        let tolerance = match quantity {
            Quantity::MtuBytes => 0.0,
            Quantity::DelayMs => TOLERANCE_MS,
            Quantity::JitterMs | Quantity::QueueMs => TOLERANCE_MS.max(asked * TOLERANCE),
            _ => asked * TOLERANCE,
        };
        Finding {
            link: link.to_owned(),
            quantity,
            asked,
            found,
            tolerance,
            ok: (found - asked).abs() <= tolerance,
        }
    }

    /// Of something that was seen only `times`: chance alone moves its share by this much.
    #[must_use]
    pub fn seen(self, times: f64) -> Finding {
        let chance = 3.0 * self.asked / times.sqrt();
        self.allowing(chance)
    }

    /// With at least this tolerance.
    #[must_use]
    pub fn allowing(mut self, tolerance: f64) -> Finding {
        self.tolerance = self.tolerance.max(tolerance);
        self.ok = (self.found - self.asked).abs() <= self.tolerance;
        self
    }
}

impl Quantity {
    /// The name, and the unit.
    pub fn words(self) -> (&'static str, &'static str) {
        match self {
            Quantity::MtuBytes => ("MTU", "bytes"),
            Quantity::DelayMs => ("delay", "ms"),
            Quantity::JitterMs => ("jitter", "ms"),
            Quantity::LossPercent => ("loss", "%"),
            Quantity::ReorderPercent => ("reordered", "%"),
            Quantity::DuplicatePercent => ("duplicated", "%"),
            Quantity::MbitPerS => ("rate", "Mbit/s"),
            Quantity::QueueMs => ("queue", "ms"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_quantity_has_its_tolerance() {
        for (quantity, asked, found, ok) in [
            (Quantity::DelayMs, 100.0, 100.29, true),
            (Quantity::DelayMs, 100.0, 100.31, false),
            (Quantity::JitterMs, 0.05, 0.2, true),
            (Quantity::QueueMs, 100.0, 95.5, true),
            (Quantity::QueueMs, 100.0, 105.5, false),
            (Quantity::LossPercent, 0.0, 0.001, false),
            (Quantity::LossPercent, 1.0, 1.04, true),
            (Quantity::MbitPerS, 10.0, 9.4, false),
            (Quantity::MtuBytes, 1500.0, 1499.0, false),
        ] {
            assert_eq!(
                Finding::new("1>2", quantity, asked, found).ok,
                ok,
                "{quantity:?} {found}"
            );
        }
    }
}

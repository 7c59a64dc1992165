//! Figures for people: three digits and the unit that reads best.

use synod_statistics::{Ratio, Spread};

use crate::figure::Figure;

pub use synod_process::progress::thousands;

/// An interval whose upper end is more than this many times the lower one says nothing.
const WIDEST: f64 = 100.0;

/// `655923` as `656 k`.
pub fn count(value: f64) -> String {
    match value {
        value if value >= 999.5e6 => format!("{} G", digits(value / 1e9)),
        value if value >= 999.5e3 => format!("{} M", digits(value / 1e6)),
        value if value >= 9_995.0 => format!("{} k", digits(value / 1e3)),
        value if value >= 999.5 => thousands(value.round() as u64),
        value => digits(value),
    }
}

/// Microseconds.
pub fn micros(value: f64) -> String {
    match value {
        value if value >= 999.5e3 => format!("{} s", digits(value / 1e6)),
        value if value >= 999.5 => format!("{} ms", digits(value / 1e3)),
        value => format!("{} µs", digits(value)),
    }
}

/// A round figure on an axis: without the zeros that say how exact a measured one is.
pub fn tick(text: &str) -> String {
    let (number, unit) = text.split_at(text.find([' ', '/']).unwrap_or(text.len()));
    let number = match number.contains('.') {
        true => number.trim_end_matches('0').trim_end_matches('.'),
        false => number,
    };
    format!("{number}{unit}")
}

/// Three significant digits.
fn digits(value: f64) -> String {
    match value.abs() {
        0.0 => "0".into(),
        size if size >= 99.95 => format!("{value:.0}"),
        size if size >= 9.995 => format!("{value:.1}"),
        size if size >= 0.0995 => format!("{value:.2}"),
        _ => format!("{value:.3}"),
    }
}

/// A value of a figure in its own unit.
pub fn figure(figure: Figure, value: f64) -> String {
    match figure {
        Figure::Throughput => format!("{}/s", count(value)),
        Figure::P50 | Figure::P99 | Figure::P999 | Figure::ReplicaCpu | Figure::UnattributedCpu => {
            micros(value)
        }
        Figure::CommandsPerSync => count(value),
        Figure::Gap => micros(value * 1e3),
        Figure::GapByDetection => format!("{}×", digits(value)),
    }
}

/// `620 k…713 k/s`; of one run there is no interval.
pub fn interval(of: Figure, spread: &Spread) -> String {
    if spread.n < 2 {
        return "one run".into();
    }
    let (low, high) = (figure(of, spread.low), figure(of, spread.high));
    // The unit is said once if both have the same one.
    match (low.rsplit_once(' '), high.rsplit_once(' ')) {
        (Some((value, unit)), Some((_, other))) if unit == other => format!("{value}…{high}"),
        _ => format!("{}…{high}", low.trim_end_matches("/s")),
    }
}

/// The median, and behind it its interval if it has one.
pub fn with_interval(of: Figure, spread: &Spread) -> String {
    match spread.n {
        0 | 1 => figure(of, spread.median),
        _ => format!("{} ({})", figure(of, spread.median), interval(of, spread)),
    }
}

pub fn ratio(ratio: &Ratio) -> String {
    format!("{}×", digits(ratio.ratio))
}

/// Two runs that differ can give ends with a hundred digits.
pub fn ratio_interval(ratio: &Ratio) -> String {
    if ratio.confidence <= 0.0 {
        "no interval".into()
    } else if ratio.high > WIDEST * ratio.low {
        "too few runs to tell".into()
    } else {
        format!("{}…{}", bound(ratio.low), bound(ratio.high))
    }
}

/// Three digits, or more where rounding would hide on which side of 1 the end of an interval lies.
fn bound(value: f64) -> String {
    let shown = digits(value);
    let hides = value != 1.0 && shown.parse::<f64>().is_ok_and(|shown| shown == 1.0);
    if hides { format!("{value:.4}") } else { shown }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn three_digits_and_a_unit() {
        for (value, text) in [
            (0.0, "0"),
            (9.996, "10.0"),
            (523.4, "523"),
            (1_234.0, "1,234"),
            (9_999.0, "10.0 k"),
            (655_923.0, "656 k"),
            (999_999.0, "1.00 M"),
        ] {
            assert_eq!(count(value), text);
        }
        assert_eq!(micros(443.6), "444 µs");
        assert_eq!(micros(999.7), "1.00 ms");
        assert_eq!(micros(1_395.2), "1.40 ms");
        assert_eq!(micros(1.568), "1.57 µs");
        assert_eq!(tick(&micros(1_000.0)), "1 ms");
        assert_eq!(tick(&count(1.5e6)), "1.5 M");
        assert_eq!(tick(&count(500e3)), "500 k");
        assert_eq!(figure(Figure::Gap, 351.27), "351 ms");
        let spread = Spread::of(&[620e3, 656e3, 713e3]).unwrap();
        assert_eq!(interval(Figure::Throughput, &spread), "620…713 k/s");
    }

    #[test]
    fn an_interval_that_holds_everything_is_not_printed() {
        let between = |low, high| {
            let ratio = Ratio {
                ratio: 1.14,
                low,
                high,
                confidence: 0.99,
            };
            ratio_interval(&ratio)
        };
        assert_eq!(between(0.9, 1.3), "0.90…1.30");
        assert_eq!(between(1e-20, 9.7e18), "too few runs to tell");
        assert_eq!(between(0.0, 2.0), "too few runs to tell");
    }
}

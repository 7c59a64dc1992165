//! Values that were found to be well-formed when they arrived. See docs/decisions/57-fewer-passes.md.
//!
//! All of a value is checked before any of it is applied. By the time it is chosen it has left the caches, and the check would wait
//! for memory without computing anything. Execution has to fetch that memory as well, but computes meanwhile.

use std::collections::VecDeque;

use crate::batch;
use crate::message::Value;

/// A shorter value costs less to check again than to remember.
const VALUE_BYTES_MIN: usize = 16 << 10;
/// Beyond this, the oldest are forgotten. Their memory is shared with their slots, unless those were given other values.
pub const CHECKED_BYTES_MAX: usize = 8 << 20;

/// It only saves time: a value that is not here is checked when it is applied.
#[derive(Debug, Default)]
pub struct CheckedValues {
    /// The oldest first. While one is here, its memory can neither change nor be used for another, so its address identifies it.
    values: VecDeque<Value>,
    bytes: usize,
}

impl CheckedValues {
    /// Remembers a value if it is long and well-formed.
    pub fn check(&mut self, value: &Value) {
        let is_worth_it = (VALUE_BYTES_MIN..=CHECKED_BYTES_MAX).contains(&value.len());
        if !is_worth_it || batch::check(value).is_err() {
            return;
        }
        self.values.push_back(value.clone());
        self.bytes += value.len();
        while self.bytes > CHECKED_BYTES_MAX {
            self.forget(1);
        }
    }

    /// Whether these very bytes are known to be well-formed. They are forgotten, and so is what came before them and was not chosen.
    pub fn take(&mut self, value: &Value) -> bool {
        let is_it = |known: &Value| known.as_ptr_range() == value.as_ptr_range();
        let place = self.values.iter().position(is_it);
        place.inspect(|place| self.forget(place + 1)).is_some()
    }

    /// The length of all that are remembered.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    fn forget(&mut self, count: usize) {
        let forgotten = self.values.drain(..count);
        self.bytes -= forgotten.map(|value| value.len()).sum::<usize>();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::client::REQUEST_HEADER_BYTES;

    /// Requests without commands consist of zeros.
    fn well_formed(bytes: usize) -> Value {
        assert!(bytes.is_multiple_of(REQUEST_HEADER_BYTES));
        vec![0; bytes].into()
    }

    #[test]
    fn only_the_bytes_that_have_passed_the_check_are_known() {
        let (good, mut checked) = (well_formed(2 * VALUE_BYTES_MIN), CheckedValues::default());
        let (malformed, short) = (
            good.slice(..good.len() - 1),
            well_formed(VALUE_BYTES_MIN / 2),
        );
        for value in [&good, &malformed, &short] {
            checked.check(value);
        }
        for other in [malformed, short, good.slice(1..), good.to_vec().into()] {
            assert!(!checked.take(&other));
        }
        assert!(checked.take(&good));
        assert!(good.is_unique());
    }

    #[test]
    fn values_that_are_not_chosen_are_not_kept() {
        const BYTES: usize = 1 << 20;
        let (values, mut checked) = ([BYTES; 12].map(well_formed), CheckedValues::default());
        values.iter().for_each(|value| checked.check(value));
        let kept = || values.iter().filter(|value| !value.is_unique()).count();
        assert_eq!(kept(), CHECKED_BYTES_MAX / BYTES);
        assert!(checked.take(&values[9]));
        assert_eq!((kept(), checked.bytes), (2, 2 * BYTES));
    }
}

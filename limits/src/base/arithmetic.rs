//! Subtraction that cannot go below zero unless there is a bug. `saturating_sub` is for differences that may.

pub(crate) trait Minus {
    /// Takes a part from its whole. If the part is larger, debug builds panic and releases return 0.
    fn minus(self, part: Self) -> Self;
}

impl Minus for u64 {
    #[cfg_attr(debug_assertions, track_caller)]
    fn minus(self, part: Self) -> Self {
        debug_assert!(part <= self, "the part {part} is larger than its whole {self}");
        self.saturating_sub(part)
    }
}

impl Minus for u128 {
    #[cfg_attr(debug_assertions, track_caller)]
    fn minus(self, part: Self) -> Self {
        debug_assert!(part <= self, "the part {part} is larger than its whole {self}");
        self.saturating_sub(part)
    }
}

//! Counts the steps of a decision, for tests of its cost. Outside of tests it compiles to nothing.

#[cfg(test)]
thread_local! {
    static STEPS: std::cell::Cell<u64> = const { std::cell::Cell::new(0) };
}

/// Counts one evaluation, comparison or lookup.
pub(crate) fn add() {
    #[cfg(test)]
    STEPS.set(STEPS.get() + 1);
}

/// The number of steps on this thread since the last call.
#[cfg(test)]
pub(crate) fn take() -> u64 {
    STEPS.take()
}

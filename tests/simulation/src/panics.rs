//! Finds panics in simulated tasks. The simulator's runtime hides them, but every panic is a bug.

use std::cell::RefCell;
use std::sync::Once;

/// What the panic hook does on this thread.
enum PanicState {
    /// Nothing is simulated, so panics go to the previous hook.
    Inactive,
    /// A simulation runs, and nothing has panicked yet.
    Waiting,
    /// The message of the first panic.
    Caught(String),
}

thread_local! {
    static STATE: RefCell<PanicState> = const { RefCell::new(PanicState::Inactive) };
}

/// Runs `what`, and returns the first panic on this thread, even if something caught it.
pub fn caught<T>(what: impl FnOnce() -> T) -> Option<String> {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let before = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |info| {
            let ours = STATE.with_borrow_mut(|state| {
                if matches!(state, PanicState::Waiting) {
                    *state = PanicState::Caught(format!("a task panicked: {info}"));
                }
                !matches!(state, PanicState::Inactive)
            });
            if !ours {
                before(info);
            }
        }));
    });
    STATE.set(PanicState::Waiting);
    what();
    match STATE.replace(PanicState::Inactive) {
        PanicState::Caught(panic) => Some(panic),
        PanicState::Inactive | PanicState::Waiting => None,
    }
}

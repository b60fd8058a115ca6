//! Which signals reach the command, and how the front reports them to the supervisor.

use quorate_node_platform::os::os;
use rustix::process::{Signal, getpid};

use crate::cli::Failure;

/// These ask a job to end, so all of its processes get them.
pub(super) const ENDING: [Signal; 4] = [Signal::HUP, Signal::INT, Signal::QUIT, Signal::TERM];
/// These mean what the command says. They would kill children that do not expect them.
const OTHERS: [Signal; 10] = [
    Signal::USR1,
    Signal::USR2,
    Signal::ALARM,
    Signal::VTALARM,
    Signal::PROF,
    Signal::ABORT,
    Signal::XCPU,
    Signal::XFSZ,
    Signal::IO,
    Signal::WINCH,
];
/// In a byte, beside the number of the signal.
const FROM_TERMINAL: u8 = 0x80;

/// The signals that are passed on. One that is ignored, as under `nohup`, gets no handler: so it stays ignored, also for
/// the command.
pub(super) fn passed_on() -> Vec<Signal> {
    ENDING.iter().chain(&OTHERS).chain(os().extra_signals()).copied().filter(|signal| !os().ignores(*signal)).collect()
}

/// A signal that the front has received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Received {
    pub signal: Signal,
    /// A terminal signals a whole process group, so the command has got it too.
    pub is_from_terminal: bool,
}

impl Received {
    /// From the fields of a `siginfo_t`.
    pub(super) fn new(number: i32, code: i32) -> Option<Self> {
        let signal = Signal::from_named_raw(number)?;
        Some(Self { signal, is_from_terminal: os().is_from_terminal(signal, code) })
    }

    pub(super) fn to_byte(self) -> u8 {
        u8::try_from(self.signal.as_raw()).unwrap_or(0) | if self.is_from_terminal { FROM_TERMINAL } else { 0 }
    }

    pub(super) fn from_byte(byte: u8) -> Option<Self> {
        let signal = Signal::from_named_raw((byte & !FROM_TERMINAL).into())?;
        Some(Self { signal, is_from_terminal: byte & FROM_TERMINAL != 0 })
    }
}

/// The exit code that shells report for a process that a signal has ended.
pub(super) fn exit_code(signal: i32) -> u8 {
    u8::try_from(128 + signal).unwrap_or(1)
}

/// Whether [`die`] uses the signal itself. The others would dump a core, or are not known to end a process.
pub(super) fn is_raised(signal: Signal) -> bool {
    [Signal::HUP, Signal::INT, Signal::TERM].contains(&signal)
}

/// Ends this process as the signal would have. A shell leaves a loop after Ctrl+C only if its child dies that way.
pub(super) fn die(signal: Signal) -> Failure {
    // The first process of a container cannot signal itself.
    if is_raised(signal) && !getpid().is_init() {
        let _ = signal_hook::low_level::emulate_default_handler(signal.as_raw());
    }
    Failure::Exited(exit_code(signal.as_raw()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signal_and_its_origin_fit_into_a_byte() {
        for (signal, is_from_terminal) in [(Signal::INT, true), (Signal::INT, false), (Signal::ALARM, false)] {
            let received = Received { signal, is_from_terminal };
            assert_eq!(Received::from_byte(received.to_byte()), Some(received));
        }
    }
}

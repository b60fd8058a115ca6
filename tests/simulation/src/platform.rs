//! The simulator's platform.

use quorate_node_platform::Platform;

use super::host::{self, HostRuntime};

/// Runs tasks in a fixed order, with the virtual time of their host's clock and seeded randomness.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Sim;

impl Platform for Sim {
    type Rt = HostRuntime;

    fn wall_clock() -> u64 {
        host::wall_clock()
    }
}

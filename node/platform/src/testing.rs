//! A platform with virtual time, for unit tests.

use openraft_rt::AsyncRuntime as _;
use openraft_rt_sim::SimRuntime;

use crate::Platform;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Virtual;

impl Platform for Virtual {
    type Rt = SimRuntime;

    fn wall_clock() -> u64 {
        0
    }
}

pub fn in_virtual_time(test: impl Future<Output = ()>) {
    SimRuntime::with_seed(0).block_on(test);
}

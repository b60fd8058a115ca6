//! The threads that serve clients, one for each core. Consensus has others, so a heartbeat never waits in a queue behind
//! requests; see docs/decisions/0022-clients-have-their-own-threads.md.

use std::io;

use tokio::runtime::{Builder, Handle, Runtime};

pub(super) struct ClientThreads {
    pub handle: Handle,
    runtime: Option<Runtime>,
}

impl ClientThreads {
    pub fn start() -> io::Result<Self> {
        let runtime = Builder::new_multi_thread().thread_name("clients").enable_all().build()?;
        Ok(Self { handle: runtime.handle().clone(), runtime: Some(runtime) })
    }
}

impl Drop for ClientThreads {
    fn drop(&mut self) {
        // An async function must not wait for them.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

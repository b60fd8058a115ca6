//! The threads that serve clients. Consensus has its own, so a heartbeat never waits in a queue behind requests; see
//! docs/decisions/0022-clients-have-their-own-threads.md.

use std::io;

use tokio::runtime::{Builder, Handle, Runtime};

use crate::config::ThreadCount;

pub(super) struct ClientThreads {
    pub handle: Handle,
    runtime: Option<Runtime>,
}

impl ClientThreads {
    pub fn start(count: ThreadCount) -> io::Result<Self> {
        tracing::info!("client threads: {}, because {count}", count.get());
        let runtime =
            Builder::new_multi_thread().worker_threads(count.get()).thread_name("clients").enable_all().build()?;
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

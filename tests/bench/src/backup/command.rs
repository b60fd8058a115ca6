//! Runs a command of the node's program, and measures its time and memory.

use std::process::Stdio;
use std::time::{Duration, Instant};

use quorate_harness::cluster::{binary, pause};
use tokio::process::Command;

use crate::process::Process;

/// The kernel forgets the peak when the process exits, so growth within this last span is missed.
const MEMORY_POLL: Duration = Duration::from_millis(2);

/// A command that succeeded.
pub struct Finished {
    pub seconds: f64,
    /// The peak of its resident memory in bytes.
    pub memory: u64,
    pub stdout: Vec<u8>,
}

pub async fn run(arguments: &[&str]) -> Result<Finished, String> {
    let failed = |why: &dyn std::fmt::Display| format!("ratelimiter {}: {why}", arguments.join(" "));
    let started = Instant::now();
    let mut command = Command::new(binary());
    command.args(arguments).env_clear().stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let child = command.kill_on_drop(true).spawn().map_err(|error| failed(&error))?;
    let (process, mut memory) = (child.id().map(Process), 0);
    let mut output = std::pin::pin!(child.wait_with_output());
    let output = loop {
        memory = process.and_then(|process| process.memory_peak().ok()).unwrap_or(memory);
        tokio::select! {
            output = &mut output => break output.map_err(|error| failed(&error))?,
            () = pause(MEMORY_POLL) => {}
        }
    };
    if !output.status.success() {
        return Err(failed(&String::from_utf8_lossy(&output.stderr)));
    }
    Ok(Finished { seconds: started.elapsed().as_secs_f64(), memory, stdout: output.stdout })
}

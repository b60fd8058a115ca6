//! Measures the bytes that a decision writes to three disks. They have ext4 with a journal, because an append that changes the
//! size of a file also writes that.

use std::time::Duration;

use quorate_harness::file_system::TestFileSystem;

use super::in_rounds;
use super::sides::{Side, Sides};
use crate::Options;
use crate::latency::arrivals::Pace;
use crate::report::Figure;

/// The size of a pod's default volume.
const VOLUME_MIB: u64 = 1024;

pub async fn measure(options: Options) -> Result<Vec<Figure>, String> {
    if !rustix::process::geteuid().is_root() {
        return Err("it mounts file systems, so run it as root".to_owned());
    }
    let dir = tempfile::tempdir().map_err(|error| error.to_string())?;
    let disks = ["a", "b", "c"]
        .map(|name| TestFileSystem::ext4(&dir.path().join(name), &dir.path().join(format!("{name}.img")), VOLUME_MIB));
    let sides = Sides::start(disks.each_ref().map(|disk| disk.0.as_path())).await?;
    let written = || disks.iter().map(TestFileSystem::written_bytes).sum::<u64>();
    let sample = async |side: &Side, pace: Pace, span: Duration| {
        let before = written();
        let decisions = side.load(pace, span).await?.len();
        Ok([(written() - before) as f64 / 1024.0 / decisions as f64])
    };
    in_rounds(options, &sides, [("written", "KiB")], sample).await
}

//! Describes the machine that runs the benchmark.

use std::io::Write as _;
use std::path::Path;
use std::time::Instant;

use crate::report::{Figure, median};

/// The number of cores that the benchmark may use, and their model.
pub fn hardware() -> Result<String, String> {
    let cores = std::thread::available_parallelism().map_err(|error| error.to_string())?;
    let text = std::fs::read_to_string("/proc/cpuinfo").map_err(|error| format!("/proc/cpuinfo: {error}"))?;
    let model = text.lines().find_map(|line| line.strip_prefix("model name")?.split_once(": "));
    let kind = if text.contains(" hypervisor") { "virtual cores" } else { "cores" };
    Ok(format!("{cores} {kind} ({})", model.map_or(std::env::consts::ARCH, |(_, model)| model)))
}

/// Fails for a directory in memory, where a flush costs nothing.
pub fn require_disk(dir: &Path) -> Result<(), String> {
    // linux/magic.h
    const TMPFS_MAGIC: u64 = 0x0102_1994;
    let file_system = rustix::fs::statfs(dir).map_err(|error| format!("{}: {error}", dir.display()))?;
    if file_system.f_type.cast_unsigned() == TMPFS_MAGIC {
        return Err(format!("{} is in memory; set TMPDIR to a directory on a disk", dir.display()));
    }
    Ok(())
}

/// The median time to append 4 KiB to a file in `dir` and flush it.
pub fn flush_time(dir: &Path) -> Result<Figure, String> {
    let measure = || {
        let (mut file, mut times) = (tempfile::tempfile_in(dir)?, vec![]);
        for _ in 0..1000 {
            let started = Instant::now();
            file.write_all(&[7; 4096])?;
            file.sync_data()?;
            times.push(started.elapsed().as_secs_f64() * 1000.0);
        }
        Ok(Figure::new("fdatasync of 4 KiB, median", "ms", vec![median(&times)]))
    };
    measure().map_err(|error: std::io::Error| format!("{}: {error}", dir.display()))
}

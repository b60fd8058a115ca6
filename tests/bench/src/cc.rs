//! Compiles the C files of the benchmark, which do what safe Rust cannot.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use quorate_harness::files::repository_path;

/// Compiles `cpu_time.c` next to the running program, and returns its path.
pub fn cpu_time_program() -> Result<PathBuf, String> {
    let program = std::env::current_exe().map_err(|error| error.to_string())?.with_file_name("cpu_time");
    compile("cpu_time.c", &[], &program)?;
    Ok(program)
}

/// Compiles a library into `dir` that adds `delay` to each flush, and returns its path for `LD_PRELOAD`.
pub fn slow_flush_library(dir: &Path, delay: Duration) -> Result<PathBuf, String> {
    let library = dir.join("slow_flush.so");
    compile("slow_flush.c", &["-shared", "-fPIC", &format!("-DDELAY_NS={}", delay.as_nanos())], &library)?;
    Ok(library)
}

fn compile(source: &str, options: &[&str], output: &Path) -> Result<(), String> {
    let mut cc = Command::new("cc");
    cc.args(["-O2", "-Wall", "-Wextra", "-Werror"]).args(options).arg(repository_path("tests/bench").join(source));
    let result = cc.arg("-o").arg(output).output();
    let result = result.map_err(|error| format!("cc does not start ({error}); install a C compiler"))?;
    if !result.status.success() {
        return Err(format!("{source} does not compile: {}", String::from_utf8_lossy(&result.stderr)));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_flush_library_compiles_without_warnings() {
        let dir = tempfile::tempdir().unwrap();
        assert!(slow_flush_library(dir.path(), Duration::from_millis(3)).unwrap().is_file());
    }
}

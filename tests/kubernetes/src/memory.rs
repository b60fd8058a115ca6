//! The memory of a pod's process, read from the host.

use std::fs::{DirEntry, read_dir, read_to_string};

use serde_json::Value;

/// The highest resident memory of the pod's first container, in MiB.
pub fn peak_mebibytes(pod: &Value) -> u64 {
    let id = pod["status"]["containerStatuses"][0]["containerID"].as_str().expect("the pod runs");
    let id = id.trim_start_matches("containerd://");
    let peak_kib = |process: DirEntry| {
        let read = |file: &str| read_to_string(process.path().join(file)).ok();
        let status = read("cgroup").filter(|groups| groups.contains(id)).and_then(|_| read("status"))?;
        status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.split_whitespace().next()?.parse::<u64>().ok())
    };
    read_dir("/proc").unwrap().flatten().filter_map(peak_kib).max().expect("the pod's process") >> 10
}

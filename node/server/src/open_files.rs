//! Derives the number of connections from the limit of open files. Each connection takes a file descriptor, and so does
//! everything else that the node opens. The data port gets only what the log, the other nodes, the admin port and the
//! health port do not need.

use rustix::io::fcntl_dupfd_cloexec;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use super::connections::Bounds;

/// File descriptors that are reserved for everything except the data port: the gRPC port, 1024 connections of other
/// nodes, the admin and health ports, and files.
const RESERVED: usize = Bounds::GRPC_CONNECTIONS_MAX + 2048;
/// A warning is logged if fewer connections than this remain of the default.
const CONNECTIONS_FEW: usize = 4096;

/// Raises the soft limit of open files to the hard limit, and returns the resulting limit.
fn raise() -> usize {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit { current: limit.maximum, maximum: limit.maximum };
    if limit.current != limit.maximum && setrlimit(Resource::Nofile, raised).is_ok() {
        tracing::info!(from = limit.current, to = limit.maximum, "raised the limit of open files");
    }
    getrlimit(Resource::Nofile).current.map_or(usize::MAX, |files| usize::try_from(files).unwrap_or(usize::MAX))
}

/// Makes the kernel's table of file descriptors large enough for `files`. Linux otherwise doubles it when it is full, and
/// `accept` then blocks a client thread for an RCU grace period, about as long as Envoy waits for an answer.
fn grow_descriptor_table(files: usize) {
    let highest = i32::try_from(files.saturating_sub(1)).unwrap_or(i32::MAX);
    // The table never shrinks. After an error it still grows on demand.
    drop(fcntl_dupfd_cloexec(std::io::stderr(), highest));
}

/// Prepares the process for at most `wanted` connections to the data port, and returns how many it can accept.
pub fn reserve_connections(wanted: usize) -> usize {
    let files = raise();
    let available = connections_for(files, wanted);
    grow_descriptor_table(files.min(available.saturating_add(RESERVED)));
    if needs_warning(available, wanted) {
        tracing::warn!(
            "this process may open {files} files, so the data port accepts {available} connections instead of the \
             {wanted} of CONNECTIONS_MAX; raise the limit (ulimit -n, LimitNOFILE) to {} or lower CONNECTIONS_MAX",
            wanted + RESERVED
        );
    }
    available
}

/// A value that the user has set causes a warning whenever it cannot be reached. The default is generous, so it causes
/// one only if few connections remain. Connections that are refused later are logged anyway.
fn needs_warning(available: usize, wanted: usize) -> bool {
    available < wanted && (wanted != Bounds::CONNECTIONS_MAX_DEFAULT || available < CONNECTIONS_FEW)
}

fn connections_for(files: usize, wanted: usize) -> usize {
    wanted.min(files.saturating_sub(RESERVED.min(files / 2))).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_port_leaves_file_descriptors_for_the_rest() {
        let cases = [(1 << 20, 20_000, 20_000), (20_000, 20_000, 15_904), (1024, 20_000, 512), (8, 1, 1), (0, 5, 1)];
        for (files, wanted, available) in cases {
            assert_eq!(connections_for(files, wanted), available, "{files} files, {wanted} wanted");
        }
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn descriptor_table_holds_all_connections_before_the_first_is_accepted() {
        let available = reserve_connections(10_000);
        let status = std::fs::read_to_string("/proc/self/status").unwrap();
        let size: usize = status.lines().find_map(|line| line.strip_prefix("FDSize:")).unwrap().trim().parse().unwrap();
        assert!(size > available, "{size} descriptors for {available} connections");
    }

    #[test]
    fn warning_is_logged_if_few_or_fewer_than_configured_remain() {
        for (available, wanted, is_logged) in [
            (20_000, 20_000, false),
            (15_904, 20_000, false),
            (350, 20_000, true),
            (15_904, 19_000, true),
            (9, 9, false),
        ] {
            assert_eq!(needs_warning(available, wanted), is_logged, "{available} of {wanted}");
        }
    }
}

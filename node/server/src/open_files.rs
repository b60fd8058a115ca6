//! Divides the limit of open files among the ports. Each connection takes a file descriptor, and so does everything else
//! that the node opens. All ports together leave enough for the log, snapshots and the connections to other nodes.

use rustix::io::fcntl_dupfd_cloexec;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use super::connections::Bounds;

/// File descriptors for what the node opens itself: files, and connections to other nodes.
const OWN: usize = 256;
/// Connections from other nodes. Five for each of many peers fit well.
const PEERS: usize = 1024;
/// Connections from other nodes, to the admin port, to its Unix socket and to the health port.
const INTERNAL: usize = PEERS + 3 * Bounds::INTERNAL_CONNECTIONS_MAX;
/// File descriptors that are reserved for everything except the data port.
const RESERVED: usize = Bounds::GRPC_CONNECTIONS_MAX + INTERNAL + OWN;
/// A warning is logged if fewer connections than this remain of the default.
const CONNECTIONS_FEW: usize = 4096;
/// macOS reports no hard limit, but may refuse a soft limit above its `OPEN_MAX`.
const FILES_WITHOUT_HARD_LIMIT: u64 = 10_240;

/// The maximum number of connections of each port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectionBudget {
    /// `data` and `grpc` together. With few descriptors it is less than their sum, because most nodes use mainly one.
    pub clients: usize,
    /// The data port and the Redis protocol.
    pub data: usize,
    pub grpc: usize,
    /// Each of the admin port, its Unix socket and the health port.
    pub internal: usize,
    pub peers: usize,
}

impl ConnectionBudget {
    /// Prepares the process for at most `wanted` connections to the data port, and returns how many it can accept.
    pub fn reserve(wanted: usize) -> Self {
        let files = raise();
        let budget = Self::of(files, wanted);
        let Self { data, grpc, .. } = budget;
        grow_descriptor_table(files.min(data.saturating_add(RESERVED)));
        if needs_warning(data, wanted) {
            tracing::warn!(
                "this process may open {files} files, so the data port accepts {data} connections instead of the \
                 {wanted} of CONNECTIONS_MAX, and the gRPC port at most {grpc}; raise the limit (ulimit -n, \
                 LimitNOFILE) to {} or lower CONNECTIONS_MAX",
                wanted + RESERVED
            );
        }
        budget
    }

    fn of(files: usize, wanted: usize) -> Self {
        let not_for_clients = (INTERNAL + OWN).min(files / 8 * 3);
        let internal = not_for_clients - OWN.min(not_for_clients / 2);
        let share = |usual: usize| (usual * internal / INTERNAL).max(1);
        let clients = (files - not_for_clients).max(2);
        Self {
            clients,
            data: wanted.min(files - RESERVED.min(files / 2)).max(1),
            // The data port always keeps some.
            grpc: Bounds::GRPC_CONNECTIONS_MAX.min(clients - clients.div_ceil(5)),
            internal: share(Bounds::INTERNAL_CONNECTIONS_MAX),
            peers: share(PEERS),
        }
    }
}

/// Raises the soft limit of open files to the hard limit, and returns the resulting limit.
fn raise() -> usize {
    let limit = getrlimit(Resource::Nofile);
    let wanted = limit.maximum.unwrap_or(FILES_WITHOUT_HARD_LIMIT);
    let raised = Rlimit { current: Some(wanted), ..limit };
    if limit.current.is_some_and(|current| current < wanted) && setrlimit(Resource::Nofile, raised).is_ok() {
        tracing::info!(from = limit.current, to = wanted, "raised the limit of open files");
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

/// A value that the user has set causes a warning whenever it cannot be reached. The default is generous, so it causes
/// one only if few connections remain. Connections that are refused later are logged anyway.
fn needs_warning(available: usize, wanted: usize) -> bool {
    available < wanted && (wanted != Bounds::CONNECTIONS_MAX_DEFAULT || available < CONNECTIONS_FEW)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_port_leaves_file_descriptors_for_the_rest() {
        let cases = [(1 << 20, 20_000, 20_000), (20_000, 20_000, 15_904), (1024, 20_000, 512), (8, 1, 1), (0, 5, 1)];
        for (files, wanted, available) in cases {
            assert_eq!(ConnectionBudget::of(files, wanted).data, available, "{files} files, {wanted} wanted");
        }
    }

    #[test]
    fn budgets_are_the_documented_ones() {
        let few = ConnectionBudget { clients: 640, data: 512, grpc: 512, internal: 27, peers: 109 };
        assert_eq!(ConnectionBudget::of(1024, 20_000), few);
        let enough = ConnectionBudget { clients: 22_048, data: 20_000, grpc: 2048, internal: 256, peers: 1024 };
        assert_eq!(ConnectionBudget::of(24_096, 20_000), enough);
    }

    #[test]
    fn all_ports_together_leave_descriptors_for_the_node_and_for_each_other() {
        for files in (64..30_000).chain([usize::MAX]) {
            let ConnectionBudget { clients, data, grpc, internal, peers } = ConnectionBudget::of(files, 20_000);
            assert!(clients + 3 * internal + peers + OWN.min(files / 7) <= files, "{files} files");
            assert!(data < clients && grpc < clients, "{files} files");
        }
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn descriptor_table_holds_all_connections_before_the_first_is_accepted() {
        let available = ConnectionBudget::reserve(10_000).data;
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

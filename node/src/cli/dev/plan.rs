//! The nodes of a local cluster with their settings.

use std::net::{IpAddr, SocketAddr, TcpListener, UdpSocket};
use std::path::{Path, PathBuf};

use clap::Args as _;
use quorate_node_storage::read_identity;

use super::{CERTS, DevArgs, NODES_MAX};
use crate::config::{Listen, ServeArgs};

/// The default port of the first node.
pub(super) const SERVER_PORT: u16 = 20001;
/// Nodes that are started by hand can join a cluster on the default ports here.
const DISCOVERY_PORT: u16 = 50011;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct LocalNode {
    pub name: String,
    pub data_dir: PathBuf,
    pub listen: Listen,
    /// Its settings, as environment variables.
    pub settings: Vec<(&'static str, String)>,
}

pub(super) fn is_free(address: SocketAddr) -> bool {
    TcpListener::bind(address).is_ok() && UdpSocket::bind(address).is_ok()
}

/// The nodes to start, on the loopback address of this machine. Between each other they use any free ports, by default
/// TCP ports below those of outgoing connections.
pub(super) fn members(args: &DevArgs, loopback: IpAddr, is_free: impl Fn(SocketAddr) -> bool) -> Vec<LocalNode> {
    let nodes = u16::from(args.nodes);
    let at = |port: u16| SocketAddr::new(loopback, port);
    let from = |distance: u16| args.port + distance..args.port + distance + 100;
    let free = |ports: Vec<u16>| -> Vec<SocketAddr> {
        // If too few are free, the caller reports the first that is not.
        let found = ports.iter().filter(|port| is_free(at(**port))).chain(&ports);
        found.take(nodes.into()).copied().map(at).collect()
    };
    let raft = free(from(400).collect());
    let usual = (DISCOVERY_PORT..DISCOVERY_PORT + nodes).filter(|_| args.port == SERVER_PORT);
    let discovery = free(usual.chain(from(500)).collect());
    let contacts: Vec<_> = discovery.iter().map(ToString::to_string).collect();
    let member = |i: u16| {
        let name = name(i + 1);
        // The other ports have their default distance from the data port.
        let server = args.port + i;
        let listen = Listen {
            server: at(server),
            admin: at(server + 100),
            raft: raft[usize::from(i)],
            discovery: discovery[usize::from(i)],
            grpc: at(server + 200),
            health: at(server + 300),
            resp: args.redis_port.map(|port| at(port + i)),
        };
        let data_dir = args.data.join(&name);
        let mut settings = vec![
            ("NODE_ID", name.clone()),
            ("DATA_DIR", data_dir.display().to_string()),
            ("BIND_HOST", loopback.to_string()),
            ("SERVER_PORT", listen.server.port().to_string()),
            ("RAFT_PORT", listen.raft.port().to_string()),
            ("DISCOVERY_PORT", listen.discovery.port().to_string()),
            ("CLUSTERS", contacts.join(",")),
            ("LOG", args.log.clone()),
            ("STOP_WITH_STDIN", "true".to_owned()),
        ];
        settings.extend(args.policies.as_ref().map(|path| ("POLICIES", path.display().to_string())));
        settings.extend(args.policies.as_ref().map(|_| ("POLICIES_WATCH", "true".to_owned())));
        settings.extend(listen.resp.map(|address| ("RESP_PORT", address.port().to_string())));
        if args.secure {
            let certs = args.data.join(CERTS);
            let folder = certs.join("node").display().to_string();
            settings.extend(["PEER_TLS_DIR", "SERVER_TLS_DIR", "ADMIN_TLS_DIR"].map(|name| (name, folder.clone())));
            settings.push(("GOSSIP_KEYS_FILE", certs.join("gossip.keys").display().to_string()));
        }
        LocalNode { name, data_dir, listen, settings }
    };
    (0..nodes).map(member).collect()
}

fn name(number: u16) -> String {
    format!("node-{number}")
}

/// The environment variables that a node reads, except `DEFAULT_LIMIT`, which applies to the whole cluster. They are
/// meant for a node that is started by itself.
pub(super) fn settings_of_one_node() -> Vec<String> {
    let command = ServeArgs::augment_args(clap::Command::new("ratelimiter"));
    let named = command.get_arguments().filter_map(|arg| arg.get_env()?.to_str().map(str::to_owned));
    named.filter(|setting| setting != "DEFAULT_LIMIT").chain(["RAFT_VOL_DIR".to_owned()]).collect()
}

/// The number of nodes whose data is in `folder`. A node that was removed from its cluster does not count.
pub(super) fn nodes_with_data(folder: &Path) -> u8 {
    let has_data = |number: &u8| {
        let identity = read_identity(&folder.join(name(u16::from(*number))));
        // Damaged data counts too: the node reports it.
        identity.map_or(true, |identity| identity.is_some_and(|identity| !identity.removed))
    };
    (1..=NODES_MAX).rev().find(has_data).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use std::net::Ipv6Addr;

    use quorate_node_storage::{FileIdentityStore, Identity, IdentityStore as _};

    use super::*;
    use crate::cli::dev::tests::args;
    use crate::config::{Host, Settings};

    fn ipv4() -> IpAddr {
        Host::default().loopback
    }

    #[test]
    fn members_have_settings_of_their_own_and_share_contacts() {
        let members = members(&args(3), ipv4(), |_| true);
        let last = &members[2];
        assert_eq!((last.name.as_str(), last.listen.server.to_string()), ("node-3", "127.0.0.1:20003".to_owned()));
        let setting =
            |name| last.settings.iter().find(|(setting, _)| *setting == name).map(|(_, value)| value.as_str());
        assert_eq!(setting("CLUSTERS"), Some("127.0.0.1:50011,127.0.0.1:50012,127.0.0.1:50013"));
        assert_eq!(setting("RAFT_PORT"), Some("20403"));
        assert_eq!(setting("DATA_DIR"), Some("./data/node-3"));
    }

    #[test]
    fn members_watch_their_policy_files() {
        for member in members(&DevArgs { policies: Some("policies".into()), ..args(3) }, ipv4(), |_| true) {
            assert!(member.settings.contains(&("POLICIES_WATCH", "true".to_owned())), "{member:?}");
        }
    }

    #[test]
    fn ports_between_nodes_are_free_ones_near_the_chosen_port() {
        let ports = |port, taken: [u16; 2]| {
            let members = members(&DevArgs { port, ..args(2) }, ipv4(), |address| !taken.contains(&address.port()));
            let listen = members.iter().map(|member| member.listen);
            listen.map(|it| [it.server, it.raft, it.discovery].map(|address| address.port())).collect::<Vec<_>>()
        };
        assert_eq!(ports(20001, [20402, 50011]), [[20001, 20401, 50012], [20002, 20403, 20501]]);
        assert_eq!(ports(8000, [8400, 8501]), [[8000, 8401, 8500], [8001, 8402, 8502]]);
    }

    #[test]
    fn settings_of_every_member_are_valid() {
        for loopback in [ipv4(), Ipv6Addr::LOCALHOST.into()] {
            for member in members(&DevArgs { redis_port: Some(6379), ..args(9) }, loopback, |_| true) {
                let flags = member.settings.iter().flat_map(|(setting, value)| {
                    [format!("--{}", setting.to_ascii_lowercase().replace('_', "-")), value.clone()]
                });
                let command = ServeArgs::augment_args(clap::Command::new("ratelimiter").no_binary_name(true));
                let matches = command.try_get_matches_from(flags).unwrap();
                let args = <ServeArgs as clap::FromArgMatches>::from_arg_matches(&matches).unwrap();
                let settings = Settings::read(&args, &Host { loopback, ..Host::default() }).unwrap();
                assert_eq!((settings.node_name, settings.bootstrap_expect), (member.name, 9));
                assert_eq!(settings.listen, member.listen);
            }
        }
    }

    #[test]
    fn settings_of_the_environment_except_the_default_limit_are_ignored() {
        let kept = settings_of_one_node();
        for setting in ["NODE_ID", "BOOTSTRAP_EXPECT", "RAFT_VOL_DIR"] {
            assert!(kept.iter().any(|known| known == setting), "{setting}");
        }
        assert!(!kept.iter().any(|known| known == "DEFAULT_LIMIT"));
    }

    #[test]
    fn nodes_with_data_are_counted_up_to_the_last_that_was_not_removed() {
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(nodes_with_data(folder.path()), 0);
        for (name, removed, expected) in [("node-1", false, 1), ("node-3", false, 3), ("node-4", true, 3)] {
            let data = folder.path().join(name);
            std::fs::create_dir(&data).unwrap();
            let identity = Identity {
                node: 7,
                name: name.to_owned(),
                boot: 1,
                cluster: None,
                address: None,
                refused: None,
                promise: None,
                removed,
            };
            FileIdentityStore::open(&data).unwrap().save(&identity).unwrap();
            assert_eq!(nodes_with_data(folder.path()), expected, "{name}");
        }
    }
}

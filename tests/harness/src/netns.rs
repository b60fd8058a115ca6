//! A private network for a test: a network namespace for each node, a bridge that connects them, and faults on its
//! links.
//!
//! It exists inside the namespace that `make test-faults` creates for the test. A failed test can therefore never leave
//! the host's own network changed.

use std::io::Write as _;
use std::net::Ipv4Addr;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};

use crate::cluster::NodeLocation;

/// The test's own address on each network. Faults do not cut it off, because clients send their requests from there.
const TEST_HOST: u8 = 254;

/// Network namespaces on one bridge. Dropping this removes them.
#[derive(Debug)]
pub struct TestNetwork {
    number: u32,
    hosts: u8,
}

impl TestNetwork {
    /// Creates a network of `hosts` hosts, numbered from 0.
    pub fn of(hosts: u8) -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let routes = std::fs::read_to_string("/proc/self/net/route").expect("Linux with a network");
        let has_other_routes = routes.lines().skip(1).any(|route| !route.starts_with("qb"));
        assert!(!has_other_routes, "this test changes the network of its namespace: run it with `make test-faults`");
        let net = Self { number: NEXT.fetch_add(1, Ordering::Relaxed), hosts };
        let bridge = net.bridge();
        ip(&format!("link add {bridge} type bridge"));
        ip(&format!("addr add {}/24 dev {bridge}", net.address(TEST_HOST)));
        ip(&format!("link set {bridge} up"));
        for host in 0..hosts {
            let (namespace, bridge_port) = (net.namespace(host), net.bridge_port(host));
            ip(&format!("netns add {namespace}"));
            ip(&format!("link add {bridge_port} type veth peer name eth0 netns {namespace}"));
            ip(&format!("link set {bridge_port} master {bridge} up"));
            ip(&format!("-n {namespace} addr add {}/24 dev eth0", net.address(host + 1)));
            ip(&format!("-n {namespace} link set eth0 up"));
            ip(&format!("-n {namespace} link set lo up"));
        }
        net.heal();
        net
    }

    fn bridge(&self) -> String {
        format!("qb{}n{}", std::process::id(), self.number)
    }

    fn namespace(&self, host: u8) -> String {
        format!("{}-{host}", self.bridge())
    }

    /// The name of the link's end at the bridge.
    fn bridge_port(&self, host: u8) -> String {
        format!("{}h{host}", self.bridge())
    }

    fn address(&self, last: u8) -> Ipv4Addr {
        Ipv4Addr::new(10, 77, self.number.to_le_bytes()[0], last)
    }

    /// A location for a node on each host.
    pub fn locations(&self) -> Vec<NodeLocation> {
        let location = |host: u8| NodeLocation {
            address: self.address(host + 1).into(),
            port_offset: 0,
            launcher: ["/sbin/ip", "netns", "exec", &self.namespace(host)].map(ToOwned::to_owned).to_vec(),
        };
        (0..self.hosts).map(location).collect()
    }

    /// Drops all packets that host `from` sends to host `to`.
    pub fn cut(&self, from: usize, to: usize) {
        let [from, to] = [from, to].map(|host| u8::try_from(host).expect("a host's number"));
        nft(&self.namespace(to), &format!("add rule inet faults input ip saddr {} drop", self.address(from + 1)));
    }

    /// Limits what a host sends to `kilobits` kbit/s, behind a queue of up to 500 ms. Also drops `lost_percent` % of
    /// the packets between it and the other hosts, in each direction.
    pub fn degrade(&self, host: usize, kilobits: u32, lost_percent: u32) {
        let namespace = self.namespace(u8::try_from(host).expect("a host's number"));
        let test = self.address(TEST_HOST);
        let lost = format!("numgen random mod 100 < {lost_percent} drop");
        nft(&namespace, &format!("add rule inet faults input ip saddr != {test} {lost}"));
        nft(&namespace, &format!("add rule inet faults output ip daddr != {test} {lost}"));
        let shape = format!("root tbf rate {kilobits}kbit burst 16kb latency 500ms");
        run("tc", &format!("-n {namespace} qdisc replace dev eth0 {shape}"), "");
    }

    /// Limits a host to `kilobits` kbit/s in each direction, behind a queue of up to 200 ms. Packets are lost only when
    /// the queue is full.
    pub fn limit_bandwidth(&self, host: usize, kilobits: u32) {
        let host = u8::try_from(host).expect("a host's number");
        let shape = format!("root tbf rate {kilobits}kbit burst 16kb latency 200ms");
        run("tc", &format!("-n {} qdisc replace dev eth0 {shape}", self.namespace(host)), "");
        run("tc", &format!("qdisc replace dev {} {shape}", self.bridge_port(host)), "");
    }

    /// Removes all faults.
    pub fn heal(&self) {
        for host in 0..self.hosts {
            let namespace = self.namespace(host);
            run("tc", &format!("qdisc replace dev {} root pfifo", self.bridge_port(host)), "");
            let rules = "table inet faults\ndelete table inet faults\ntable inet faults {\n\
                chain input { type filter hook input priority 0; }\n\
                chain output { type filter hook output priority 0; }\n}\n";
            nft(&namespace, rules);
            run("tc", &format!("-n {namespace} qdisc replace dev eth0 root pfifo"), "");
        }
    }
}

impl Drop for TestNetwork {
    fn drop(&mut self) {
        // Deleting a namespace deletes its link. No process runs in it any more, because the cluster is dropped first.
        for host in 0..self.hosts {
            ip(&format!("netns del {}", self.namespace(host)));
        }
        ip(&format!("link del {}", self.bridge()));
    }
}

fn ip(arguments: &str) {
    run("ip", arguments, "");
}

fn nft(namespace: &str, rules: &str) {
    run("ip", &format!("netns exec {namespace} nft -f -"), rules);
}

fn run(program: &str, arguments: &str, input: &str) {
    let mut command = Command::new(program);
    command.args(arguments.split_whitespace()).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap_or_else(|error| panic!("{program}: {error}; run `make test-faults`"));
    child.stdin.take().expect("piped").write_all(input.as_bytes()).expect("the program reads its input");
    let output = child.wait_with_output().expect("the program exits");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{program} {arguments} <<< {input:?}: {errors}");
}

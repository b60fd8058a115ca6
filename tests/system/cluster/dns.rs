//! Gossip finds its contacts through a DNS server whose records change.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

use quorate_harness::dns::DnsServer;
use quorate_node_network::gossip::{Contacts as _, DnsContacts, Gossip, Peer, UdpDatagrams};
use quorate_node_platform::Tokio;

fn start() -> DnsServer {
    DnsServer::start(SocketAddr::from(([127, 0, 0, 1], 0)))
}

fn addresses(list: &[&str]) -> Vec<SocketAddr> {
    list.iter().map(|address| address.parse().unwrap()).collect()
}

#[tokio::test]
async fn changed_names_are_resolved_again_and_unknown_ones_omitted() {
    let dns = start();
    let list = "Nodes.test:5,10.0.0.9:6,gone.test:7".parse().unwrap();
    let contacts = DnsContacts::new(list, Some(dns.address())).unwrap();
    assert_eq!(contacts.resolve().await, addresses(&["10.0.0.9:6"]));
    dns.set("nodes.test", vec!["10.0.0.1".parse().unwrap(), "fd00::1".parse().unwrap()]);
    assert_eq!(contacts.resolve().await, addresses(&["10.0.0.1:5", "10.0.0.9:6", "[fd00::1]:5"]));
    dns.set("nodes.test", vec!["10.0.0.3".parse().unwrap(), "10.0.0.2".parse().unwrap()]);
    assert_eq!(contacts.resolve().await, addresses(&["10.0.0.2:5", "10.0.0.3:5", "10.0.0.9:6"]));
    dns.set("nodes.test", Vec::new());
    assert_eq!(contacts.resolve().await, addresses(&["10.0.0.9:6"]));
    dns.remove("nodes.test");
    assert_eq!(contacts.resolve().await, addresses(&["10.0.0.9:6"]));
    let many: Vec<IpAddr> = (1..=40).map(|n| Ipv4Addr::new(10, 0, 1, n).into()).collect();
    dns.set("nodes.test", many);
    assert_eq!(contacts.resolve().await.len(), 41);
}

/// A node on 127.0.0.`host`. Its only contact is the name `nodes.test`.
async fn node(dns: &DnsServer, node: u64, boot: u64, host: u8, port: u16) -> Arc<Gossip<Tokio>> {
    let datagrams = UdpDatagrams::bind(SocketAddr::from(([127, 0, 0, host], port))).await.unwrap();
    let me = Peer {
        node,
        boot,
        version: 0,
        name: format!("node-{node}"),
        cluster: None,
        gossip_address: datagrams.local_addr().unwrap(),
        raft_address: format!("127.0.0.{host}:1"),
    };
    let port = me.gossip_address.port();
    let contacts = DnsContacts::new(format!("nodes.test:{port}").parse().unwrap(), Some(dns.address())).unwrap();
    Gossip::start(me, Arc::new(datagrams), Arc::new(contacts), None).unwrap()
}

async fn wait_for(gossip: &Gossip<Tokio>, condition: impl Fn(&Gossip<Tokio>) -> bool) {
    let mut generation = gossip.generation();
    while !condition(gossip) {
        generation = gossip.changed(generation).await;
    }
}

#[tokio::test]
async fn nodes_that_start_or_move_are_found_through_a_changing_dns_name() {
    let dns = start();
    let first = node(&dns, 1, 1, 1, 0).await;
    let port = first.peers()[0].gossip_address.port();
    let second = node(&dns, 2, 1, 2, port).await;
    let host = |n| IpAddr::from([127, 0, 0, n]);
    dns.set("nodes.test", vec![host(1), host(2)]);
    wait_for(&first, |gossip| gossip.is_alive(2)).await;
    wait_for(&second, |gossip| gossip.is_alive(1)).await;

    // The second node moves. Only DNS knows its new address.
    second.stop();
    let moved = node(&dns, 2, 2, 3, port).await;
    dns.set("nodes.test", vec![host(1), host(3)]);
    wait_for(&first, |gossip| gossip.address_of(2).as_deref() == Some("127.0.0.3:1")).await;
    wait_for(&moved, |gossip| gossip.is_alive(1)).await;
}

use std::sync::atomic::AtomicU64;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use quorate_node_network::gossip::{ContactList, DnsContacts, Peer, UdpDatagrams};
use quorate_node_platform::Tokio;

use super::*;
use crate::peers::encode_answer;

const CLUSTER: ClusterId = ClusterId(7);
const ME: u64 = 1;
const OTHER: u64 = 2;
/// The latest run of the other node in the log.
const LATEST: Run = Run { boot: 5, name: 9 };

/// The other node. It responds to every call as this run, and counts the notices that its disk is stale.
#[derive(Default)]
struct OtherNode {
    run: Mutex<Run>,
    notices: AtomicU64,
}

impl Transport for OtherNode {
    fn call(&self, _: &str, _: Lane, frame: Bytes) -> BoxFuture<'static, io::Result<Bytes>> {
        let (envelope, _) = Envelope::open(frame).unwrap();
        if envelope.kind == Kind::StaleDisk {
            self.notices.fetch_add(1, Ordering::SeqCst);
        }
        let response = encode_answer(*self.run.lock(), &Ok(Bytes::from_static(b"a response")));
        async move { Ok(response) }.boxed()
    }

    fn watch(&self, _: &str) -> BoxFuture<'static, io::Error> {
        std::future::pending().boxed()
    }
}

/// The link of node 1 to the other.
async fn link(transport: Arc<dyn Transport>) -> Link<Tokio> {
    let datagrams = UdpDatagrams::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
    let me = Peer {
        node: ME,
        boot: 1,
        version: 0,
        name: "node-1".to_owned(),
        cluster: Some(CLUSTER),
        gossip_address: datagrams.local_addr().unwrap(),
        raft_address: "127.0.0.1:1".to_owned(),
    };
    let contacts = DnsContacts::new(ContactList::default(), None).unwrap();
    let gossip = Gossip::start(me, Arc::new(datagrams), Arc::new(contacts), None).unwrap();
    let link = Link::new(ME, Run { boot: 1, name: 1 }, Some(CLUSTER), transport, gossip);
    link.learn(OTHER, "127.0.0.1:2");
    link.check_runs_by(|node| (node == OTHER).then_some(LATEST));
    link
}

async fn call(link: &Link<Tokio>) -> Result<Bytes, CallError> {
    link.call(OTHER, Kind::Status, Lane::Control, &[], Duration::from_secs(9)).await
}

#[tokio::test]
async fn frames_and_responses_of_an_outdated_run_are_ignored() {
    let other = Arc::new(OtherNode::default());
    let link = link(Arc::<OtherNode>::clone(&other)).await;
    for (run, is_older) in [
        (Run { boot: 4, name: 9 }, true),
        (Run { boot: 5, name: 8 }, true),
        (LATEST, false),
        (Run { boot: 6, name: 1 }, false),
    ] {
        assert_eq!(link.check_sender(OTHER, run).is_some(), is_older, "a frame of {run:?}");
        *other.run.lock() = run;
        match call(&link).await {
            Ok(_) => assert!(!is_older, "a response of {run:?}"),
            Err(CallError::StaleDisk(OTHER)) => assert!(is_older, "a response of {run:?}"),
            Err(error) => panic!("{error}"),
        }
    }
    assert_eq!(link.stale.uncounted(), 4);
    assert_eq!(link.check_sender(3, Run::default()), None, "the runs of this node are unknown");
}

#[tokio::test]
async fn node_that_responds_from_a_stale_disk_is_notified() {
    let other = Arc::new(OtherNode::default());
    let link = link(Arc::<OtherNode>::clone(&other)).await;
    assert!(call(&link).await.is_err());
    assert_eq!(other.notices.load(Ordering::SeqCst), 1);
}

/// A new node at the address of one whose disk was lost.
struct NewNode;

impl Transport for NewNode {
    fn call(&self, _: &str, _: Lane, _: Bytes) -> BoxFuture<'static, io::Result<Bytes>> {
        let response = encode_answer(Run { boot: 1, name: 1 }, &Err(Refusal::OtherNode(9)));
        async move { Ok(response) }.boxed()
    }

    fn watch(&self, _: &str) -> BoxFuture<'static, io::Error> {
        std::future::pending().boxed()
    }
}

#[tokio::test]
async fn new_node_at_the_address_of_a_lost_one_is_not_reported_as_a_stale_disk() {
    let link = link(Arc::new(NewNode)).await;
    assert!(matches!(call(&link).await, Err(CallError::Refused(Refusal::OtherNode(9)))));
    assert_eq!(link.stale.uncounted(), 0);
}

/// Responds after this time.
struct SlowNode(Duration);

impl Transport for SlowNode {
    fn call(&self, _: &str, _: Lane, _: Bytes) -> BoxFuture<'static, io::Result<Bytes>> {
        let response = encode_answer(LATEST, &Ok(Bytes::from_static(b"a response")));
        let after = Tokio::sleep(self.0);
        async move {
            after.await;
            Ok(response)
        }
        .boxed()
    }

    fn watch(&self, _: &str) -> BoxFuture<'static, io::Error> {
        std::future::pending().boxed()
    }
}

#[tokio::test(start_paused = true)]
async fn call_timeout_grows_with_the_size_of_its_frame() {
    let limit = Duration::from_millis(300);
    for (bytes, takes, succeeds) in [(0, 200, true), (0, 400, false), (4 << 20, 32_000, true), (4 << 20, 33_000, false)]
    {
        let link = link(Arc::new(SlowNode(Duration::from_millis(takes)))).await;
        let call = link.call(OTHER, Kind::Append, Lane::Log, &vec![0; bytes], limit).await;
        assert_eq!(call.is_ok(), succeeds, "{bytes} bytes that take {takes} ms: {call:?}");
    }
}

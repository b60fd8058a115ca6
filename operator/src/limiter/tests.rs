//! Behaviour that no real node has: no response, too much data, invalid data. `tests/system/cluster/operator_client.rs`
//! calls real nodes.

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use super::*;
use crate::keys::DesiredKeys;
use crate::testing::within;

/// A node that sends these bytes on each connection, and a client for it.
async fn node_that_sends(answer: &'static [u8]) -> (Limiters, Target) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            tokio::spawn(async move {
                let _ = stream.read(&mut [0; 4096]).await;
                stream.write_all(answer).await.unwrap();
                if answer.is_empty() {
                    std::future::pending::<()>().await;
                }
            });
        }
    });
    let ports = Ports { http: address.port(), admin: address.port() };
    (Limiters::new(ports), Target { pod: "edge-0".to_owned(), ip: address.ip(), secured_by: None })
}

#[tokio::test]
async fn rejection_names_pod_address_route_status_and_the_nodes_error() {
    let (limiters, target) =
        node_that_sends(b"HTTP/1.1 409 Conflict\r\ncontent-length: 20\r\n\r\n{\"error\":\"it leads\"}").await;
    let error = limiters.decommission(&target, HexId(1)).await.unwrap_err();
    let address = SocketAddr::new(target.ip, limiters.ports.admin);
    assert_eq!(
        error.to_string(),
        format!(
            "pod edge-0 at {address}, PUT /v1/cluster/members/0000000000000001/decommission: answered 409 Conflict: \
             it leads"
        )
    );
}

#[tokio::test]
async fn request_to_a_missing_node_is_reported_as_not_sent() {
    let port = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap().port();
    let limiters = Limiters::new(Ports { http: port, admin: port });
    let target = Target { pod: "edge-0".to_owned(), ip: [127, 0, 0, 1].into(), secured_by: None };
    let error = limiters.cluster(&target).await.unwrap_err();
    assert!(matches!(&error.failure, Failure::NotSent(text) if text.contains("refused")), "{error}");
}

#[tokio::test(start_paused = true)]
async fn node_that_does_not_respond_times_out() {
    let (limiters, target) = node_that_sends(b"").await;
    let error = within("the read to time out", limiters.cluster(&target)).await.unwrap_err();
    assert_eq!(error.failure, Failure::Late(READ_DEADLINE));
    let error = within("the change to time out", limiters.decommission(&target, HexId(1))).await.unwrap_err();
    assert_eq!(error.failure, Failure::Late(CHANGE_DEADLINE));
}

#[tokio::test]
async fn reading_all_policies_may_take_longer_than_other_reads() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        assert!(stream.read(&mut [0; 4096]).await.unwrap() > 0);
        tokio::time::pause();
        tokio::time::sleep(5 * READ_DEADLINE).await;
        tokio::time::resume();
        let answer = b"HTTP/1.1 200 OK\r\ncontent-length: 28\r\n\r\n{\"revision\":1,\"policies\":[]}";
        stream.write_all(answer).await.unwrap();
    });
    let limiters = Limiters::new(Ports { http: address.port(), admin: address.port() });
    let target = Target { pod: "edge-0".to_owned(), ip: address.ip(), secured_by: None };
    assert_eq!(limiters.policies(&target).await.unwrap().revision, 1);
}

#[tokio::test]
async fn idle_connection_is_closed() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let node = tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut request = [0; 4096];
        assert!(stream.read(&mut request).await.unwrap() > 0);
        let answer = b"HTTP/1.1 200 OK\r\ncontent-length: 28\r\n\r\n{\"revision\":1,\"policies\":[]}";
        stream.write_all(answer).await.unwrap();
        stream.read(&mut request).await.unwrap()
    });
    let limiters = Limiters::new(Ports { http: address.port(), admin: address.port() });
    limiters.policies(&Target { pod: "edge-0".to_owned(), ip: address.ip(), secured_by: None }).await.unwrap();
    tokio::time::pause();
    assert_eq!(within("the connection to be closed", node).await.unwrap(), 0);
}

#[tokio::test]
async fn generation_of_the_pod_determines_port_and_encryption() {
    let (plain, _) =
        node_that_sends(b"HTTP/1.1 200 OK\r\ncontent-length: 28\r\n\r\n{\"revision\":1,\"policies\":[]}").await;
    let pod = |annotations: serde_json::Value| -> Pod {
        serde_json::from_value(serde_json::json!({
            "metadata": {
                "name": "edge-0", "namespace": "shop", "annotations": annotations,
                "labels": {"app.kubernetes.io/instance": "edge"},
            },
            "status": {"phase": "Running", "podIP": "127.0.0.1"},
        }))
        .unwrap()
    };
    let first = Target::of(&pod(serde_json::json!({}))).unwrap();
    assert_eq!(plain.policies(&first).await.unwrap().revision, 1);
    let second = Target::of(&pod(serde_json::json!({"quorate.dev/template-generation": "2"}))).unwrap();
    let error = plain.policies(&second).await.unwrap_err();
    assert!(matches!(&error.failure, Failure::NotSent(why) if why.contains("keys of shop/edge")), "{error}");
    let cluster = second.secured_by.clone().unwrap();
    let wanted = DesiredKeys { node: cluster.node(), is_encrypted: true, rotate: None, issued: None };
    plain.set_keys(&cluster, &Keys::new("u", &wanted).unwrap()).unwrap();
    let error = plain.policies(&second).await.unwrap_err();
    assert!(matches!(error.failure, Failure::NotSent(_)), "it never calls such a pod without encryption: {error}");
}

#[tokio::test]
async fn response_above_the_size_limit_is_not_read() {
    let (limiters, target) = node_that_sends(b"HTTP/1.1 200 OK\r\ncontent-length: 99999999999\r\n\r\n{").await;
    let error = limiters.policies(&target).await.unwrap_err();
    assert_eq!(error.failure, Failure::TooLong);
}

#[tokio::test]
async fn response_with_an_unexpected_format_is_reported() {
    let (limiters, target) = node_that_sends(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{}").await;
    let error = limiters.cluster(&target).await.unwrap_err();
    assert!(matches!(&error.failure, Failure::Unreadable(text) if text.contains("clusterId")), "{error}");
}

#[test]
fn long_error_of_a_node_is_truncated() {
    let shown = |body: &[u8]| refusal(StatusCode::CONFLICT, body).to_string();
    let cut = "x".repeat(MESSAGE_BYTES_MAX);
    assert_eq!(shown(&vec![b'x'; 3 * MESSAGE_BYTES_MAX]), format!("answered 409 Conflict: {cut}…"));
    assert_eq!(shown(b"plain"), "answered 409 Conflict: plain");
}

#[test]
fn pod_can_be_called_from_its_first_address_until_it_has_ended() {
    let pod = |phase: &str, ip: Option<&str>| -> Pod {
        serde_json::from_value(serde_json::json!({
            "metadata": { "name": "edge-0" }, "status": { "phase": phase, "podIP": ip }
        }))
        .unwrap()
    };
    for phase in ["Pending", "Running"] {
        assert_eq!(Target::of(&pod(phase, None)), None);
        assert_eq!(Target::of(&pod(phase, Some("10.0.0.1"))).unwrap().pod, "edge-0");
    }
    for phase in ["Succeeded", "Failed"] {
        assert_eq!(Target::of(&pod(phase, Some("10.0.0.1"))), None, "{phase}: another pod may have its address");
    }
}

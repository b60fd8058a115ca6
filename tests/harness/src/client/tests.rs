use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use super::*;

/// Sends `response` once on each connection, then closes it. If `response` is empty, closes the connection without a
/// response.
async fn server(response: &'static str) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let _ = stream.read(&mut [0; 1024]).await;
            let _ = stream.write_all(response.as_bytes()).await;
        }
    });
    address
}

const CLOSES: &str = "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 15\r\n\r\n{\"result\":true}";

#[tokio::test]
async fn server_closes_its_connection_the_next_request_uses_the_next_target() {
    let targets = vec![server(CLOSES).await, server(CLOSES).await];
    let mut client = Client::with_targets(targets, 0);
    for expected in [0, 1, 0] {
        assert_eq!(client.increment("a").await, Outcome::Admitted);
        assert_eq!(client.last_target(), expected);
    }
}

#[tokio::test]
async fn target_refuses_the_connection_the_next_one_is_used() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let closed = listener.local_addr().unwrap();
    drop(listener);
    let mut client = Client::with_targets(vec![closed, server(CLOSES).await], 0);
    assert_eq!(client.increment("a").await, Outcome::Admitted);
    let refused = Client::new(closed).get("/").await;
    assert!(matches!(refused, Err(RequestError::NotSent(_))), "{refused:?}");
}

#[tokio::test]
async fn connection_breaks_after_the_request_it_is_not_sent_again() {
    let mut client = Client::with_targets(vec![server("").await, server(CLOSES).await], 0);
    let broken = client.get("/").await;
    assert!(matches!(broken, Err(RequestError::Unknown(_))), "{broken:?}");
    assert_eq!(client.increment("a").await, Outcome::Admitted);
}

#[tokio::test]
async fn client_without_retries_reopens_only_idle_or_closed_connections() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let closed = listener.local_addr().unwrap();
    drop(listener);
    let idle = Duration::from_secs(5);
    let mut client = Client::with_targets(vec![closed, server(CLOSES).await], 0).without_retries(idle);
    assert_eq!(client.increment("a").await, Outcome::Failed);
    assert_eq!(client.increment("a").await, Outcome::Admitted);

    // This server closes the connection without announcing it. With an idle time of 0 the client does not reuse it.
    let mut client = Client::new(server("HTTP/1.1 200 OK\r\ncontent-length: 15\r\n\r\n{\"result\":true}").await);
    client = client.without_retries(Duration::ZERO);
    for _ in 0..2 {
        assert_eq!(client.increment("a").await, Outcome::Admitted);
    }
}

#[test]
fn responses_are_interpreted_as_outcomes() {
    let cases = [
        (200, r#"{"result":true}"#, Outcome::Admitted),
        (200, r#"{"result":false}"#, Outcome::Denied),
        (429, r#"{"admitted":false}"#, Outcome::Denied),
        (503, r#"{"error":"x","result":false}"#, Outcome::Unavailable),
        (500, r#"{"error":"node is not the leader","result":false}"#, Outcome::Failed),
        (200, "", Outcome::Failed),
    ];
    for (status, body, expected) in cases {
        let response = HttpResponse { status, headers: HeaderMap::new(), body: Bytes::from(body) };
        assert_eq!(Outcome::of(&response), expected, "{status} {body}");
    }
}

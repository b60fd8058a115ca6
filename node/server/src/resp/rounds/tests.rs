use std::net::SocketAddr;

use quorate_node_network::security::{ConnectionLimiter, Tokens};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use super::*;
use crate::access::Access;
use crate::http::testing::SingleNode;
use crate::metrics::Metrics;
use crate::resp::login::Login;
use crate::resp::memory::MemoryBudget;
use crate::resp::unsupported::RefusalLog;
use crate::{Listener, Server};

const SHORT: Duration = Duration::from_millis(200);

struct Port {
    address: SocketAddr,
    _server: Server,
    _alone: SingleNode,
}

struct TestClient(BufReader<TcpStream>);

impl Port {
    async fn start(alone: SingleNode, change: impl FnOnce(&mut RespService)) -> Self {
        let mut service = RespService::new(&alone.node, &Metrics::new().unwrap(), &Access::default()).unwrap();
        change(&mut service);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        Self {
            address,
            _server: service.start(Listener::Tcp(listener, None), ConnectionLimiter::new(9, 9)),
            _alone: alone,
        }
    }

    async fn send(&self, bytes: &str) -> TestClient {
        let mut client = TestClient(BufReader::new(TcpStream::connect(self.address).await.unwrap()));
        client.send(bytes).await;
        client
    }
}

impl TestClient {
    async fn send(&mut self, bytes: &str) {
        self.0.write_all(bytes.as_bytes()).await.unwrap();
    }

    async fn line(&mut self) -> String {
        let mut line = String::new();
        self.0.read_line(&mut line).await.unwrap();
        line.trim_end().to_owned()
    }

    /// Everything until the node closes the connection.
    async fn rest(mut self) -> String {
        let mut text = String::new();
        self.0.read_to_string(&mut text).await.unwrap();
        text
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn half_sent_command_and_large_transaction_time_out_but_idleness_does_not() {
    let port = Port::start(SingleNode::ready().await, |service| service.timeouts.input = SHORT).await;
    let mut silent = port.send("").await;
    let mut used = port.send("PING\n").await;
    let mut small_transaction = port.send("MULTI\nPING\n").await;
    let large_transaction = port.send(&format!("MULTI\n{}", "INCR a\n".repeat(2000))).await;
    assert!(large_transaction.rest().await.ends_with("+QUEUED\r\n-ERR EXEC of a large transaction is overdue\r\n"));
    let half = port.send("PING\n*2\r\n$4\r\nINCR\r\n").await;
    assert_eq!(half.rest().await, "+PONG\r\n-ERR the rest of a command did not arrive in time\r\n");
    assert_eq!(used.line().await, "+PONG");
    for client in [&mut silent, &mut used] {
        client.send("PING\n").await;
        assert_eq!(client.line().await, "+PONG");
    }
    small_transaction.send("EXEC\nQUIT\n").await;
    assert_eq!(small_transaction.rest().await, "+OK\r\n+QUEUED\r\n*1\r\n+PONG\r\n+OK\r\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn client_without_a_token_is_closed_and_one_with_a_token_may_send_more() {
    let tokens = Tokens::parse(&Tokens::line("shop", "count", "secret", &[])).unwrap();
    let (_file, loaded) = watch::channel(Arc::new(tokens));
    let port = Port::start(SingleNode::before_bootstrap().await, |service| {
        service.access = Access::new(Some(loaded), true);
        service.timeouts.input = 5 * SHORT;
    })
    .await;
    let echo = format!("ECHO {}\n", "x".repeat(50_000));
    assert_eq!(port.send(&format!("AUTH secret\n{echo}QUIT\n")).await.rest().await.len(), 50_020);
    assert_eq!(port.send(&echo).await.rest().await, "-ERR Protocol error: too big inline request\r\n");
    assert_eq!(port.send("").await.rest().await, "-NOAUTH no valid token was sent in time; send AUTH\r\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn without_shared_memory_pipelines_go_on_and_large_input_gets_errors() {
    let port = Port::start(SingleNode::ready().await, |service| service.memory = MemoryBudget::new(0)).await;
    let mut client = port.send(&"PING\n".repeat(20_000)).await;
    for _ in 0..20_000 {
        assert_eq!(client.line().await, "+PONG");
    }
    client.send(&format!("MGET{}\nMULTI\n{}EXEC\nQUIT\n", " k".repeat(1000), "INCR a\n".repeat(1000))).await;
    let replies = client.rest().await.replace("+QUEUED\r\n", "");
    let aborted = format!("-EXECABORT Transaction discarded because of: {}", &NO_MEMORY[4..]);
    assert_eq!(replies, format!("-{NO_MEMORY}\r\n+OK\r\n{aborted}\r\n+OK\r\n"));
    let long = port.send(&format!("*2\r\n$4\r\nECHO\r\n$50000\r\n{}\r\n", "x".repeat(50_000))).await;
    assert_eq!(long.rest().await, format!("-{NO_MEMORY}\r\n"));
}

#[tokio::test(flavor = "multi_thread")]
async fn client_that_reads_nothing_is_closed() {
    let port = Port::start(SingleNode::before_bootstrap().await, |service| service.timeouts.unread = SHORT).await;
    let mut client = port.send("").await;
    let echo = format!("ECHO {}\n", "x".repeat(60_000));
    let mut sent = 0;
    while client.0.write_all(echo.as_bytes()).await.is_ok() {
        sent += echo.len();
        assert!(sent < 8 * UNREAD_BYTES_MAX, "the node still reads");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn node_without_a_cluster_answers_errors_also_after_a_half_close() {
    let port = Port::start(SingleNode::before_bootstrap().await, |_| {}).await;
    let mut client = port.send("INCR a\nPING\nPI").await;
    client.0.shutdown().await.unwrap();
    let expected = "-ERR the command was not applied: this node has not joined a cluster yet\r\n+PONG\r\n";
    assert_eq!(client.rest().await, expected);
}

/// On one thread, so that both pipelines have arrived when the first one begins.
#[tokio::test]
async fn pipeline_of_local_commands_lets_other_connections_go_first() {
    let port = Port::start(SingleNode::ready().await, |_| {}).await;
    let mut busy = port.send("DBSIZE\n").await;
    let mut other = port.send("DBSIZE\n").await;
    assert_eq!([busy.line().await, other.line().await], [":0", ":0"]);
    busy.send(&format!("{}INCR a\nQUIT\n", "COMMAND\n".repeat(200))).await;
    other.send("INCR a\n").await;
    assert_eq!(other.line().await, ":1");
    assert!(busy.rest().await.ends_with(":2\r\n+OK\r\n"));
}

#[tokio::test(flavor = "multi_thread")]
async fn revoked_token_is_refused_before_its_connection_is_notified() {
    let tokens = |name| Arc::new(Tokens::parse(&Tokens::line(name, "count", name, &[])).unwrap());
    let (file, loaded) = watch::channel(tokens("shop"));
    let alone = SingleNode::before_bootstrap().await;
    let access = Access::new(Some(loaded), true);
    let service = Arc::new(RespService::new(&alone.node, &Metrics::new().unwrap(), &access).unwrap());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut client = TestClient(BufReader::new(TcpStream::connect(listener.local_addr().unwrap()).await.unwrap()));
    let executor = Executor::new(1, Login::new(access, None), Arc::clone(&service.metrics), RefusalLog::local());
    let stream = Box::new(listener.accept().await.unwrap().0);
    let no_events = futures::stream::pending().boxed();
    tokio::spawn(RespConnection::new(service, stream, no_events, executor).serve());
    client.send("AUTH shop\n").await;
    assert_eq!(client.line().await, "+OK");
    file.send_replace(tokens("web"));
    client.send("PING\nQUIT\n").await;
    assert_eq!(client.rest().await, "-NOAUTH the token or certificate of this connection is no longer valid\r\n");
}

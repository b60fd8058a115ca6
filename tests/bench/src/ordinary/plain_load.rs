//! Sends requests over HTTP/1.1 or to Redis. Both take one request at a time on a connection, so each target has a pool of them.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::latency::arrivals::{self, Pace};
use crate::rows::PREFIX;

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Copy)]
pub enum Protocol {
    Http,
    /// The cheapest command that counts, and `WAIT` for one replica.
    Redis,
}

impl Protocol {
    fn request(self, number: u32) -> String {
        match self {
            Self::Http => format!("POST /rate/increment?client_id={PREFIX}{number} HTTP/1.1\r\nHost: bench\r\n\r\n"),
            Self::Redis => format!("INCR {PREFIX}{number}\r\nWAIT 1 0\r\n"),
        }
    }

    /// Whether this is a whole response that reports success. Any other ends in a timeout.
    fn is_success(self, response: &str) -> bool {
        match self {
            Self::Http => response.ends_with(r#"{"result":true}"#),
            Self::Redis => {
                response.starts_with(':') && ["\r\n:1\r\n", "\r\n:2\r\n"].iter().any(|it| response.ends_with(it))
            }
        }
    }
}

/// Sends to the targets in turn. Returns the response times in milliseconds, sorted.
pub async fn run(targets: Vec<SocketAddr>, protocol: Protocol, pace: Pace, span: Duration) -> Result<Vec<f64>, String> {
    arrivals::on_one_thread(async move || {
        let pools: Vec<_> = targets.into_iter().map(|target| (target, Arc::new(Mutex::new(Vec::new())))).collect();
        let pooled_call = |number| {
            let (target, free) = pools[number as usize % pools.len()].clone();
            async move {
                let stream = free.lock().unwrap().pop();
                let stream = call(target, stream, protocol, number).await?;
                free.lock().unwrap().push(stream);
                Ok(())
            }
        };
        arrivals::send(pace, span, pooled_call).await
    })
    .await
}

/// Each target gets a caller that waits for one response before it sends the next request. Returns the decisions per second of all.
pub async fn rate_of_callers(targets: Vec<SocketAddr>, protocol: Protocol, span: Duration) -> Result<f64, String> {
    arrivals::on_one_thread(async move || {
        let began = Instant::now();
        let callers = (0..).zip(targets).map(async |(number, target)| {
            let mut stream = None;
            let mut decisions = 0_u32;
            while began.elapsed() < span {
                stream = Some(call(target, stream, protocol, number).await?);
                decisions += 1;
            }
            Ok::<_, String>(decisions)
        });
        let decisions: u32 = futures::future::try_join_all(callers).await?.into_iter().sum();
        Ok(f64::from(decisions) / began.elapsed().as_secs_f64())
    })
    .await
}

async fn call(
    target: SocketAddr,
    open: Option<TcpStream>,
    protocol: Protocol,
    number: u32,
) -> Result<TcpStream, String> {
    let exchange = tokio::time::timeout(RESPONSE_TIMEOUT, exchange(target, open, protocol, number)).await;
    exchange.map_err(|_| format!("{target} did not report success"))?.map_err(|error| format!("{target}: {error}"))
}

async fn exchange(
    target: SocketAddr,
    open: Option<TcpStream>,
    protocol: Protocol,
    number: u32,
) -> io::Result<TcpStream> {
    let mut stream = if let Some(stream) = open { stream } else { TcpStream::connect(target).await? };
    stream.write_all(protocol.request(number).as_bytes()).await?;
    let mut response = Vec::with_capacity(256);
    while !protocol.is_success(&String::from_utf8_lossy(&response)) {
        if stream.read_buf(&mut response).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    Ok(stream)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redis_succeeds_only_with_a_count_and_a_replica() {
        let responses = [":1\r\n", ":1\r\n:0\r\n", "-ERR\r\n:1\r\n", ":7\r\n:1\r\n", ":1\r\n:2\r\n"];
        assert_eq!(responses.map(|it| Protocol::Redis.is_success(it)), [false, false, false, true, true]);
    }
}

//! Generates load at a fixed rate, to measure response times.
//!
//! Requests are due at fixed times, even if earlier ones have no response yet. The time of a response counts from the
//! moment when its request was due. So a stall affects all requests that fall into it, not only those in flight (this
//! avoids "coordinated omission"). Each target has its own thread with non-blocking sockets, because an async runtime's
//! timers have a resolution of a millisecond, and its scheduling would be part of the result.

use std::collections::VecDeque;
use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::os::fd::OwnedFd;
use std::time::{Duration, Instant};

use rustix::event::{Timespec, epoll};

use super::rows::{PER_BATCH, RequestKind};

/// The number of connections to each target. If all are busy, further requests wait, and their time counts.
const CONNECTIONS: usize = 64;
/// The measurement fails if requests are unanswered for this long.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The distance between the keys of consecutive requests, so that these are not neighbours in the table of counters. A
/// prime.
const STEP: u32 = 7919;

/// The load to generate.
#[derive(Clone, Debug)]
pub struct PacedLoad {
    /// The nodes. Each gets an equal share.
    pub targets: Vec<SocketAddr>,
    pub kind: RequestKind,
    /// The number of different clients.
    pub keys: u32,
    /// Requests per second, for all targets together.
    pub rate: f64,
    /// How long to send requests.
    pub span: Duration,
}

impl PacedLoad {
    /// Sends all requests and returns their response times in milliseconds, sorted.
    pub fn run(&self) -> Result<Vec<f64>, String> {
        let threads = std::thread::scope(|scope| {
            let threads: Vec<_> =
                (0..self.targets.len()).map(|index| scope.spawn(move || self.send_requests(index))).collect();
            threads.into_iter().map(|thread| thread.join().expect("the thread returns its errors")).collect::<Vec<_>>()
        });
        let mut all = Vec::new();
        for spans in threads {
            all.extend(spans?);
        }
        all.sort_by(f64::total_cmp);
        Ok(all)
    }

    fn send_requests(&self, index: usize) -> Result<Vec<f64>, String> {
        let targets = self.targets.len() as f64;
        let interval = Duration::from_secs_f64(targets / self.rate);
        let count = (self.span.as_secs_f64() / interval.as_secs_f64()) as u32;
        let poll = epoll::create(epoll::CreateFlags::CLOEXEC).map_err(|error| error.to_string())?;
        let mut connections = (0..CONNECTIONS)
            .map(|at| PacedConnection::open(self.targets[index], &poll, at))
            .collect::<Result<Vec<_>, _>>()?;
        // Connections take turns, so that none is idle for so long that the node closes it.
        let mut free: VecDeque<usize> = (0..CONNECTIONS).collect();
        let mut key = (self.keys / 3 * index as u32) % self.keys;
        // The targets get their requests at different times.
        let start = Instant::now() + Duration::from_millis(10) + interval.mul_f64(index as f64 / targets);
        let mut waiting = VecDeque::new();
        let (mut next, mut spans) = (0, Vec::with_capacity(count as usize));
        let mut events = Vec::with_capacity(CONNECTIONS);
        while spans.len() < count as usize {
            let now = Instant::now();
            while next < count && start + interval * next <= now {
                waiting.push_back(start + interval * next);
                next += 1;
            }
            while !waiting.is_empty()
                && let Some(at) = free.pop_front()
                && let Some(due) = waiting.pop_front()
            {
                connections[at].send(&request(self.kind, self.keys, &mut key), due)?;
            }
            if now > start + interval * count + TIMEOUT {
                return Err(format!("{} of {count} requests got no response", count as usize - spans.len()));
            }
            let until = if next < count { (start + interval * next).saturating_duration_since(now) } else { TIMEOUT };
            let until = Timespec::try_from(until).map_err(|error| error.to_string())?;
            events.clear();
            epoll::wait(&poll, rustix::buffer::spare_capacity(&mut events), Some(&until))
                .map_err(|error| error.to_string())?;
            for event in &events {
                let at = event.data.u64() as usize;
                if let Some(due) = connections[at].receive(self.kind)? {
                    spans.push(due.elapsed().as_secs_f64() * 1000.0);
                    free.push_back(at);
                }
            }
        }
        Ok(spans)
    }
}

fn request(kind: RequestKind, keys: u32, key: &mut u32) -> Vec<u8> {
    let prefix = kind.prefix();
    let mut next = || {
        *key = (*key + STEP) % keys;
        *key
    };
    match kind {
        RequestKind::Increment | RequestKind::Denied | RequestKind::Leased => {
            format!("POST /rate/increment?client_id={prefix}{} HTTP/1.1\r\nHost: bench\r\n\r\n", next()).into()
        }
        RequestKind::Check => {
            format!("GET /rate/check?client_id={prefix}{} HTTP/1.1\r\nHost: bench\r\n\r\n", next()).into()
        }
        RequestKind::Batch => {
            let checks: Vec<_> = (0..PER_BATCH)
                .map(|_| format!(r#"{{"descriptors":[[{{"key":"client_id","value":"{prefix}{}"}}]]}}"#, next()))
                .collect();
            let body = format!(r#"{{"checks":[{}]}}"#, checks.join(","));
            let length = body.len();
            format!("POST /v1/check HTTP/1.1\r\nHost: bench\r\nContent-Length: {length}\r\n\r\n{body}").into()
        }
        RequestKind::Hits
        | RequestKind::Costs
        | RequestKind::Path
        | RequestKind::Report
        | RequestKind::ReportWithId => {
            unreachable!("only wrk sends these")
        }
        RequestKind::Throttle | RequestKind::Envoy | RequestKind::Proxied => {
            unreachable!("this load is for the HTTP API of nodes")
        }
    }
}

struct PacedConnection {
    stream: TcpStream,
    received: Vec<u8>,
    due: Option<Instant>,
}

impl PacedConnection {
    fn open(target: SocketAddr, poll: &OwnedFd, at: usize) -> Result<Self, String> {
        let open = || {
            let stream = TcpStream::connect(target)?;
            stream.set_nodelay(true)?;
            stream.set_nonblocking(true)?;
            epoll::add(poll, &stream, epoll::EventData::new_u64(at as u64), epoll::EventFlags::IN)?;
            Ok(Self { stream, received: Vec::new(), due: None })
        };
        open().map_err(|error: std::io::Error| format!("{target}: {error}"))
    }

    fn send(&mut self, request: &[u8], due: Instant) -> Result<(), String> {
        self.due = Some(due);
        // The send buffer of a free connection is empty and much larger than a request.
        self.stream.write_all(request).map_err(|error| format!("a request was not sent: {error}"))
    }

    /// When a response is complete, returns the time at which its request was due.
    fn receive(&mut self, kind: RequestKind) -> Result<Option<Instant>, String> {
        let mut bytes = [0; 16 << 10];
        loop {
            match self.stream.read(&mut bytes) {
                Ok(0) => return Err("the node closed a connection".to_owned()),
                Ok(count) => self.received.extend_from_slice(&bytes[..count]),
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) => return Err(error.to_string()),
            }
            if is_complete(&self.received) {
                break;
            }
        }
        if !is_complete(&self.received) {
            return Ok(None);
        }
        let response = String::from_utf8_lossy(&self.received);
        if !is_expected(&response, kind) {
            return Err(format!("unexpected response:\n{}", response.chars().take(500).collect::<String>()));
        }
        self.received.clear();
        Ok(self.due.take())
    }
}

/// Whether the headers and the whole body have arrived.
fn is_complete(received: &[u8]) -> bool {
    let Some(head) = received.windows(4).position(|end| end == b"\r\n\r\n") else { return false };
    let text = String::from_utf8_lossy(&received[..head]).to_lowercase();
    let length = text.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse::<usize>().ok());
    received.len() >= head + 4 + length.unwrap_or(0)
}

fn is_expected(response: &str, kind: RequestKind) -> bool {
    let Some((head, body)) = response.split_once("\r\n\r\n") else { return false };
    head.starts_with("HTTP/1.1 200")
        && match kind {
            RequestKind::Increment | RequestKind::Leased => body.starts_with(r#"{"result":true}"#),
            RequestKind::Denied => body.starts_with(r#"{"result":false}"#),
            RequestKind::Check => body.contains(r#""result":true"#),
            RequestKind::Batch => body.matches(r#""admitted":true"#).count() as u64 == PER_BATCH,
            RequestKind::Hits
            | RequestKind::Costs
            | RequestKind::Path
            | RequestKind::Report
            | RequestKind::ReportWithId
            | RequestKind::Throttle
            | RequestKind::Envoy
            | RequestKind::Proxied => false,
        }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::sync::{Arc, OnceLock};

    use super::*;

    const STALL: Duration = Duration::from_millis(150);
    const ADMITTED: &str = "HTTP/1.1 200 OK\r\ncontent-length: 15\r\n\r\n{\"result\":true}";

    /// Responds to every request. The first `stalled` connections get no response until [`STALL`] after the first
    /// request.
    #[expect(clippy::disallowed_methods, reason = "the stall is what is tested")]
    fn server(response: &'static str, stalled: usize) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let started = Arc::new(OnceLock::new());
        std::thread::spawn(move || {
            for (index, stream) in listener.incoming().enumerate() {
                let (mut stream, started) = (stream.unwrap(), Arc::clone(&started));
                std::thread::spawn(move || {
                    let mut bytes = [0; 4096];
                    while stream.read(&mut bytes).is_ok_and(|count| count > 0) {
                        let started: &Instant = started.get_or_init(Instant::now);
                        if index < stalled {
                            std::thread::sleep(STALL.saturating_sub(started.elapsed()));
                        }
                        if stream.write_all(response.as_bytes()).is_err() {
                            return;
                        }
                    }
                });
            }
        });
        address
    }

    fn load(target: SocketAddr) -> PacedLoad {
        PacedLoad {
            targets: vec![target],
            kind: RequestKind::Increment,
            keys: 10,
            rate: 1000.0,
            span: Duration::from_millis(200),
        }
    }

    #[test]
    fn every_due_request_is_sent_and_measured() {
        assert_eq!(load(server(ADMITTED, 0)).run().unwrap().len(), 200);
    }

    #[test]
    fn stalled_server_delays_requests_that_wait_for_a_connection_too() {
        let spans = load(server(ADMITTED, CONNECTIONS)).run().unwrap();
        // One request is due each millisecond, and none gets a response in the first 150. Without the time in the
        // queue, all but the first 64 would seem fast.
        let delayed = spans.iter().filter(|span| **span >= 50.0).count();
        assert!(delayed >= 100, "{delayed} of 200 were delayed");
    }

    #[test]
    fn unexpected_denial_fails_the_measurement() {
        let denied = "HTTP/1.1 200 OK\r\ncontent-length: 16\r\n\r\n{\"result\":false}";
        let error = load(server(denied, 0)).run().unwrap_err();
        assert!(error.starts_with("unexpected response"), "{error}");
    }

    #[test]
    fn response_is_complete_only_with_its_last_byte() {
        for cut in 1..ADMITTED.len() {
            assert!(!is_complete(&ADMITTED.as_bytes()[..cut]), "{cut}");
        }
        assert!(is_complete(ADMITTED.as_bytes()));
    }

    #[test]
    fn batch_with_one_denial_is_unexpected() {
        let body = vec![r#"{"admitted":true}"#; 100].join(",");
        let response = |body: &str| format!("HTTP/1.1 200 OK\r\n\r\n{body}");
        assert!(is_expected(&response(&body), RequestKind::Batch));
        assert!(!is_expected(&response(&body.replacen("true", "false", 1)), RequestKind::Batch));
    }
}

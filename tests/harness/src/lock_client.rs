//! A client of the API for locks, which asks again until it knows the answer; and a server that checks fencing tokens.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use hyper::Method;
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::client::Client;
use crate::cluster::pause;

/// How long a request waits in the queue.
const WAIT: Duration = Duration::from_secs(5);
/// The time of each lock.
const TTL: Duration = Duration::from_secs(10);

/// Takes and releases locks as one owner.
pub struct LockClient {
    client: Client,
    owner: String,
    acquisitions: u64,
    /// Requests without an answer.
    pub lost_answers: u64,
}

/// A lock that the client holds until `until`, on its own clock.
#[derive(Clone, Debug)]
pub struct HeldLock {
    pub name: String,
    pub token: u64,
    pub until: Instant,
}

impl LockClient {
    /// A client that starts at one of these nodes, and continues at the next one when that fails.
    pub fn new(targets: Vec<SocketAddr>, first: usize) -> Self {
        let client = Client::with_targets(targets, first).with_timeout(2 * WAIT);
        Self { client, owner: format!("owner-{first}"), acquisitions: 0, lost_answers: 0 }
    }

    /// Takes a lock, and waits for it as long as necessary. `more` are further fields of the request.
    pub async fn acquire(&mut self, name: &str, more: &Value) -> HeldLock {
        self.acquisitions += 1;
        let mut body = json!({
            "owner": self.owner, "id": self.acquisitions.to_string(),
            "ttl": format!("{}s", TTL.as_secs()), "wait": format!("{}s", WAIT.as_secs()),
        });
        body.as_object_mut().expect("an object").extend(more.as_object().cloned().unwrap_or_default());
        loop {
            let sent = Instant::now();
            match self.client.post(&format!("/v1/locks/{name}"), &body).await {
                Ok(answer) if answer.status == 200 => {
                    let answer: Value = answer.json();
                    let left = Duration::from_secs_f64(answer["expiresInSeconds"].as_f64().expect("seconds"));
                    let token = answer["token"].as_u64().expect("a token");
                    return HeldLock { name: name.to_owned(), token, until: sent + left };
                }
                Ok(answer) if answer.status == 409 => {}
                Ok(answer) if answer.status == 503 => self.unanswered().await,
                Ok(answer) => panic!("{}: {}", answer.status, answer.text()),
                Err(_) => self.unanswered().await,
            }
        }
    }

    async fn unanswered(&mut self) {
        self.lost_answers += 1;
        pause(Duration::from_millis(20)).await;
    }

    /// Releases a lock. Returns whether the client still held it.
    pub async fn release(&mut self, lock: &HeldLock) -> bool {
        let path = format!("/v1/locks/{}?owner={}&token={}", lock.name, self.owner, lock.token);
        let mut is_repeated = false;
        loop {
            match self.client.send(Method::DELETE, &path, "".into()).await {
                Ok(answer) if answer.status == 200 => return true,
                // An earlier request may have released it.
                Ok(answer) if answer.status == 409 => return is_repeated,
                _ => self.unanswered().await,
            }
            is_repeated = true;
        }
    }
}

/// Storage that several clients change under a lock. It remembers the highest token that it has seen.
#[derive(Default)]
pub struct FencedServer {
    state: Mutex<(u64, Option<u64>)>,
}

impl FencedServer {
    /// A holder begins to work. Panics if another one has not ended, or had a higher token.
    pub fn begin(&self, token: u64) {
        let mut state = self.state.lock();
        let (highest, current) = *state;
        assert!(token > highest, "token {token} after {highest}");
        assert_eq!(current, None, "two holders: {token}");
        *state = (token, Some(token));
    }

    pub fn end(&self, token: u64) {
        let mut state = self.state.lock();
        assert_eq!(state.1.take(), Some(token));
    }
}

//! `ratelimiter lock`: runs a command while it holds a lock.

#![allow(clippy::doc_markdown, reason = "some docs are the texts of --help")]

use std::ffi::OsString;
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::time::Duration;

use axum::http::{Method, StatusCode};
use futures::future::join_all;
use parking_lot::Mutex;
use quorate_api::Duration as Span;
use quorate_api::locks::{AcquireBody, AcquiredAnswer, HeldAnswer, RenewBody, RenewedAnswer};
use quorate_api::spec::DEFAULT_DOMAIN;
use rustix::process::{Pid, Signal, kill_process_group};
use rustix::time::{ClockId, clock_gettime};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::process::Child;
use tokio::signal::unix::{SignalKind, signal};

use super::Failure;
use super::admin_client::{Server, ServerArgs, error_text, parse, value};
use super::supervise::{exit_code, spawn};

/// The data port of a node with default settings.
const DATA_PORT: u16 = 20001;
/// How long one request waits in the queue. The next one keeps its place.
const WAIT_ONCE: Duration = Duration::from_secs(20);
/// How long a node may take to answer, in addition to that wait.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause before a node that did not answer is asked again.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// How often an error that persists is reported.
const REPORT_EVERY: Duration = Duration::from_mins(1);
/// The exit code if the lock was not acquired: "try again later", as in sysexits.h.
const NOT_ACQUIRED: u8 = 75;
/// How often the deadline is checked. Timers stand still while the machine is suspended, but this clock does not.
const CHECK_EVERY: Duration = Duration::from_millis(200);

#[derive(clap::Args, Clone, Debug)]
pub struct LockArgs {
    #[command(flatten)]
    pub server: ServerArgs,
    /// How long the lock is kept after a failure of this program, at least 3s. It is renewed while the command runs
    #[arg(long, value_name = "DURATION", default_value = "30s")]
    pub ttl: Span,
    /// How long to wait for the lock [default: until it is free]
    #[arg(long, value_name = "DURATION")]
    pub wait: Option<Span>,
    /// How long nobody gets the lock after it has ended without a release, at most 1m
    #[arg(long, value_name = "DURATION")]
    pub lock_delay: Option<Span>,
    /// Who holds the lock, as others see it [default: the host name and the id of this process]
    #[arg(long, value_name = "NAME")]
    pub owner: Option<String>,
    /// How many may hold the lock at the same time
    #[arg(long, value_name = "NUMBER", default_value_t = 1)]
    pub permits: u32,
    /// The domain of the lock
    #[arg(long, value_name = "DOMAIN", default_value = DEFAULT_DOMAIN)]
    pub domain: String,
    /// The name of the lock
    pub name: String,
    /// The command and its arguments. It gets the fencing token in QUORATE_LOCK_TOKEN
    #[arg(last = true, required = true, value_name = "COMMAND")]
    pub command: Vec<OsString>,
}

/// Time that continues while the machine is suspended.
fn now() -> Duration {
    let time = clock_gettime(ClockId::Boottime);
    Duration::new(time.tv_sec.unsigned_abs(), u32::try_from(time.tv_nsec).unwrap_or(0))
}

/// A lock that this process holds.
struct Held {
    server: Server,
    path: String,
    owner: String,
    domain: String,
    token: u64,
    ttl: Span,
}

pub(super) async fn run(args: &LockArgs) -> Result<(), Failure> {
    let ttl = Duration::from_nanos(args.ttl.as_nanos());
    if ttl < Duration::from_secs(3) {
        return Err(Failure::Invalid(vec![format!(
            "--ttl: {} is too short to renew the lock; use 3s or more",
            args.ttl
        )]));
    }
    let server = args.server.server(DATA_PORT)?;
    let path = format!("/v1/locks/{}", encoded(&args.name));
    let (held, until) = acquire(args, server, path).await?;
    // After a wait, the lock lasts for a few seconds until it is renewed.
    let deadline = Mutex::new(held.renew_once(ttl / 3).await.unwrap_or(until));
    if deadline.lock().saturating_sub(now()) <= ttl / 3 {
        held.release().await;
        return Err(Failure::Failed(format!("the lock {} was lost before the command could begin", args.name)));
    }
    let result = match spawn(&args.command, held.token) {
        Ok((child, group)) => guard(child, group, &held, &deadline, ttl).await,
        Err(error) => Err(Failure::of(error)),
    };
    if *deadline.lock() > now() {
        held.release().await;
    }
    match exit_code(result?) {
        0 => Ok(()),
        code => Err(Failure::Exited(code)),
    }
}

/// Waits for the lock. Also returns the time at which it ends.
async fn acquire(args: &LockArgs, server: Server, path: String) -> Result<(Held, Duration), Failure> {
    let give_up = args.wait.map(|wait| now() + Duration::from_nanos(wait.as_nanos()));
    let own = || format!("{}-{}", rustix::system::uname().nodename().to_string_lossy(), std::process::id());
    let owner = args.owner.clone().unwrap_or_else(own);
    let id = format!("{:016x}", rand::random::<u64>());
    let (mut has_reported, mut error_at) = (false, None);
    loop {
        let sent = now();
        let left = give_up.map_or(WAIT_ONCE, |at| at.saturating_sub(sent).min(WAIT_ONCE));
        let body = AcquireBody {
            domain: args.domain.clone(),
            owner: owner.clone(),
            id: id.clone(),
            ttl: args.ttl,
            wait: Span::from_nanos(u64::try_from(left.as_nanos()).unwrap_or(u64::MAX))
                .filter(|wait| wait.as_nanos() > 0),
            lock_delay: args.lock_delay,
            permits: args.permits,
        };
        let answer = server.call(Method::POST, &path, json(&body), left + ANSWER_TIMEOUT).await;
        match answer {
            Ok((StatusCode::OK, body)) => {
                let acquired: AcquiredAnswer = parse(&server, &body).map_err(Failure::Failed)?;
                let until = sent + Duration::from_secs_f64(acquired.expires_in_seconds.max(0.0));
                let held =
                    Held { server, path, owner, domain: args.domain.clone(), token: acquired.token, ttl: args.ttl };
                return Ok((held, until));
            }
            Ok((StatusCode::CONFLICT, body)) => {
                let held: HeldAnswer = parse(&server, &body).map_err(Failure::Failed)?;
                let holder = held.owner.unwrap_or_else(|| "nobody, after a holder has vanished".to_owned());
                if give_up.is_some_and(|at| now() >= at) {
                    return Err(not_acquired(&format!("the lock {} is held by {holder}", args.name)));
                }
                if !has_reported {
                    eprintln!("ratelimiter: waiting for the lock {}, held by {holder}", args.name);
                    has_reported = true;
                }
            }
            Ok((status, body)) if status.is_client_error() => return Err(Failure::Failed(error_text(status, &body))),
            other => {
                let error = other.map_or_else(|error| error, |(status, body)| error_text(status, &body));
                if give_up.is_some_and(|at| now() >= at) {
                    return Err(not_acquired(&error));
                }
                if error_at.is_none_or(|at| now().saturating_sub(at) >= REPORT_EVERY) {
                    eprintln!("ratelimiter: {error}; trying again");
                    error_at = Some(now());
                }
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        }
    }
}

/// Reports why this program gives up waiting.
fn not_acquired(reason: &str) -> Failure {
    eprintln!("ratelimiter: {reason}");
    Failure::Exited(NOT_ACQUIRED)
}

fn json(value: &impl Serialize) -> axum::body::Bytes {
    serde_json::to_vec(value).unwrap_or_default().into()
}

/// Percent-encodes a name for a path.
fn encoded(name: &str) -> String {
    let is_plain = |byte: &u8| byte.is_ascii_alphanumeric() || b"-._~".contains(byte);
    let encode = |byte: u8| if is_plain(&byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") };
    name.bytes().map(encode).collect()
}

/// Waits for the command. Ends it before the lock ends, if that cannot be renewed.
async fn guard(
    mut child: Child,
    group: Pid,
    held: &Held,
    deadline: &Mutex<Duration>,
    ttl: Duration,
) -> Result<ExitStatus, Failure> {
    let send = |signal| {
        // The group may have ended in this moment.
        let _ = kill_process_group(group, signal);
    };
    let renew = held.keep(ttl, deadline);
    let watch = async {
        let mut is_warned = false;
        loop {
            let left = deadline.lock().saturating_sub(now());
            if left.is_zero() {
                send(Signal::KILL);
                eprintln!("ratelimiter: the lock has ended; the command was killed");
            } else if left <= ttl / 3 && !is_warned {
                send(Signal::TERM);
                eprintln!(
                    "ratelimiter: the lock ends in {} s and cannot be renewed; stopping the command",
                    left.as_secs()
                );
                is_warned = true;
            }
            tokio::time::sleep(CHECK_EVERY).await;
        }
    };
    let forward = async {
        // A terminal that stops this process must not stop the renewals.
        let _stop = [Signal::TSTP, Signal::TTIN, Signal::TTOU].map(|kind| signal(SignalKind::from_raw(kind.as_raw())));
        let forwarded = [Signal::TERM, Signal::INT, Signal::HUP, Signal::QUIT];
        let forwarded = forwarded.map(|kind| async move {
            let Ok(mut received) = signal(SignalKind::from_raw(kind.as_raw())) else { return };
            while received.recv().await.is_some() {
                send(kind);
            }
        });
        join_all(forwarded).await;
    };
    tokio::select! {
        status = child.wait() => {
            if status.as_ref().is_ok_and(|status| status.signal().is_some()) {
                // Only the supervisor may have been killed.
                send(Signal::KILL);
            }
            status.map_err(Failure::of)
        }
        () = renew => Err(Failure::Failed("the lock is no longer renewed".to_owned())),
        () = watch => Err(Failure::Failed("the lock is no longer watched".to_owned())),
        () = forward => Err(Failure::Failed("signals are no longer forwarded".to_owned())),
    }
}

impl Held {
    /// Renews the lock, and returns its new end. That is now if the lock is lost.
    async fn renew_once(&self, timeout: Duration) -> Result<Duration, String> {
        let sent = now();
        let Self { path, owner, domain, token, ttl, .. } = self;
        let body = RenewBody { domain: domain.clone(), owner: owner.clone(), token: *token, ttl: *ttl };
        let (status, body) = self.server.call(Method::PUT, path, json(&body), timeout).await?;
        if status == StatusCode::CONFLICT {
            eprintln!("ratelimiter: the lock is lost: {}", error_text(status, &body));
            return Ok(sent);
        }
        let answer: RenewedAnswer = value(&self.server, status, &body)?;
        Ok(sent + Duration::from_secs_f64(answer.expires_in_seconds.max(0.0)))
    }

    /// Renews the lock for as long as this is polled, and reports the new ends.
    async fn keep(&self, ttl: Duration, renewed: &Mutex<Duration>) {
        let mut pause = ttl / 3;
        loop {
            tokio::time::sleep(pause).await;
            let mut renewal = self.renew_once(ttl / 6).await;
            for _ in 1..self.server.addresses() {
                if renewal.is_err() {
                    renewal = self.renew_once(ttl / 6).await;
                }
            }
            pause = match renewal {
                Ok(end) => {
                    *renewed.lock() = end;
                    ttl / 3
                }
                Err(error) => {
                    eprintln!("ratelimiter: the lock was not renewed: {error}");
                    RETRY_PAUSE.min(ttl / 6)
                }
            };
        }
    }

    /// If this fails, the lock ends by itself.
    async fn release(&self) {
        let Self { path, owner, domain, token, .. } = self;
        let path = format!("{path}?owner={}&token={token}&domain={}", encoded(owner), encoded(domain));
        let released: Result<serde_json::Value, _> =
            self.send(Method::DELETE, &path, axum::body::Bytes::new(), ANSWER_TIMEOUT).await;
        if let Err(error) = released {
            eprintln!("ratelimiter: the lock was not released, and ends by itself: {error}");
        }
    }

    async fn send<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: axum::body::Bytes,
        timeout: Duration,
    ) -> Result<T, String> {
        let (status, body) = self.server.call(method, path, body, timeout).await?;
        value(&self.server, status, &body)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_encoded_for_paths() {
        assert_eq!(encoded("jobs/nightly é"), "jobs%2Fnightly%20%C3%A9");
    }
}

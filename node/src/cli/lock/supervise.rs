//! The supervisor: acquires the lock, runs the job, and releases the lock when no process of the job is left.

use std::io;
use std::pin::pin;
use std::time::Duration;

use quorate_api::Duration as Span;
use quorate_client::{Client, Error, Lock, LockNotice};
use quorate_node_platform::os::os;
use rustix::process::{Pid, Signal, getppid};
use tokio::io::AsyncReadExt as _;
use tokio::net::UnixStream;
use tokio::signal::unix::{Signal as Signals, SignalKind, signal};

use super::job::Job;
use super::messages::Messages;
use super::processes::KILL_EVERY;
use super::signals::{ENDING, Received, die, exit_code, passed_on};
use super::{LockArgs, SUPERVISOR_NAME};
use crate::cli::Failure;
use crate::cli::admin_client::reason;
use crate::cli::status::DATA_PORT;

/// A shorter lock would end during the election of a leader.
const TTL_MIN: Duration = Duration::from_secs(3);
const TTL_MAX: Duration = Duration::from_hours(24);
/// The exit code if the lock was not acquired: "try again later", as in sysexits.h.
const NOT_ACQUIRED: u8 = 75;
/// How often the deadline is checked. Timers stand still while the machine is suspended, but its clock does not.
const CHECK_EVERY: Duration = Duration::from_millis(200);
/// How long before the end of the lock the job is killed, so that it is gone by then.
const KILL_MARGIN: Duration = Duration::from_millis(250);
/// After so many checks, a message says why the program outlives its command.
const SILENT_CHECKS: u32 = 10;

struct Supervisor<'a> {
    args: &'a LockArgs,
    ttl: Duration,
    messages: Messages,
    /// Brings the signals of the front; `None` once that has died.
    front: Option<UnixStream>,
    children: Signals,
}

/// How the program ends.
enum End {
    Code(u8),
    Signal(Signal),
}

/// How far the supervisor has gone to end a job.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Running,
    Terminated,
    Killed,
}

/// `socket` is the name under which the front listens.
pub(in crate::cli) async fn run(socket: &str, args: &LockArgs) -> Result<(), Failure> {
    let ttl = duration(args.ttl);
    check(args)?;
    let failed = |error| failure!("cannot supervise the command: {error}");
    let mut supervisor = Supervisor::new(socket, args, ttl).await.map_err(failed)?;
    // A token may come through a pipe that stays empty, and signals must end that wait.
    let server = args.server.clone();
    let server = tokio::task::spawn_blocking(move || server.server(DATA_PORT));
    let end = match supervisor.unless_signaled(server).await {
        Ok(server) => supervisor.run(&server.map_err(Failure::of)??.into_client()?).await,
        Err(end) => end,
    };
    supervisor.messages.flush().await;
    match end {
        End::Code(code) => Failure::of_exit_code(code),
        End::Signal(signal) => Err(die(signal)),
    }
}

/// A node would refuse the same, but in the words of its API.
fn check(args: &LockArgs) -> Result<(), Failure> {
    let error = if duration(args.ttl) < TTL_MIN {
        format!("--ttl: {} is too short to renew the lock; use 3s or more", args.ttl)
    } else if duration(args.ttl) > TTL_MAX {
        format!("--ttl: {} is too long; use at most 24h. The lock is renewed while the command runs", args.ttl)
    } else if args.name.is_empty() {
        "the name of the lock is empty".to_owned()
    } else {
        return Ok(());
    };
    Err(Failure::Invalid(vec![error]))
}

fn duration(span: Span) -> Duration {
    Duration::from_nanos(span.as_nanos())
}

impl<'a> Supervisor<'a> {
    async fn new(socket: &str, args: &'a LockArgs, ttl: Duration) -> io::Result<Self> {
        os().set_process_name(SUPERVISOR_NAME);
        // Only what the front passes on counts. The handlers stay.
        for kind in passed_on() {
            drop(signal(SignalKind::from_raw(kind.as_raw()))?);
        }
        let socket = os().temporary_socket(socket);
        let front = Some(UnixStream::connect(&socket).await?);
        let _ = std::fs::remove_file(socket);
        Ok(Self { args, ttl, messages: Messages::start()?, front, children: signal(SignalKind::child())? })
    }

    async fn run(&mut self, client: &Client) -> End {
        let lock = match self.acquire(client).await {
            Ok(lock) => lock,
            Err(end) => return end,
        };
        let end = if lock.deadline().remaining() <= self.ttl / 3 {
            self.fail(1, &format!("the lock {} was lost before the command could begin", self.args.name))
        } else {
            match Job::start(&self.args.command, lock.token()) {
                Ok(job) => self.guard(job, &lock).await,
                Err(error) => self.fail(1, &format!("cannot start the command: {error}")),
            }
        };
        self.release(lock).await;
        end
    }

    fn fail(&self, code: u8, reason: &str) -> End {
        self.messages.say(reason);
        End::Code(code)
    }

    /// Waits for the lock.
    async fn acquire(&mut self, client: &Client) -> Result<Lock, End> {
        let args = self.args;
        let own = || format!("{}-{}", rustix::system::uname().nodename().to_string_lossy(), Pid::as_raw(getppid()));
        let messages = self.messages.clone();
        let name = args.name.clone();
        let request = client
            .lock(&args.name)
            .domain(&args.domain)
            .owner(args.owner.clone().unwrap_or_else(own))
            .ttl(self.ttl)
            .wait(args.wait.map_or(Duration::MAX, duration))
            .delay(args.lock_delay.map_or_default(duration))
            .permits(args.permits)
            .on_notice(move |notice| messages.say(describe(&name, notice)));
        self.unless_signaled(request.into_future()).await?.map_err(|error| {
            let is_passing =
                matches!(error, Error::Held { .. } | Error::Unavailable { .. } | Error::Refused { status: 500.., .. });
            let is_invalid = matches!(error, Error::Refused { status: 400, .. });
            self.fail(if is_passing { NOT_ACQUIRED } else { 1 + u8::from(is_invalid) }, &reason(&error))
        })
    }

    /// Before there is a command, a signal ends this program like any other.
    async fn unless_signaled<T>(&mut self, work: impl Future<Output = T>) -> Result<T, End> {
        let mut work = pin!(work);
        loop {
            tokio::select! {
                biased;
                received = next_signal(&mut self.front) => match received {
                    Some(Received { signal: Signal::WINCH, .. }) => {}
                    Some(Received { signal, .. }) => return Err(End::Signal(signal)),
                    None => return Err(End::Code(1)),
                },
                result = &mut work => return Ok(result),
            }
        }
    }

    /// Waits for the job and passes signals on. Ends the job before the lock ends.
    async fn guard(&mut self, mut job: Job, lock: &Lock) -> End {
        let mut stage = Stage::Running;
        let mut is_interrupted = false;
        let mut checks_since_exit = 0_u32;
        // The command may have succeeded, while what it has left behind is ended.
        let mut cut_short = None;
        let args = self.args;
        if job.may_miss_daemons() && !args.leave_running {
            self.messages
                .say("warning: a daemon that the command starts may outlive the lock; only Linux prevents that");
        }
        let may_leave = |job: &Job, stage| args.leave_running && job.code.is_some() && stage == Stage::Running;
        while !job.is_over() && !may_leave(&job, stage) {
            let left = lock.deadline().remaining().saturating_sub(KILL_MARGIN);
            let next = self.stage(lock, stage);
            if let Some(signal) = next.signal().filter(|_| next != stage || next == Stage::Killed) {
                job.signal_all(signal);
                cut_short = cut_short.or((job.code == Some(0)).then_some(signal));
            }
            stage = next;
            tokio::select! {
                _ = self.children.recv() => {}
                received = next_signal(&mut self.front) => match received {
                    Some(Received { signal, is_from_terminal: true }) => is_interrupted |= signal == Signal::INT,
                    Some(Received { signal, .. }) if ENDING.contains(&signal) => job.signal_all(signal),
                    Some(Received { signal, .. }) => job.signal_command(signal),
                    None => {}
                },
                () = tokio::time::sleep(if stage == Stage::Killed { KILL_EVERY } else { left.min(CHECK_EVERY) }) => {
                    checks_since_exit = checks_since_exit.saturating_add(job.code.is_some().into());
                    if checks_since_exit == SILENT_CHECKS {
                        self.messages.say("the command has ended; waiting for the processes that it started (see --leave-running)");
                    }
                }
            }
        }
        let code = cut_short.map(|signal| exit_code(signal.as_raw())).or(job.code).unwrap_or(1);
        if code == exit_code(Signal::INT.as_raw()) && (is_interrupted || self.is_interrupted_now().await) {
            return End::Signal(Signal::INT);
        }
        End::Code(code)
    }

    /// Whether Ctrl+C was pressed. It may end the command before the front has reported it.
    async fn is_interrupted_now(&mut self) -> bool {
        let received = tokio::time::timeout(CHECK_EVERY, next_signal(&mut self.front)).await;
        received == Ok(Some(Received { signal: Signal::INT, is_from_terminal: true }))
    }

    /// What the job is due now. A change is reported.
    fn stage(&self, lock: &Lock, before: Stage) -> Stage {
        let left = lock.deadline().remaining();
        if before == Stage::Killed || self.front.is_none() {
            Stage::Killed
        } else if lock.is_revoked() || left <= KILL_MARGIN {
            self.messages.say("the lock has ended; the command was killed");
            Stage::Killed
        } else if left <= self.ttl / 3 && before == Stage::Running {
            let seconds = left.as_secs_f64();
            self.messages.say(format!("the lock ends in {seconds:.0} s and cannot be renewed; stopping the command"));
            Stage::Terminated
        } else {
            before
        }
    }

    async fn release(&self, lock: Lock) {
        if self.front.is_none() || lock.is_revoked() {
            // A killed program has vanished: its lock ends by itself, and --lock-delay applies. A drop would release it.
            std::mem::forget(lock);
        } else if let Ok(Err(error)) = tokio::time::timeout(lock.deadline().remaining(), lock.release()).await {
            let rest = if matches!(error, Error::Ended(_)) { "" } else { ", and ends by itself" };
            self.messages.say(format!("the lock was not released{rest}: {}", reason(&error)));
        }
    }
}

impl Stage {
    fn signal(self) -> Option<Signal> {
        match self {
            Self::Running => None,
            Self::Terminated => Some(Signal::TERM),
            Self::Killed => Some(Signal::KILL),
        }
    }
}

/// The next signal of the front. `None` means that it has died; after that this never completes.
async fn next_signal(front: &mut Option<UnixStream>) -> Option<Received> {
    let Some(connection) = front else { return std::future::pending().await };
    let received = connection.read_u8().await.ok().and_then(Received::from_byte);
    if received.is_none() {
        *front = None;
    }
    received
}

fn describe(name: &str, notice: &LockNotice) -> String {
    match notice {
        LockNotice::Waiting { owner } => {
            let owner = owner.as_deref().unwrap_or("nobody, but paused after a restore or a lockDelay");
            format!("waiting for the lock {name}, held by {owner}")
        }
        LockNotice::Unavailable(error) => format!("{}; trying again", reason(error)),
        LockNotice::NotRenewed(error) => format!("the lock was not renewed: {}", reason(error)),
        LockNotice::Revoked(error) => format!("the lock is lost: {}", reason(error)),
        other => format!("the lock {name}: {other:?}"),
    }
}

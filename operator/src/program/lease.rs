//! Leader election: of several operators only the holder of a Lease is active. docs/decisions/0008 explains why no
//! crate is used for this.
//!
//! An operator considers a lease free only after it has seen no renewal for the lease's whole duration on its own
//! monotonic clock, so wall clocks do not matter. It acquires and renews the lease by replacing exactly the version
//! that it read, so two operators cannot acquire it concurrently. A holder that could not renew for [`RENEW_WITHIN`]
//! must stop immediately, which is before others may acquire the lease.

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use k8s_openapi::jiff::Timestamp;
use kube::api::{ObjectMeta, PostParams};
use kube::{Api, Client};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

/// The lease's annotation with the namespaces that its holder manages; see `former_namespaces`.
const ANNOTATION: &str = "quorate.dev/watched-namespaces";
/// How long a lease is valid after a renewal.
const DURATION: Duration = Duration::from_secs(15);
/// How long a holder tries to renew the lease before it stops.
const RENEW_WITHIN: Duration = Duration::from_secs(10);
/// The interval between checks of the lease, and between renewals.
const INTERVAL: Duration = Duration::from_secs(2);
const REQUEST_DEADLINE: Duration = Duration::from_secs(5);

pub struct Election {
    api: Api<Lease>,
    name: String,
    me: String,
    observed: Option<ObservedLease>,
    pub note: LeaseNote,
}

/// The text of [`ANNOTATION`]: first that of the previous holder; the next renewal writes it to the lease.
pub type LeaseNote = Arc<Mutex<Option<String>>>;

/// A lease at its last change, and when that was observed.
#[derive(Clone, Debug, PartialEq)]
struct ObservedLease {
    holder: String,
    renewed: Option<MicroTime>,
    duration: Duration,
    at: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LeaseHolder {
    /// This operator may acquire it.
    Nobody,
    ThisOperator,
    AnotherOperator,
}

impl ObservedLease {
    /// The observed state of a lease. If it is the same as `before`, it keeps the earlier time.
    fn new(spec: Option<&LeaseSpec>, before: Option<&Self>, now: Instant) -> Self {
        let spec = spec.cloned().unwrap_or_default();
        let holder = spec.holder_identity.unwrap_or_default();
        let renewed = spec.renew_time;
        let seconds = spec.lease_duration_seconds.and_then(|s| u64::try_from(s).ok());
        let duration = seconds.map_or(DURATION, Duration::from_secs);
        let at = before.filter(|b| b.holder == holder && b.renewed == renewed).map_or(now, |before| before.at);
        Self { holder, renewed, duration, at }
    }

    fn holder(&self, me: &str, now: Instant) -> LeaseHolder {
        if self.holder == me {
            LeaseHolder::ThisOperator
        } else if self.holder.is_empty() || now.duration_since(self.at) > self.duration {
            LeaseHolder::Nobody
        } else {
            LeaseHolder::AnotherOperator
        }
    }
}

/// Waits until the holder of a lease renews it, and returns the holder's name.
///
/// # Errors
/// There is no such lease, or nobody renews it.
pub async fn renewed(client: Client, namespace: &str, name: &str) -> Result<String, String> {
    let api: Api<Lease> = Api::namespaced(client, namespace);
    let started = Instant::now();
    let mut first = None;
    while started.elapsed() < DURATION {
        let lease = api.get(name).await.map_err(|error| format!("cannot read lease {namespace}/{name}: {error}"))?;
        let now = ObservedLease::new(lease.spec.as_ref(), first.as_ref(), Instant::now());
        let first = first.get_or_insert_with(|| now.clone());
        if !now.holder.is_empty() && now.renewed != first.renewed {
            return Ok(now.holder);
        }
        sleep(INTERVAL).await;
    }
    Err(format!("no operator renews lease {namespace}/{name}; read the log of the operator's pods"))
}

impl Election {
    /// Creates a candidate named `me`, which must be unique to this process.
    pub fn new(client: Client, namespace: &str, name: &str, me: String) -> Self {
        Self {
            api: Api::namespaced(client, namespace),
            name: name.to_owned(),
            me,
            observed: None,
            note: LeaseNote::default(),
        }
    }

    fn observed_holder(&self) -> &str {
        self.observed.as_ref().map_or("", |observed| &observed.holder)
    }

    pub async fn acquire(&mut self) {
        let mut logged = String::new();
        loop {
            let message = match self.acquire_or_renew().await {
                Ok(LeaseHolder::ThisOperator) => return,
                Ok(_) => format!("waiting: lease {} is held by {:?}", self.name, self.observed_holder()),
                Err(error) => format!("waiting: cannot acquire lease {}: {error}", self.name),
            };
            if message != logged {
                tracing::info!("{message}");
                logged = message;
            }
            sleep(INTERVAL).await;
        }
    }

    /// Renews the lease until it is lost, and returns why. The caller must then stop immediately.
    pub async fn keep(&mut self) -> String {
        let mut renewed = Instant::now();
        loop {
            sleep(INTERVAL).await;
            let left = RENEW_WITHIN.saturating_sub(renewed.elapsed());
            let started = Instant::now();
            match timeout(left, self.acquire_or_renew()).await {
                Ok(Ok(LeaseHolder::ThisOperator)) => renewed = started,
                Ok(Ok(_)) => return format!("lease {} was lost to {:?}", self.name, self.observed_holder()),
                Ok(Err(error)) => tracing::warn!("cannot renew lease {}: {error}", self.name),
                Err(_) => {}
            }
            if renewed.elapsed() >= RENEW_WITHIN {
                return format!("lease {} was not renewed for {} s", self.name, RENEW_WITHIN.as_secs());
            }
        }
    }

    /// Releases the lease, so that the next operator need not wait until it expires.
    pub async fn release(&mut self) {
        let release = async {
            let mut lease = self.api.get(&self.name).await?;
            if let Some(spec) = lease.spec.as_mut().filter(|spec| spec.holder_identity.as_deref() == Some(&*self.me)) {
                spec.holder_identity = Some(String::new());
                spec.lease_duration_seconds = Some(1);
                self.api.replace(&self.name, &PostParams::default(), &lease).await?;
            }
            kube::Result::<()>::Ok(())
        };
        if let Ok(Err(error)) = timeout(REQUEST_DEADLINE, release).await {
            tracing::warn!("cannot release lease {}: {error}", self.name);
        }
    }

    /// Reads the lease, and acquires or renews it if it is free or held by this operator.
    async fn acquire_or_renew(&mut self) -> Result<LeaseHolder, String> {
        let Ok(found) = timeout(REQUEST_DEADLINE, self.api.get_opt(&self.name)).await else {
            return Err("the API server does not answer".to_owned());
        };
        let found = found.map_err(|error| error.to_string())?;
        let spec = found.as_ref().and_then(|lease| lease.spec.as_ref());
        let observed = ObservedLease::new(spec, self.observed.as_ref(), Instant::now());
        let holder = observed.holder(&self.me, Instant::now());
        self.observed = Some(observed);
        if holder != LeaseHolder::ThisOperator {
            let annotations = found.as_ref().and_then(|lease| lease.metadata.annotations.as_ref());
            *self.note.lock() = annotations.and_then(|all| all.get(ANNOTATION)).cloned();
        }
        if holder == LeaseHolder::AnotherOperator {
            return Ok(holder);
        }
        let lease = self.next_lease(found, holder);
        let write = async {
            let params = PostParams::default();
            if lease.metadata.resource_version.is_some() {
                self.api.replace(&self.name, &params, &lease).await
            } else {
                self.api.create(&params, &lease).await
            }
        };
        match timeout(REQUEST_DEADLINE, write).await {
            Ok(Ok(lease)) => {
                self.observed = Some(ObservedLease::new(lease.spec.as_ref(), self.observed.as_ref(), Instant::now()));
                Ok(LeaseHolder::ThisOperator)
            }
            // Another operator acquired it first; the next check shows which.
            Ok(Err(kube::Error::Api(status))) if status.code == 409 && holder == LeaseHolder::Nobody => {
                Ok(LeaseHolder::AnotherOperator)
            }
            Ok(Err(error)) => Err(error.to_string()),
            Err(_) => Err("the API server does not answer".to_owned()),
        }
    }

    fn next_lease(&self, found: Option<Lease>, holder: LeaseHolder) -> Lease {
        let metadata = ObjectMeta { name: Some(self.name.clone()), ..ObjectMeta::default() };
        let mut lease = found.unwrap_or(Lease { metadata, spec: None });
        let now = MicroTime(Timestamp::now());
        if let Some(note) = self.note.lock().clone() {
            lease.metadata.annotations.get_or_insert_default().insert(ANNOTATION.to_owned(), note);
        }
        let spec = lease.spec.get_or_insert_default();
        spec.lease_duration_seconds = i32::try_from(DURATION.as_secs()).ok();
        spec.renew_time = Some(now.clone());
        if holder == LeaseHolder::Nobody {
            spec.holder_identity = Some(self.me.clone());
            spec.acquire_time = Some(now);
            spec.lease_transitions = Some(spec.lease_transitions.unwrap_or(0).saturating_add(1));
        }
        lease
    }
}

#[cfg(test)]
mod tests;

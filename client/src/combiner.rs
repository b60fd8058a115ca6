//! Decides which checks for one node share a request, and when that is due. It sends nothing, and knows no JSON.
//!
//! A combiner belongs to a [`Pool`](crate::pool::Pool), and so to one runtime: a runtime that pauses or ends delays
//! only its own checks.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::ops::Range;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use http::HeaderValue;
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, timeout};

use crate::clock::response_by;
use crate::reply::Reply;
use crate::request_body::RequestBody;

/// A group is sent when it has this many checks, or no room for the bytes of the next one.
const CHECKS_MAX: usize = 256;
const BYTES_MAX: usize = 256 << 10;
/// How long a group waits for a request in flight, so that a stalled request delays no other.
const COLLECT_MAX: Duration = Duration::from_millis(5);
/// No checks are collected behind an older request: its node keeps it waiting, and may answer others immediately.
const FLIGHT_AGE_MAX: Duration = Duration::from_millis(100);
/// How long a node that does not know combined requests gets none. It may be upgraded meanwhile.
const SUSPEND_FOR: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(crate) struct Combiner(Mutex<State>);

#[derive(Default)]
struct State {
    /// The number and start of each [`Flight`] that is younger than [`FLIGHT_AGE_MAX`], including that of `open`. The
    /// oldest is first.
    flights: VecDeque<(u64, Instant)>,
    flights_started: u64,
    /// The group that further checks join.
    open: Option<Arc<Group>>,
    suspended_until: Option<Instant>,
}

/// Checks that will share a request.
struct Group {
    /// A check is never sent with the token of another.
    authorization: Option<HeaderValue>,
    /// Not empty until the group is sent.
    members: Mutex<Members>,
    due: Notify,
}

#[derive(Default)]
struct Members {
    list: Vec<Member>,
    /// The sum of the lengths of the bodies in `list`.
    bytes: usize,
}

/// A collected check, and the way to its caller.
pub(crate) struct Member {
    pub body: RequestBody,
    /// When its attempt ends.
    pub end: Instant,
    pub reply: oneshot::Sender<Reply>,
}

/// What the caller of a check does next.
pub(crate) enum Entry {
    /// It sends the check in a request of its own. With a flight, other checks are collected until that is dropped.
    Single(Option<Flight>),
    /// It waits for a reply. The first caller of a group also starts a task that sends the [`Collection`].
    Collected(Ticket, Option<Collection>),
}

/// A request behind which checks are collected. Dropping it makes them due.
pub(crate) struct Flight {
    combiner: Arc<Combiner>,
    number: u64,
}

/// A group, for the task that sends it.
pub(crate) struct Collection {
    group: Arc<Group>,
    flight: Flight,
}

/// The place of one check in a group. A check whose ticket is dropped before the group is sent is left out.
pub(crate) struct Ticket {
    group: Arc<Group>,
    reply: oneshot::Receiver<Reply>,
}

/// Why a ticket got no reply in time.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Expired {
    /// The check will never be sent.
    Unsent,
    Sent,
}

impl Combiner {
    /// Takes a check with this body and token, whose `attempt` begins now.
    pub fn enter(
        self: Arc<Self>,
        body: RequestBody,
        authorization: Option<&HeaderValue>,
        attempt: Range<Instant>,
    ) -> Entry {
        let Range { start: now, end } = attempt;
        let mut state = self.0.lock();
        if body.bytes.len() > BYTES_MAX || state.suspended_until.is_some_and(|until| now < until) {
            return Entry::Single(None);
        }
        while state.flights.pop_front_if(|(_, start)| now >= *start + FLIGHT_AGE_MAX).is_some() {}
        if state.flights.is_empty() {
            let number = state.start_flight(now);
            drop(state);
            return Entry::Single(Some(Flight { combiner: self, number }));
        }
        let open = state.open.as_ref().filter(|group| group.authorization.as_ref() == authorization);
        if let Some((ticket, is_full)) = open.and_then(|group| group.join(&body, end)) {
            if is_full {
                state.close();
            }
            return Entry::Collected(ticket, None);
        }
        state.close();
        let (sender, reply) = oneshot::channel();
        let members = Members { bytes: body.bytes.len(), list: vec![Member { body, end, reply: sender }] };
        let group = Group { authorization: authorization.cloned(), members: Mutex::new(members), due: Notify::new() };
        let group = Arc::new(group);
        state.open = Some(Arc::clone(&group));
        let number = state.start_flight(now);
        drop(state);
        let flight = Flight { combiner: self, number };
        Entry::Collected(Ticket { group: Arc::clone(&group), reply }, Some(Collection { group, flight }))
    }
}

impl State {
    fn start_flight(&mut self, now: Instant) -> u64 {
        self.flights_started += 1;
        self.flights.push_back((self.flights_started, now));
        self.flights_started
    }

    /// Makes the open group due, and lets no further check join it.
    fn close(&mut self) {
        if let Some(group) = self.open.take() {
            group.due.notify_one();
        }
    }
}

impl Group {
    /// Adds a check if there is room for it, and says whether the group is full then.
    fn join(self: &Arc<Self>, body: &RequestBody, end: Instant) -> Option<(Ticket, bool)> {
        let mut members = self.members.lock();
        if members.bytes + body.bytes.len() > BYTES_MAX {
            return None;
        }
        let (sender, reply) = oneshot::channel();
        members.bytes += body.bytes.len();
        members.list.push(Member { body: body.clone(), end, reply: sender });
        Some((Ticket { group: Arc::clone(self), reply }, members.list.len() >= CHECKS_MAX))
    }
}

impl Flight {
    /// Lets all checks for this node go singly for [`SUSPEND_FOR`].
    pub fn suspend_combining(&self) {
        self.combiner.0.lock().suspended_until = Some(Instant::now() + SUSPEND_FOR);
    }
}

impl Drop for Flight {
    fn drop(&mut self) {
        let mut state = self.combiner.0.lock();
        state.flights.retain(|(number, _)| *number != self.number);
        // The group stays open until its task runs, so requests that end together are followed by one request.
        if let Some(group) = &state.open {
            group.due.notify_one();
        }
    }
}

impl Collection {
    /// Waits until the group is due. No check joins it afterwards.
    pub async fn due(&self) {
        let _ = timeout(COLLECT_MAX, self.group.due.notified()).await;
        self.flight.combiner.0.lock().open.take_if(|open| Arc::ptr_eq(open, &self.group));
    }

    /// Waits until no caller waits for this group any more.
    pub async fn abandoned(&self) {
        poll_fn(|context| poll_abandoned(&mut self.group.members.lock().list, context)).await;
    }

    /// The checks whose callers still wait. From now on they count as sent.
    pub fn take(self) -> (Vec<Member>, Flight) {
        let mut members = std::mem::take(&mut self.group.members.lock().list);
        members.retain(|member| !member.reply.is_closed());
        (members, self.flight)
    }
}

/// Ready when none of the callers of `members` waits any more.
pub(crate) fn poll_abandoned(members: &mut [Member], context: &mut Context<'_>) -> Poll<()> {
    // Unlike `poll_closed`, `is_closed` does not use up the task's budget, which is smaller than a group.
    let is_gone = |member: &mut Member| member.reply.is_closed() || member.reply.poll_closed(context).is_ready();
    if members.iter_mut().all(is_gone) { Poll::Ready(()) } else { Poll::Pending }
}

impl Ticket {
    /// Waits for the reply until `end`.
    pub async fn reply(mut self, end: Instant) -> Result<Reply, Expired> {
        if let Some(Ok(reply)) = response_by(end, &mut self.reply).await {
            return Ok(reply);
        }
        // Closed first, so that `Collection::take` leaves this check out unless it has already emptied the list.
        self.reply.close();
        Err(if self.group.members.lock().list.is_empty() { Expired::Sent } else { Expired::Unsent })
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::sync::LazyLock;
    use std::task::Waker;

    use bytes::Bytes;

    use super::*;

    /// The time stands still, however slow the machine is.
    static NOW: LazyLock<Instant> = LazyLock::new(Instant::now);

    fn enter(combiner: &Arc<Combiner>, body: &str) -> Entry {
        let body = RequestBody { bytes: body.to_owned().into(), ..RequestBody::default() };
        Arc::clone(combiner).enter(body, None, *NOW..*NOW)
    }

    /// A combiner with a request in flight.
    fn busy() -> (Arc<Combiner>, Flight) {
        let combiner = Arc::default();
        let Entry::Single(Some(flight)) = enter(&combiner, "lone") else { panic!("a lone check was collected") };
        (combiner, flight)
    }

    fn first(entry: Entry) -> (Ticket, Collection) {
        let Entry::Collected(ticket, Some(collection)) = entry else { panic!("it began no group") };
        (ticket, collection)
    }

    fn further(entry: Entry) -> Ticket {
        let Entry::Collected(ticket, None) = entry else { panic!("it joined no group") };
        ticket
    }

    fn is_ready(future: impl Future) -> bool {
        pin!(future).poll(&mut Context::from_waker(Waker::noop())).is_ready()
    }

    /// Whether the group is due before its time is over.
    fn is_due(collection: &Collection) -> bool {
        is_ready(collection.group.due.notified())
    }

    fn bodies(collection: Collection) -> Vec<Bytes> {
        collection.take().0.into_iter().map(|member| member.body.bytes).collect()
    }

    #[test]
    fn checks_are_collected_until_the_request_in_flight_ends() {
        let (combiner, flight) = busy();
        let (_a, collection) = first(enter(&combiner, "a"));
        let _b = further(enter(&combiner, "b"));
        assert!(!is_due(&collection));
        drop(flight);
        assert!(is_due(&collection));
        assert_eq!(bodies(collection), ["a", "b"]);
        assert!(matches!(enter(&combiner, "c"), Entry::Single(Some(_))), "nothing is in flight again");
    }

    #[test]
    fn no_check_is_collected_behind_a_request_that_is_kept_waiting() {
        let (combiner, old) = busy();
        let later = *NOW + FLIGHT_AGE_MAX;
        let enter = || Arc::clone(&combiner).enter(RequestBody::default(), None, later..later);
        let young = enter();
        assert!(matches!(young, Entry::Single(Some(_))));
        drop(old);
        first(enter());
    }

    #[test]
    fn group_is_due_when_it_is_full_of_checks_or_bytes() {
        let (combiner, _flight) = busy();
        let (_ticket, collection) = first(enter(&combiner, "a"));
        let _tickets: Vec<_> = (2..CHECKS_MAX).map(|_| further(enter(&combiner, "a"))).collect();
        assert!(!is_due(&collection));
        let _last = further(enter(&combiner, "a"));
        assert!(is_due(&collection));

        let (_ticket, large) = first(enter(&combiner, &"a".repeat(BYTES_MAX)));
        let (_ticket, next) = first(enter(&combiner, "a"));
        assert!(is_due(&large) && !is_due(&next));
        assert!(matches!(enter(&combiner, &"a".repeat(BYTES_MAX + 1)), Entry::Single(None)));
    }

    #[test]
    fn check_with_another_token_begins_another_group() {
        let (combiner, _flight) = busy();
        let enter = |token| {
            Arc::clone(&combiner).enter(RequestBody::default(), Some(&HeaderValue::from_static(token)), *NOW..*NOW)
        };
        let (_ticket, old) = first(enter("old"));
        let _same = further(enter("old"));
        let (_ticket, new) = first(enter("new"));
        assert!(is_due(&old));
        assert_eq!((bodies(old).len(), bodies(new).len()), (2, 1));
    }

    #[tokio::test]
    async fn check_that_is_dropped_or_expires_before_it_is_sent_is_left_out() {
        let (combiner, _flight) = busy();
        let (dropped, collection) = first(enter(&combiner, "dropped"));
        let [expired, sent] = ["expired", "sent"].map(|body| further(enter(&combiner, body)));
        drop(dropped);
        assert_eq!(expired.reply(Instant::now()).await.err(), Some(Expired::Unsent));
        assert!(!is_ready(collection.abandoned()));
        collection.due().await;
        let (members, _flight) = collection.take();
        assert_eq!(members.iter().map(|member| &member.body.bytes).collect::<Vec<_>>(), ["sent"]);
        assert_eq!(sent.reply(Instant::now()).await.err(), Some(Expired::Sent));

        let (ticket, collection) = first(enter(&combiner, "dropped"));
        drop(ticket);
        assert!(is_ready(collection.abandoned()));
    }

    #[test]
    fn combining_resumes_after_its_suspension() {
        let (combiner, flight) = busy();
        flight.suspend_combining();
        assert!(matches!(enter(&combiner, "a"), Entry::Single(None)));
        combiner.0.lock().suspended_until = Some(*NOW);
        first(enter(&combiner, "a"));
    }
}

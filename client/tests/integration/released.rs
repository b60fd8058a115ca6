//! What programs of release 0.4.0 rely on without naming it. A change that breaks them does not compile here.

use std::panic::{RefUnwindSafe, UnwindSafe};

use quorate_client::{
    Account, Accounts, Adjusted, Adjustment, Call, Change, Check, Client, ClientBuilder, Credentials, Deadline,
    Decision, Download, Error, Event, EventBatch, Events, LimitState, Lock, LockNotice, LockRequest, OnUnavailable,
    Period, Periods, RateLimit, RateLimitLayer, Report, Reservation, ReservationRequest, Settlement, SettlementByUnit,
};

fn is_shared<T: Send + Sync + Unpin + 'static>() {}
fn is_plain<T: Send + Sync + Unpin + UnwindSafe + RefUnwindSafe + Clone + 'static>() {}
fn is_shared_future(_: impl Future + Send + Sync) {}

#[test]
fn types_and_futures_keep_their_auto_traits() {
    is_shared::<(Client, ClientBuilder, Credentials, Download, Accounts, Periods, Events)>();
    is_shared::<(Lock, LockRequest, Reservation, ReservationRequest, RateLimitLayer<()>, RateLimit<(), ()>)>();
    is_plain::<(Call, Check, Report, Decision, LimitState, Error, OnUnavailable, Deadline, LockNotice)>();
    is_plain::<(Account, Adjusted, Adjustment, Change, Period, Event, EventBatch, Settlement, SettlementByUnit)>();

    // The futures are never polled, so nothing is sent.
    let (client, call) = (Client::new("127.0.0.1:1").unwrap(), Call::new(http::Method::GET, "/"));
    is_shared_future(client.check("alice"));
    is_shared_future(client.report(Report::client("alice")));
    is_shared_future(client.send(&call));
    is_shared_future(client.download(&call));
    is_shared_future(client.events("default").next());
    is_shared_future(client.accounts("plan").get([("team", "a")]));
    let _ = |reservation: Reservation| is_shared_future(reservation.settle());
    let _ = |lock: Lock| is_shared_future(lock.release());
}

#[test]
fn exhaustive_patterns_still_name_everything() {
    let _ = |(OnUnavailable::Allow | OnUnavailable::Deny | OnUnavailable::Error): OnUnavailable| ();
    #[allow(clippy::unneeded_field_pattern, reason = "a new field must not compile")]
    let _ = |error: Error| {
        matches!(
            error,
            Error::Invalid(_)
                | Error::Unavailable { reason: _, may_have_happened: _ }
                | Error::Refused { status: _, reason: _ }
                | Error::Denied(_)
                | Error::Held { name: _, owner: _, remaining: _ }
                | Error::Ended(_)
                | Error::MissedEvents { oldest: _ }
        )
    };
}

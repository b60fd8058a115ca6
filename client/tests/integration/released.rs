//! What released programs rely on, and `cargo-semver-checks` cannot see. A change that breaks them does not compile here.

use quorate_client::{Call, Client, Lock, Report, Reservation};

fn is_shared_future(_: impl Future + Send + Sync) {}

#[test]
fn futures_keep_their_auto_traits() {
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

//! The generic cell rate algorithm (GCRA), with the numbers of the request. It stores only when the bucket is full again.

use crate::base::time::ClusterTime;
use crate::log::keys::Throttled;

/// Returns the reply, and when the bucket is full again afterwards. That is `now` at the earliest.
pub(super) fn throttle(
    full_at: ClusterTime,
    now: ClusterTime,
    (limit, interval_ns): (u64, u64),
    quantity: i64,
) -> (Throttled, ClusterTime) {
    let interval = i128::from(interval_ns.max(1));
    let capacity = interval.saturating_mul(limit.into());
    let cost = interval.saturating_mul(quantity.into());
    let used = i128::from(full_at.0.saturating_sub(now.0));
    let wanted = used.saturating_add(cost).max(0);
    // Use that lasts beyond the end of cluster time cannot be stored, so it is not admitted.
    let room = capacity.min((u64::MAX - now.0).into());
    let is_limited = wanted > room;
    let used = if is_limited { used } else { wanted };
    let saturated = |value: i128| u64::try_from(value.max(0)).unwrap_or(u64::MAX);
    let reply = Throttled {
        is_limited,
        remaining: saturated((capacity - used) / interval),
        retry_ns: (is_limited && cost <= room).then(|| saturated(wanted - room)),
        reset_ns: saturated(used),
    };
    (reply, now.after(reply.reset_ns))
}

//! Denials that only open reservations cause. A settlement may end them long before their limit refills.

use std::time::Duration;

use quorate_limits::EncodedCommands;
use quorate_node_platform::Platform;

use crate::admission::{LimitReport, Limiter, Verdict};

/// When to ask again for what running requests have reserved. Nobody knows when they end, or how much they give back.
const RESERVED_WAIT: Duration = Duration::from_secs(5);
/// How long a denial may be delayed for a more exact time to retry.
const CATCH_UP_TIMEOUT: Duration = Duration::from_millis(500);

impl<P: Platform> Limiter<P> {
    /// Shortens `retry` of each limit that denies only because of open reservations, if these `may_return` something of it.
    /// Returns for each of the verdict's limits whether it is such a one, as far as this node knows.
    pub fn shorten_reserved_waits(
        &self,
        verdict: &mut Verdict,
        may_return: impl Fn(&LimitReport<'_>) -> bool,
    ) -> Vec<bool> {
        let reserved = self.only_reserved(verdict, false, may_return);
        verdict.shorten_waits(&reserved, RESERVED_WAIT);
        reserved
    }

    /// The same for a denied attempt.
    pub(super) async fn expect_settlements(&self, verdict: &mut Verdict, is_partial: bool) {
        let is_long = |limit: &LimitReport<'_>| !limit.is_slots() && limit.retry.is_none_or(|it| it > RESERVED_WAIT);
        if !self.only_reserved(verdict, is_partial, is_long).contains(&true) {
            return;
        }
        // The request also seems to fit if this node has yet to apply the charges that deny it.
        let caught_up = async {
            if let Ok((_, index)) = self.courier.read(&EncodedCommands::default(), P::now() + CATCH_UP_TIMEOUT).await {
                self.consensus.applied(index).await;
            }
        };
        P::timeout(CATCH_UP_TIMEOUT, caught_up).await;
        let reserved = self.only_reserved(verdict, is_partial, is_long);
        verdict.shorten_waits(&reserved, RESERVED_WAIT);
    }

    /// For each limit: whether it `is_wanted`, denies the request, and would admit it without its open reservations.
    pub(super) fn only_reserved(
        &self,
        verdict: &Verdict,
        is_partial: bool,
        is_wanted: impl Fn(&LimitReport<'_>) -> bool,
    ) -> Vec<bool> {
        let read_fit = || {
            let mut charges = verdict.matched().charges.clone();
            if is_partial {
                charges.iter_mut().for_each(|charge| charge.hits = charge.hits.min(1));
            }
            let now = self.consensus.clock().now();
            self.consensus.state().read_complete(|it| it.fit_without_reservations(now, &charges)).unwrap_or_default()
        };
        let mut fit = None;
        let quotas = verdict.limits().enumerate().map(|(at, limit)| verdict.quota(at, limit));
        let wanted = quotas.map(|limit| limit.filter(|it| it.exceeded && it.blocked.is_none() && is_wanted(it)));
        let reserved = wanted.enumerate().map(|(at, limit)| match limit {
            Some(slots) if slots.is_slots() => slots.retry.is_some(),
            Some(_) => fit.get_or_insert_with(read_fit).get(at) == Some(&true),
            None => false,
        });
        reserved.collect()
    }
}

//! Visits the periods of a policy a page at a time, so that it holds no lock for long and no copy of the state.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

use quorate_limits::{AccountPage, AccountPeriod, AccountPosition, Completeness, PolicyName};
use quorate_node_platform::Tokio;
use quorate_node_replica::admission::TimeSlice;

use super::query::{Cursor, Filter, Stage};
use super::{Refusal, completeness, visible};
use crate::access::Sender;
use crate::http::HttpState;

/// How many steps one page of a named client takes at most. Each visits up to 256 accounts.
const LOOKUP_STEPS_MAX: usize = 16;

pub(super) struct Scan {
    http_state: Arc<HttpState>,
    sender: Sender,
    policy: PolicyName,
    filter: Filter,
    lookup: Option<Lookup>,
    /// The first position that was not visited; `None` after the last.
    pub next: Option<Cursor>,
    /// What any page so far has said against the list. `None` for open periods, and below feature level 5.
    pub completeness: Option<Completeness>,
}

/// The accounts of the one client that a filter names. They are found without a visit of any other.
struct Lookup {
    page: AccountPage,
    /// In the order of their positions.
    periods: Vec<(AccountPosition, AccountPeriod)>,
    /// Whether retired accounts with further keys may be wanted too.
    has_others: bool,
}

impl Scan {
    /// `page` has the accounts of the filter's client, if it names one.
    pub fn new(http_state: Arc<HttpState>, sender: Sender, page: AccountPage, filter: Filter, after: Cursor) -> Self {
        let policy = page.policy().name.clone();
        let is_named = page.policy().count_by.iter().all(|key| filter.client.iter().any(|(given, _)| given == key));
        let completeness = page.completeness(filter.span, filter.name.as_deref());
        let lookup = is_named.then(|| Lookup::new(page, &filter));
        Self { http_state, sender, policy, filter, lookup, next: Some(after), completeness }
    }

    pub fn of_client(&self) -> Option<&AccountPage> {
        self.lookup.as_ref().map(|lookup| &lookup.page)
    }

    /// If the filter names a client, leaves out the retired accounts that have further keys.
    pub fn skip_others(&mut self) {
        if let Some(lookup) = &mut self.lookup {
            lookup.has_others = false;
        }
    }

    /// Passes the next periods to `take`, until that breaks or none is left. The period at which it breaks comes again.
    ///
    /// For a named client it ends after a bounded number of steps, so that its own periods never wait for a large policy.
    pub async fn run(&mut self, mut take: impl FnMut(AccountPeriod) -> ControlFlow<()>) -> Result<(), Refusal> {
        let steps_max = if self.lookup.is_some() { LOOKUP_STEPS_MAX } else { usize::MAX };
        for _ in 0..steps_max {
            let Some(from) = self.next else { break };
            let flow = match &self.lookup {
                Some(lookup) if from.stage == Stage::Own => {
                    let stop = lookup.visit(&self.filter, from, &mut take);
                    self.next = stop.or_else(|| lookup.others());
                    stop.map_or(ControlFlow::Continue(()), |_| ControlFlow::Break(()))
                }
                _ => self.visit_page(from, &mut take).await?,
            };
            if flow.is_break() {
                break;
            }
        }
        Ok(())
    }

    /// Visits the next few accounts of the policy.
    async fn visit_page(
        &mut self,
        from: Cursor,
        take: &mut impl FnMut(AccountPeriod) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>, Refusal> {
        // However many clients read, together they take only one turn among the requests of a thread.
        let _turn = self.http_state.scanning.lock().await;
        let page = self.http_state.node.limiter().accounts(&self.policy, from.at).await?;
        let filter = &self.filter;
        let page = visible(page, &self.policy, &self.sender)?.judged_for(&filter.client);
        if let Some(verdict) = &mut self.completeness {
            completeness::add(verdict, page.completeness(filter.span, filter.name.as_deref()).unwrap_or_default());
        }
        let own_accounts: BTreeSet<_> =
            self.lookup.iter().flat_map(|lookup| &lookup.periods).map(|(at, _)| at.account).collect();
        let mut slice = TimeSlice::<Tokio>::begin();
        for (at, period) in page.periods(filter.span) {
            if at >= from.at
                && filter.has_client(&period.client)
                && !own_accounts.contains(&at.account)
                && let Some(period) = filter.select(&page.policy().domain, period)
                && take(period).is_break()
            {
                self.next = Some(Cursor { at, ..from });
                return Ok(ControlFlow::Break(()));
            }
            slice.yield_if_over().await;
        }
        self.next = page.next.map(|at| Cursor { at, ..from });
        tokio::task::yield_now().await;
        Ok(ControlFlow::Continue(()))
    }
}

impl Lookup {
    fn new(page: AccountPage, filter: &Filter) -> Self {
        // The lookup has compared the values, and knows that an address stands for its network.
        let has_keys = |period: &AccountPeriod| {
            filter.client.iter().all(|(key, _)| period.client.iter().any(|(own, _)| own == key))
        };
        let mut periods: Vec<_> = page.periods(filter.span).filter(|(_, period)| has_keys(period)).collect();
        periods.sort_by_key(|(at, _)| *at);
        Self { has_others: !page.is_whole(&filter.client), page, periods }
    }

    /// Passes the client's own periods to `take`. Returns the position at which that breaks.
    fn visit(
        &self,
        filter: &Filter,
        from: Cursor,
        take: &mut impl FnMut(AccountPeriod) -> ControlFlow<()>,
    ) -> Option<Cursor> {
        self.periods.iter().filter(|(at, _)| *at >= from.at).find_map(|(at, period)| {
            let period = filter.select(&self.page.policy().domain, period.clone())?;
            take(period).is_break().then_some(Cursor { at: *at, ..from })
        })
    }

    /// Where the search for retired accounts with further keys begins, if one is needed.
    fn others(&self) -> Option<Cursor> {
        self.has_others.then(|| Cursor { stage: Stage::Others, ..Cursor::default() })
    }
}

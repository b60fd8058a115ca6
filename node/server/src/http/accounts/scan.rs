//! Visits the periods of a policy a page at a time, so that it holds no lock for long and no copy of the state.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

use quorate_limits::{AccountPage, AccountPeriod, Completeness, PolicyName};
use quorate_node_platform::Tokio;
use quorate_node_replica::admission::TimeSlice;

use super::query::{Cursor, Filter};
use super::{Refusal, completeness, visible};
use crate::access::Sender;
use crate::http::Doors;

pub(super) struct Scan {
    doors: Arc<Doors>,
    sender: Sender,
    policy: PolicyName,
    filter: Filter,
    /// The accounts of the one client that the filter names. They come first, because libraries read only one page for a client.
    of_client: Option<AccountPage>,
    /// Whether no others are read. Otherwise retired accounts with further keys may be wanted too.
    is_lookup: bool,
    /// The first position that was not visited; `None` after the last.
    pub next: Option<Cursor>,
    /// What any page so far has said against the list. `None` for open periods, and below feature level 5.
    pub completeness: Option<Completeness>,
}

impl Scan {
    /// `page` has the accounts of the filter's client, if it names one.
    pub fn new(doors: Arc<Doors>, sender: Sender, page: AccountPage, filter: Filter, from: Cursor) -> Self {
        let policy = page.policy().name.clone();
        let is_named = page.policy().count_by.iter().all(|key| filter.client.iter().any(|(given, _)| given == key));
        let is_lookup = is_named && page.is_whole(&filter.client);
        let completeness = page.completeness(filter.span, filter.name.as_deref());
        let of_client = is_named.then_some(page);
        Self { doors, sender, policy, filter, of_client, is_lookup, next: Some(from), completeness }
    }

    pub fn of_client(&self) -> Option<&AccountPage> {
        self.of_client.as_ref()
    }

    /// Passes the next periods to `take`, until that breaks or none is left. The period at which it breaks comes again.
    pub async fn run(&mut self, mut take: impl FnMut(AccountPeriod) -> ControlFlow<()>) -> Result<(), Refusal> {
        let own_accounts = self.run_client(&mut take);
        let (filter, has_client) = (&self.filter, self.of_client.is_some());
        while let Some(Cursor { at: from, .. }) = self.next.filter(|next| next.is_past_client || !has_client) {
            // However many clients read, together they take only one turn among the requests of a thread.
            let _turn = self.doors.scanning.lock().await;
            let page =
                visible(self.doors.node.limiter().accounts(&self.policy, from).await?, &self.policy, &self.sender)?;
            if let Some(verdict) = &mut self.completeness {
                completeness::add(verdict, page.completeness(filter.span, filter.name.as_deref()).unwrap_or_default());
            }
            let mut slice = TimeSlice::<Tokio>::begin();
            for (at, period) in page.periods(filter.span) {
                if at >= from
                    && filter.has_client(&period.client)
                    && !own_accounts.contains(&at.account)
                    && let Some(period) = filter.select(&page.policy().domain, period)
                    && take(period).is_break()
                {
                    self.next = Some(Cursor { at, is_past_client: has_client });
                    return Ok(());
                }
                slice.yield_if_over().await;
            }
            self.next = page.next.map(|at| Cursor { at, is_past_client: has_client });
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    /// The same for the named client, if there is one. Returns its accounts.
    fn run_client(&mut self, take: &mut impl FnMut(AccountPeriod) -> ControlFlow<()>) -> BTreeSet<[u8; 16]> {
        let Some(page) = &self.of_client else { return BTreeSet::new() };
        // The lookup has compared the values, and knows that an address stands for its network.
        let has_keys = |period: &AccountPeriod| {
            self.filter.client.iter().all(|(key, _)| period.client.iter().any(|(own, _)| own == key))
        };
        let mut periods: Vec<_> = page.periods(self.filter.span).filter(|(_, period)| has_keys(period)).collect();
        periods.sort_by_key(|(at, _)| *at);
        let accounts = periods.iter().map(|(at, _)| at.account).collect();
        if let Some(from) = self.next.filter(|next| !next.is_past_client) {
            let stop = periods.into_iter().filter(|(at, _)| *at >= from.at).find_map(|(at, period)| {
                take(self.filter.select(&page.policy().domain, period)?).is_break().then_some(Cursor { at, ..from })
            });
            self.next = stop.or((!self.is_lookup).then(|| Cursor { is_past_client: true, ..Cursor::default() }));
        }
        accounts
    }
}

//! Visits the periods of a policy a page at a time, so that it holds no lock for long and no copy of the state.

use std::ops::ControlFlow;
use std::sync::Arc;

use quorate_limits::{AccountPage, AccountPeriod, AccountPosition, PolicyName};
use quorate_node_platform::Tokio;
use quorate_node_replica::admission::TimeSlice;

use super::query::Filter;
use super::{Refusal, visible};
use crate::access::Sender;
use crate::http::Doors;

pub(super) struct Scan {
    doors: Arc<Doors>,
    sender: Sender,
    policy: PolicyName,
    filter: Filter,
    /// The accounts of the one client that the filter names. No others are read then.
    of_client: Option<AccountPage>,
    /// The first position that was not visited; `None` after the last.
    pub next: Option<AccountPosition>,
}

impl Scan {
    /// `page` has the accounts of the filter's client, if it names one.
    pub fn new(
        doors: Arc<Doors>,
        sender: Sender,
        page: AccountPage,
        mut filter: Filter,
        from: AccountPosition,
    ) -> Self {
        let policy = page.policy().name.clone();
        let is_named = page.policy().count_by.iter().all(|key| filter.client.iter().any(|(given, _)| given == key));
        if is_named {
            // The lookup has compared them, and knows that an address stands for its network.
            filter.client.clear();
        }
        Self { doors, sender, policy, filter, of_client: is_named.then_some(page), next: Some(from) }
    }

    pub fn of_client(&self) -> Option<&AccountPage> {
        self.of_client.as_ref()
    }

    /// Passes the next periods to `take`, until that breaks or none is left. The period at which it breaks comes again.
    pub async fn run(&mut self, mut take: impl FnMut(AccountPeriod) -> ControlFlow<()>) -> Result<(), Refusal> {
        while let Some(from) = self.next {
            let wanted = |page: &AccountPage, (at, period): (AccountPosition, AccountPeriod)| {
                self.filter.select(&page.policy().domain, period).filter(|_| at >= from).map(|period| (at, period))
            };
            if let Some(page) = &self.of_client {
                let mut periods: Vec<_> = page.periods(self.filter.span).filter_map(|it| wanted(page, it)).collect();
                periods.sort_by_key(|(at, _)| *at);
                self.next = periods.into_iter().find_map(|(at, period)| take(period).is_break().then_some(at));
                return Ok(());
            }
            // However many clients read, together they take only one turn among the requests of a thread.
            let _turn = self.doors.scanning.lock().await;
            let page =
                visible(self.doors.node.limiter().accounts(&self.policy, from).await?, &self.policy, &self.sender)?;
            let mut slice = TimeSlice::<Tokio>::begin();
            for listed in page.periods(self.filter.span) {
                if let Some((at, period)) = wanted(&page, listed)
                    && take(period).is_break()
                {
                    self.next = Some(at);
                    return Ok(());
                }
                slice.yield_if_over().await;
            }
            self.next = page.next;
            tokio::task::yield_now().await;
        }
        Ok(())
    }
}

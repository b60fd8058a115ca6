//! Accounts stay exact while a day ends and nodes fail. `make bench-durations` runs this with 100,000 customers, because
//! only an optimized node replays their log within the deadline of a restart.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::time::Duration;

use futures::future::join_all;
use quorate_harness::accounts::{Event, Period, events, periods};
use quorate_harness::client::Client;
use quorate_harness::cluster::{Cluster, ClusterBuilder, Node, TIMEOUT, checks_durations, eventually, figure, pause};
use quorate_harness::overrides::date;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::dates::{ENDED, FIRST_DAY_ENDS, SECOND_DAY_ENDS, ShiftedCluster};
use super::ledger::{self, Counts, Customer, Gateway, event_key, total};

const GATEWAYS: u64 = 25;

struct Run {
    shifted: ShiftedCluster,
    customers: u64,
    counts: Counts,
    is_over: Cell<bool>,
}

impl Run {
    fn cluster(&self) -> &Cluster {
        &self.shifted.cluster
    }

    /// Serves some of the customers in turn. A reservation is settled after the next one is made, so that nearly always one is
    /// open.
    async fn serve(&self, number: u64) -> Vec<Customer> {
        let mut gateway = Gateway::new(self.cluster(), number.try_into().unwrap(), &self.counts);
        let names = (0..self.customers / GATEWAYS).map(|index| format!("customer-{number}-{index}"));
        let mut customers: Vec<_> = names.map(Customer::new).collect();
        let (mut random, mut open) = (StdRng::seed_from_u64(number), None);
        for turn in 0.. {
            let (round, index) = (turn / customers.len(), turn % customers.len());
            let is_over = self.is_over.get();
            if let Some((owner, reservation)) = open.take_if(|(owner, _)| is_over || *owner == index) {
                Customer::settle(&mut customers[owner], &mut gateway, reservation, random.random_range(0..12)).await;
            }
            if is_over {
                break;
            }
            let (customer, tokens) = (&mut customers[index], random.random_range(1..10));
            match (round + index) % 4 {
                0 => customer.check(&mut gateway, tokens).await,
                1 => customer.report(&mut gateway, tokens).await,
                2 => customer.top_up(&mut gateway, 5 * tokens).await,
                _ => {
                    if let Some(new) = customer.reserve(&mut gateway, tokens).await
                        && let Some((owner, earlier)) = open.replace((index, new))
                    {
                        customers[owner].settle(&mut gateway, earlier, random.random_range(0..12)).await;
                    }
                }
            }
        }
        customers
    }

    /// Follows the events with one cursor, from one node after the other.
    async fn follow_events(&self) -> (Vec<Event>, String) {
        let targets: Vec<_> = self.cluster().nodes().iter().map(Node::admin).collect();
        let (mut all, mut cursor) = (Vec::new(), String::new());
        for first in (0..).take_while(|_| !self.is_over.get()) {
            let page = events(&mut Client::with_targets(targets.clone(), first), &cursor).await;
            all.extend(page.events);
            cursor = page.next;
            pause(Duration::from_millis(100)).await;
        }
        (all, cursor)
    }

    /// Waits for as many answers as there are customers. Only a stall reaches the deadline.
    async fn wait_for_a_round(&self) {
        let answered = &self.counts.answered;
        let goal = answered.get() + self.customers;
        while answered.get() < goal {
            let before = answered.get();
            let has_grown = async || if answered.get() > before { Ok(()) } else { Err(format!("{before} answers")) };
            eventually(TIMEOUT, "requests are answered", has_grown).await;
        }
    }

    async fn wait_for_date(&self, awaited: &str) {
        eventually(4 * TIMEOUT, awaited, async || match date(self.cluster().node(0)).await {
            date if date.as_str() >= awaited => Ok(()),
            date => Err(date),
        })
        .await;
    }

    /// The leader stays down for a round.
    async fn kill_leader(&self) {
        let leader = self.cluster().node(self.cluster().leader().await);
        leader.kill();
        self.cluster().leader().await;
        self.wait_for_a_round().await;
        self.shifted.start_node(leader);
        leader.wait_until_ready().await;
    }

    /// Reads the ended periods from each node. Each reading must contain all that were final in an earlier one, unchanged.
    async fn read_final_periods(&self, known: &mut BTreeSet<Period>) {
        for node in self.cluster().nodes() {
            let ended = periods(&mut node.admin_client(), ENDED).await;
            let now: BTreeSet<_> = ended.into_iter().filter(|period| period.is_final).collect();
            let changed: Vec<_> = known.difference(&now).take(5).collect();
            assert!(changed.is_empty(), "{} has lost or changed the final {changed:?}", node.name());
            *known = now;
        }
    }

    /// Returns one more customer, and the final periods that were seen under load.
    async fn cause_failures(&self) -> (Customer, BTreeSet<Period>) {
        let mut gateway = Gateway::new(self.cluster(), 0, &self.counts);
        let (mut late, mut finals) = (Customer::new("late".to_owned()), BTreeSet::new());
        let reservation = late.reserve(&mut gateway, 5).await.unwrap();
        self.wait_for_a_round().await;
        self.kill_leader().await;
        // The third node replays its whole log.
        for node in &self.cluster().nodes()[..2] {
            self.shifted.restart_from_snapshot(node).await;
            self.wait_for_a_round().await;
        }
        // Time to restart, which takes longer with more customers.
        self.shifted.restart_all_at(-(8 + self.customers / 4000).cast_signed()).await;
        self.wait_for_date("2031-03-10T23:59:59Z").await;
        self.kill_leader().await;
        self.wait_for_date(FIRST_DAY_ENDS).await;
        self.read_final_periods(&mut finals).await;

        let of_late = format!("{ENDED}&key.client_id=late");
        let read_late = async || {
            let ended = periods(&mut self.cluster().node(1).admin_client(), &of_late).await;
            ended.iter().map(|it| (it.used, it.reserved, it.overage, it.is_final)).collect::<Vec<_>>()
        };
        assert_eq!(read_late().await, [(0, 5, 0, false)], "an open reservation keeps its day from being final");
        late.settle(&mut gateway, reservation, 23).await;
        assert_eq!(read_late().await, [(23, 0, 3, true)], "the excess belongs to the day of the reservation");

        self.kill_leader().await;
        self.read_final_periods(&mut finals).await;
        self.wait_for_a_round().await;
        self.is_over.set(true);
        (late, finals)
    }
}

/// Compares two lists in any order, and prints only a few differences.
#[track_caller]
fn assert_same<T: Ord + Debug>(what: &str, found: impl Iterator<Item = T>, expected: &BTreeSet<T>) {
    let mut distinct = BTreeSet::new();
    let doubled: Vec<_> = found.filter_map(|item| distinct.replace(item)).collect();
    assert!(doubled.is_empty(), "{what}: {} occur twice, such as {:?}", doubled.len(), doubled[0]);
    let missing: Vec<_> = expected.difference(&distinct).take(5).collect();
    let unexpected: Vec<_> = distinct.difference(expected).take(5).collect();
    assert!(missing.is_empty() && unexpected.is_empty(), "{what}: missing {missing:?}, unexpected {unexpected:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_fail_while_a_day_ends_periods_and_events_are_exact() {
    let is_large = checks_durations();
    let builder = if is_large { ClusterBuilder::new(3).exclusive() } else { ClusterBuilder::new(3).under_load() };
    let run = Run {
        shifted: ShiftedCluster::start(builder, &ledger::policy()).await,
        customers: if is_large { 100_000 } else { 1000 },
        counts: Counts::default(),
        is_over: Cell::new(false),
    };
    let serving = join_all((0..GATEWAYS).map(|number| run.serve(number)));
    let (served, (mut all_events, cursor), (late, mut finals)) =
        tokio::join!(serving, run.follow_events(), Box::pin(run.cause_failures()));
    let customers = || served.iter().flatten().chain([&late]);
    let (totals, reached): (BTreeSet<_>, BTreeSet<_>) =
        (customers().flat_map(Customer::totals).collect(), customers().flat_map(|it| it.events.clone()).collect());

    run.shifted.restart_all().await;
    run.read_final_periods(&mut finals).await;
    let rest = events(&mut run.cluster().node(0).admin_client(), &cursor).await;
    for node in run.cluster().nodes() {
        let (ended, open) =
            (periods(&mut node.admin_client(), ENDED).await, periods(&mut node.admin_client(), "").await);
        assert!(ended.iter().all(|period| period.is_final) && open.iter().all(|it| !it.is_final && it.reserved == 0));
        let charged = ended.iter().chain(&open).filter(|period| (period.granted, period.used) != (0, 0));
        assert_same(&format!("periods on {}", node.name()), charged.map(total), &totals);
        assert_eq!(events(&mut node.admin_client(), &cursor).await, rest, "on {}", node.name());
    }
    all_events.extend(rest.events);
    assert_same("events", all_events.iter().map(event_key), &reached);
    assert_eq!(all_events.iter().map(|event| &event.id).collect::<BTreeSet<_>>().len(), all_events.len());

    let Counts { answered, denied, unanswered } = &run.counts;
    let (answered, denied, unanswered) = (answered.get(), denied.get(), unanswered.get());
    figure(&format!(
        "accounts of {} customers: {answered} requests, {denied} denied, {unanswered} repeated after a failure; {} periods, \
         {} events",
        run.customers,
        totals.len(),
        all_events.len()
    ));
    assert!(denied > 0 && unanswered > 0);
    for day in [FIRST_DAY_ENDS, SECOND_DAY_ENDS] {
        let charged = totals.iter().filter(|(_, end, ..)| end.as_deref() == Some(day)).count();
        assert!(charged as u64 > run.customers / 2, "only {charged} customers have used the day before {day}");
    }
}

//! Performs steps on a state machine, as the only node of a cluster would.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_limits::{
    AccountCommand, AccountOutcome, AccountPeriod, AccountPosition, Acquire, Attempt, AttemptKind, Attempted, Batch,
    Charge, ClusterTime, Command, Consistency, Costs, Date, Descriptor, Event, Lease, LockCommand, LockName,
    LockOutcome, LockQuery, Matched, Nonce, OnExpiry, OnUnavailable, Outcome, Override, OverrideChange, Owner, Part,
    PartOutcome, PeriodSpan, Policy, PolicyChange, PolicyName, QuotaOverride, Request, ReservationCommand,
    ReservationId, ReservationOutcome, Reserve, Restore, Run, SentNonce, SessionId, Settings, StateMachine,
};

use super::accounts::hidden;
use super::answer::{Answer, period};
use super::author::named;
use super::late_copies;
use super::step::{Name, Step};
use crate::client_of;
use crate::generator::{PATH_KEY, PLAIN_PATH, make_everyday_valid};

pub const DOMAIN: &str = "default";
/// Two minutes before a month ends in UTC, on a Sunday.
pub const FIRST_DATE: &str = "2027-01-31T23:58:00Z";
/// A longer step back of the date is a leap.
pub const LEAP_NS: u64 = 86_400 * crate::SECOND;
const RUN: Run = Run { boot: 1, name: 1 };
/// Enough for the clients of a history, and few enough for a crowd to fill a share.
const COUNTERS_MAX: u64 = 400;

/// What a client has to show for a grant.
#[derive(Clone, PartialEq)]
enum Proof {
    Reservation(ReservationId),
    Lease(ReservationId, u64),
    Token(LockName, Arc<str>, u64),
}

pub struct Cluster {
    pub machine: StateMachine,
    /// Whether answers are as if there were no accounts.
    pub hides_accounts: bool,
    /// That of the next reservations with an id.
    pub nonce: Option<Nonce>,
    now: u64,
    offset_ns: i64,
    is_date_wrong: bool,
    /// The latest date from which it was moved back, since it last leapt.
    reached: Date,
    sequence: u64,
    /// Counts on after a restore, so that no id is used twice.
    last_id: u64,
    proofs: BTreeMap<Name, Proof>,
    overrides: BTreeMap<PolicyName, QuotaOverride>,
    /// The policies that are [deleted for a while](Step::DeleteForAWhile).
    absent: Vec<Policy>,
}

pub fn request_of(client: &str, plan: &str, hits: i64) -> Request {
    Request {
        domain: DOMAIN.into(),
        descriptors: [Descriptor::of([("client_id", client), ("plan", plan), (PATH_KEY, PLAIN_PATH)])].into(),
        hits,
    }
}

pub fn without_hits(request: &Request) -> Request {
    let mut read = Request { hits: 0, ..request.clone() };
    for descriptor in &mut read.descriptors {
        (descriptor.hits, descriptor.costs, descriptor.is_report) = (None, Costs::default(), false);
    }
    read
}

impl Cluster {
    pub fn new(level: u32) -> Self {
        let mut cluster = Self {
            machine: StateMachine::default(),
            hides_accounts: false,
            nonce: None,
            now: 0,
            offset_ns: Date::parse(FIRST_DATE).unwrap().offset_from(ClusterTime(0)),
            is_date_wrong: false,
            reached: Date(0),
            sequence: 0,
            last_id: 0,
            proofs: BTreeMap::new(),
            overrides: BTreeMap::new(),
            absent: Vec::new(),
        };
        let settings = Settings { secret: *b"a test's secret!", counters_max: COUNTERS_MAX };
        cluster.apply(vec![Part::Bootstrap { settings, policies: Vec::new() }, Part::RaiseFeatureLevel(level)]);
        cluster.start();
        cluster
    }

    fn start(&mut self) {
        let session = Part::OpenNumberedSession { node: 1, run: RUN, number: 1 };
        self.apply(vec![session, Part::SetDate(Some(self.offset_ns))]);
    }

    pub fn copy(&self) -> Self {
        let (proofs, overrides) = (self.proofs.clone(), self.overrides.clone());
        Self { machine: self.machine.freeze().thaw(), proofs, overrides, absent: self.absent.clone(), ..*self }
    }

    /// A copy whose limits have lost `blockFor`, and so ignore their blocks.
    pub fn without_lockouts(&self) -> Self {
        let mut copy = self.copy();
        for mut policy in self.policies().into_iter().filter(|it| it.limits.iter().any(|limit| limit.block_ns > 0)) {
            policy.limits.iter_mut().for_each(|limit| limit.block_ns = 0);
            make_everyday_valid(&mut policy);
            copy.put(vec![policy]);
        }
        copy
    }

    /// The cluster that replaces this one. Clients keep their ids and tokens, and the date goes on. Only the clock of
    /// the machine that restores is wrong.
    pub fn restored_from(&self, backup: &Self, age_ns: u64, clock_error_ns: i64) -> Self {
        let date = backup.machine.last_date().unwrap();
        let clock = Date((date.0 + age_ns).saturating_add_signed(clock_error_ns));
        let seen_ns = quorate_limits::age_ns(date, clock).unwrap_or(Restore::UNKNOWN_AGE);
        let restore = Restore { backup: 1, age_ns: seen_ns, wall_clock_us: clock.0 / 1000, pause_ns: None, voters: 1 };
        let mut new = Self {
            machine: StateMachine::decode(&backup.machine.freeze().encode()).unwrap().restore(&restore).unwrap(),
            offset_ns: backup.offset_ns + age_ns.cast_signed(),
            last_id: self.last_id,
            proofs: self.proofs.clone(),
            ..backup.copy()
        };
        new.start();
        new
    }

    pub fn now(&self) -> u64 {
        self.now
    }

    /// Whether the date was moved back by less than a leap, and has not caught up.
    pub fn is_date_behind(&self) -> bool {
        self.machine.last_date().is_some_and(|today| today < self.reached)
    }

    pub fn is_date_wrong(&self) -> bool {
        self.is_date_wrong
    }

    pub fn lacks_policies(&self) -> bool {
        !self.absent.is_empty()
    }

    /// What a check without hits would answer. Changes nothing.
    pub fn read(&self, request: &Request) -> Answer {
        let Matched { revision, charges, .. } = self.matched(request);
        let command = Command::Decide { revision, charges: charges.clone() };
        self.answer(&charges, self.machine.evaluate(ClusterTime(self.now), &command))
    }

    /// The periods and adjustments that a client has in a policy, and its events without their ids and times.
    pub fn statement(&self, policy: &PolicyName, client: &[(String, String)]) -> Vec<String> {
        let Some(page) = self.machine.account(policy, client).filter(|_| !self.hides_accounts) else {
            return Vec::new();
        };
        let spans = [PeriodSpan::Ended { after: Date(0), by: Date(u64::MAX) }, PeriodSpan::Open];
        let periods = spans.into_iter().flat_map(|span| page.periods(span)).map(|(_, it)| period(&it));
        let adjustments = page.adjustments.iter().map(|it| format!("{} {} {:?}", it.id, it.name, it.change));
        let mut lines: Vec<_> = periods.chain(adjustments).collect();
        for event in self.events() {
            let is_own = event.policy == policy.name && event.period.client.iter().all(|key| client.contains(key));
            // A wrong date shows in whether it was final then.
            let then = AccountPeriod { is_final: false, ..event.period };
            let denied = if event.is_denied { ", denied" } else { "" };
            let cut_off = if event.is_cut_off == Some(true) { ", cut off" } else { "" };
            lines.extend(is_own.then(|| format!("{} %{denied}{cut_off} at {}", event.threshold, period(&then))));
        }
        lines.sort();
        lines
    }

    /// The events of all policies, which share one namespace.
    pub fn events(&self) -> Vec<Event> {
        let namespace = named("p").namespace;
        let mut events = Vec::new();
        let mut cursor = None;
        loop {
            let page = self.machine.events(&namespace, cursor).unwrap();
            for (event, behind) in page.events() {
                events.push(event);
                cursor = Some(behind);
            }
            if page.is_last {
                return events;
            }
        }
    }

    /// How many accounts the client of a request has in a policy.
    pub fn accounts(&self, policy: &PolicyName, request: &Request) -> usize {
        let page = self.machine.account(policy, &client_of(&request.descriptors[0]));
        // A running counter from before the accounts is listed too, but remembers no keys. A retired account
        // has paid for no other.
        let is_account =
            |row: &AccountPeriod| !row.is_retired && row.terms.as_ref().is_none_or(|terms| terms.keys.is_some());
        page.map_or(0, |page| page.periods(PeriodSpan::Open).filter(|(_, row)| is_account(row)).count())
    }

    /// Whether a client has not got its grant anew since `earlier`.
    pub fn has_same_proof(&self, earlier: &Self, name: Name) -> bool {
        self.proofs.get(&name) == earlier.proofs.get(&name)
    }

    /// For how long the cluster says that a grant lasts.
    pub fn left_ns(&self, name: Name) -> Option<u64> {
        let (query, token) = match self.proofs.get(&name)? {
            Proof::Reservation(id) | Proof::Lease(id, _) => (ReservationCommand::Find(*id).into(), 0),
            Proof::Token(lock, _, token) => {
                (Command::Lock(LockCommand::Read(LockQuery::Find { lock: lock.clone(), token: Some(*token) })), *token)
            }
        };
        match self.machine.evaluate(ClusterTime(self.now), &query) {
            Outcome::Reservation(ReservationOutcome::Live { left_ns }) => Some(left_ns),
            Outcome::Lock(LockOutcome::Locks(found)) => {
                found[0].holder.as_ref().filter(|holder| holder.token == token).map(|holder| holder.left_ns)
            }
            _ => None,
        }
    }

    /// Whether a reservation expires within this time, while a calendar limit may give its hits back.
    pub fn refunds_on_expiry_within(&self, span_ns: u64) -> bool {
        let refunds = |policy: &Policy| {
            policy.options.on_expiry == OnExpiry::Refund && policy.limits.iter().any(|limit| limit.calendar.is_some())
        };
        let mut reservations = self.proofs.iter().filter(|(_, proof)| matches!(proof, Proof::Reservation(_)));
        self.policies().iter().any(refunds)
            && reservations.any(|(name, _)| self.left_ns(*name).is_some_and(|left_ns| left_ns <= span_ns))
    }

    /// What is reserved in all periods of all accounts.
    pub fn reserved(&self) -> u64 {
        let spans = [PeriodSpan::Ended { after: Date(0), by: Date(u64::MAX) }, PeriodSpan::Open];
        let pages =
            ["p", "q"].into_iter().filter_map(|name| self.machine.accounts(&named(name), AccountPosition::default()));
        pages.flat_map(|page| spans.map(|span| page.periods(span).map(|(_, it)| it.reserved).sum::<u64>())).sum()
    }

    /// Whether the open period of an account ends within this time.
    pub fn ends_a_period_within(&self, span_ns: u64) -> bool {
        let end = Date(self.machine.last_date().unwrap().0 + span_ns);
        let pages =
            ["p", "q"].into_iter().filter_map(|name| self.machine.accounts(&named(name), AccountPosition::default()));
        pages.into_iter().any(|page| page.periods(PeriodSpan::Open).any(|(_, it)| it.end.is_some_and(|own| own <= end)))
    }

    /// Whether an override expires within this time, while accounts may follow that.
    pub fn changes_a_plan_within(&self, span_ns: u64) -> bool {
        let today = self.machine.last_date().unwrap();
        let mut expiries = self.overrides.values().filter_map(|object| object.expires_at);
        expiries.any(|date| today < date && date.0 <= today.0 + span_ns) && !self.machine.account_memory().is_empty()
    }

    /// Steps of administrators and of time have an empty answer.
    pub fn perform(&mut self, step: &Step) -> Answer {
        if self.is_date_wrong && !matches!(step, Step::Wait(_)) {
            self.set_date(self.offset_ns);
        }
        let is_follow_up =
            matches!(step, Step::Settle { .. } | Step::Return { .. } | Step::Renew { .. } | Step::Release(_));
        if self.lacks_policies() && !is_follow_up && !matches!(step, Step::Wait(_) | Step::MoveDate(_) | Step::Restart)
        {
            let absent = std::mem::take(&mut self.absent);
            self.put(absent);
        }
        match step {
            Step::DeleteForAWhile => {
                self.absent = self.policies();
                self.send(vec![Command::ChangePolicies(PolicyChange::ReplaceAll(Owner::Api, Vec::new()))]);
            }
            Step::Apply(policy) => self.put(vec![policy.clone()]),
            Step::Delete(name) => {
                self.send(vec![Command::ChangePolicies(PolicyChange::Delete(Owner::Api, vec![name.clone()]))]);
            }
            Step::AddInline(name, inline) => self.add_inline(name, inline),
            Step::Write(object) => self.change_overrides(vec![object.clone()], Vec::new()),
            Step::Remove(name) => self.change_overrides(Vec::new(), vec![name.clone()]),
            Step::ApplyAgain => {
                self.send(vec![Command::ChangePolicies(PolicyChange::ReplaceAll(Owner::Api, self.policies()))]);
                self.change_overrides(self.overrides.values().cloned().collect(), Vec::new());
            }
            Step::ToggleOnUnavailable => (0..2).for_each(|_| self.toggle_on_unavailable()),
            Step::Crowd => self.crowd(),
            Step::Wait(span_ns) => {
                self.now += span_ns;
                self.apply(Vec::new());
            }
            Step::MoveDate(by_ns) => {
                let today = self.machine.last_date().unwrap_or_default();
                self.reached = if -by_ns > LEAP_NS.cast_signed() { Date(0) } else { self.reached.max(today) };
                self.offset_ns += by_ns;
                self.set_date(self.offset_ns);
            }
            Step::DateGoesBack(by_ns) => self.set_date(self.offset_ns - by_ns.cast_signed()),
            Step::Restart => self.machine = StateMachine::decode(&self.machine.freeze().encode()).unwrap(),
            Step::Backup | Step::Restore { .. } => panic!("{step:?} takes two clusters"),
            _ => return self.serve(step).unwrap_or_else(|| Answer::of("not sent")),
        }
        Answer::default()
    }

    /// `None` if the client lacks what it needs for the step.
    fn serve(&mut self, step: &Step) -> Option<Answer> {
        let matched = match step {
            Step::Check(request)
            | Step::CheckWaiting(request)
            | Step::Report(_, request)
            | Step::Reset(request)
            | Step::Reserve { request, .. }
            | Step::Lease { request, .. } => self.matched(request),
            Step::ResetPolicy(name, request) => {
                let rules = self.machine.rules();
                let (id, ..) = rules.policies().find(|(.., policy)| policy.name == *name)?;
                let mut matched = self.matched(request);
                matched.charges.retain(|charge| charge.policy == id);
                Some(matched).filter(|matched| !matched.charges.is_empty())?
            }
            _ => Matched::default(),
        };
        self.last_id += 1;
        let id = ReservationId(self.machine.rules().id_in(DOMAIN, self.last_id));
        let command = self.command(step, matched.clone(), id)?;
        let outcome = self.send(vec![command.clone()]).remove(0);
        let outcome = command.with_other_calendars(&outcome).map_or(outcome, |again| self.send(vec![again]).remove(0));
        self.keep_proof(step, &outcome, id);
        let answer = self.answer(&matched.charges, outcome);
        Some(if matches!(step, Step::Reset(_) | Step::ResetPolicy(..)) && answer.is_decision() {
            answer.of_reset()
        } else {
            answer
        })
    }

    fn command(&self, step: &Step, matched: Matched, reservation: ReservationId) -> Option<Command> {
        let Matched { revision, charges, is_leased, .. } = matched;
        let name = match step {
            Step::Settle { name, .. } | Step::Return { name, .. } | Step::Renew { name, .. } | Step::Release(name) => {
                Some(name)
            }
            _ => None,
        };
        Some(match (step.clone(), name.and_then(|name| self.proofs.get(name)).cloned()) {
            (Step::Check(_), _) => Command::Decide { revision, charges },
            (Step::CheckWaiting(_), _) => {
                let attempt = Attempt { revision, charges, partial: false, key: None, reserve: None, owner: None };
                ReservationCommand::WaitingAttempt(Box::new(attempt)).into()
            }
            (Step::Report(name, _), _) => {
                let key = Some(self.machine.rules().request_key("meter", DOMAIN, &name.to_string(), b""));
                let report = Attempt { revision, charges, partial: false, key, reserve: None, owner: None };
                ReservationCommand::Report(Box::new(report)).into()
            }
            (Step::Reset(_) | Step::ResetPolicy(..), _) => Command::Reset { revision, charges },
            (Step::Adjust(adjusting), _) => {
                Command::Account(adjusting.command(&self.machine.rules(), ClusterTime(self.now))?)
            }
            (Step::Forget(policy, client), _) => Command::Account(AccountCommand::Forget { policy, client }),
            (Step::Reserve { name, ttl_ns, owner, has_id, partial, .. }, _) => {
                let key = has_id.then(|| late_copies::key_of(self, name));
                let reserve = Some(Reserve { reservation, ttl_ns, slots: 1, wait_ns: 0 });
                let attempt = Box::new(Attempt { revision, charges, partial, key, reserve, owner });
                let nonce = self.nonce.filter(|_| has_id).map(SentNonce::retry);
                ReservationCommand::of_attempt(attempt, AttemptKind::Immediate, nonce).into()
            }
            (Step::Lease { .. }, _) if is_leased => {
                ReservationCommand::Lease(Box::new(Lease { reservation, revision, charges })).into()
            }
            (Step::Lock { name, lock, permits, owner, ttl_ns }, _) => {
                let (lock, id) = (LockName { domain: DOMAIN.into(), name: lock }, name.to_string().into());
                Command::Lock(LockCommand::Acquire(Acquire {
                    lock,
                    owner,
                    id,
                    ttl_ns,
                    permits,
                    delay_ns: 0,
                    wait: None,
                }))
            }
            (Step::RenewOwner { owner, ttl_ns }, _) => {
                Command::Lock(LockCommand::RenewOwner { domain: DOMAIN.into(), owner, ttl_ns })
            }
            (Step::Settle { hits, costs, .. }, Some(Proof::Reservation(reservation))) => match hits {
                Some(hits) if costs.is_empty() => ReservationCommand::Settle { reservation, hits }.into(),
                _ => ReservationCommand::SettleCosts { reservation, hits, costs }.into(),
            },
            (Step::Renew { ttl_ns, .. }, Some(Proof::Reservation(reservation))) => {
                ReservationCommand::Renew { reservation, ttl_ns }.into()
            }
            (Step::Release(_), Some(Proof::Reservation(reservation))) => {
                ReservationCommand::Release(reservation).into()
            }
            (Step::Return { used_percent, .. }, Some(Proof::Lease(reservation, hits))) => {
                ReservationCommand::ReturnLease { reservation, used: hits * used_percent / 100 }.into()
            }
            (Step::Renew { ttl_ns, .. }, Some(Proof::Token(lock, owner, token))) => {
                Command::Lock(LockCommand::Renew { lock, owner, token, ttl_ns })
            }
            (Step::Release(_), Some(Proof::Token(lock, owner, token))) => {
                Command::Lock(LockCommand::Release { lock, owner, token })
            }
            _ => return None,
        })
    }

    fn keep_proof(&mut self, step: &Step, outcome: &Outcome, id: ReservationId) {
        let reserved = |attempted: &Attempted| attempted.reservation.map(|(id, _)| Proof::Reservation(id));
        let (name, proof) = match (step, outcome) {
            (Step::Reserve { name, .. }, Outcome::Reservation(ReservationOutcome::Attempted(it))) => {
                (name, reserved(it))
            }
            (Step::Reserve { name, .. }, Outcome::Reservation(ReservationOutcome::Repeated(it))) => {
                (name, reserved(&it.attempted))
            }
            (Step::Lease { name, .. }, Outcome::Reservation(ReservationOutcome::Leased(leased))) => {
                (name, (leased.hits > 0).then_some(Proof::Lease(id, leased.hits)))
            }
            (Step::Lock { name, lock, owner, .. }, Outcome::Lock(LockOutcome::Acquired(acquired))) => {
                let lock = LockName { domain: DOMAIN.into(), name: Arc::clone(lock) };
                (name, Some(Proof::Token(lock, Arc::clone(owner), acquired.token)))
            }
            _ => return,
        };
        self.proofs.extend(proof.map(|proof| (*name, proof)));
    }

    fn answer(&self, charges: &[Charge], mut outcome: Outcome) -> Answer {
        let decision = match &mut outcome {
            Outcome::Decided(decision) => Some(decision),
            Outcome::Reservation(ReservationOutcome::Attempted(it)) => Some(&mut it.decision),
            Outcome::Reservation(ReservationOutcome::Repeated(it)) => Some(&mut it.attempted.decision),
            _ => None,
        };
        for state in decision.filter(|_| self.hides_accounts).into_iter().flat_map(|decision| &mut decision.limits) {
            state.total = hidden(state.total);
        }
        let rules = self.machine.rules();
        let attempted = |charges: &[Charge], it: &Attempted| {
            let answer = Answer::decided(&rules, charges, &it.decision);
            // A client learns the hits only from a limit that is enforced.
            let hits = if answer.limits.is_empty() { String::new() } else { format!(" with {} hits", it.hits) };
            let granted_ns = it.reservation.map(|(_, left_ns)| left_ns);
            Answer { verdict: format!("{}{hits}", answer.verdict), granted_ns, ..answer }
        };
        match outcome {
            Outcome::Decided(decision) => Answer::decided(&rules, charges, &decision),
            Outcome::Recalled(decision) => {
                Answer { verdict: "waits for leases".to_owned(), ..Answer::decided(&rules, charges, &decision) }
            }
            Outcome::CountersFull(full) => {
                let (.., policy) = rules.policies().find(|(id, ..)| *id == full).unwrap();
                Answer { full: Some(policy.name.name.clone()), ..Answer::of("503, no room") }
            }
            Outcome::Reservation(ReservationOutcome::Attempted(it)) => attempted(charges, &it),
            Outcome::Reservation(ReservationOutcome::Repeated(it)) => {
                let verdict = format!("repeated with {:?}", it.attempted.decision.limits);
                Answer { verdict, ..attempted(&[], &it.attempted) }
            }
            Outcome::Reservation(ReservationOutcome::Leased(it)) => Answer {
                verdict: format!("a lease of {} hits", it.hits),
                granted_ns: Some(it.ttl_ns),
                ..Answer::decided(&rules, charges, &it.decision)
            },
            Outcome::Reservation(ReservationOutcome::Live { left_ns })
            | Outcome::Lock(LockOutcome::Renewed { left_ns }) => Answer::granted(left_ns),
            Outcome::Lock(LockOutcome::Acquired(acquired)) => Answer::granted(acquired.left_ns),
            Outcome::Lock(LockOutcome::Held(it) | LockOutcome::NotHolder(it)) => {
                Answer::of(format!("refused, {} holders", it.holders))
            }
            Outcome::Reservation(ReservationOutcome::Settled(hits)) => Answer::settled(hits, &[]),
            Outcome::Reservation(ReservationOutcome::SettledCosts(all)) => Answer::settled(all.hits, &all.costs),
            Outcome::Reservation(other) => Answer::of(format!("{other:?}")),
            Outcome::Lock(other) => Answer::of(format!("{other:?}")),
            Outcome::Account(AccountOutcome::Adjusted { period: open, is_repeated }) => {
                Answer::of(format!("adjusted, repeated: {is_repeated}, {:?}", open.as_deref().map(period)))
            }
            Outcome::Account(AccountOutcome::Booked(booked)) => {
                let (open, before) = (booked.period.as_ref().map(period), booked.before);
                Answer::of(format!("adjusted, repeated: {}, {open:?} after {before:?}", booked.is_repeated))
            }
            Outcome::Account(AccountOutcome::Full) => {
                Answer { full: Some(String::new()), ..Answer::of("507, no room") }
            }
            Outcome::Account(other) => Answer::of(format!("{other:?}")),
            Outcome::PlanForgotten(_) => Answer::of("422, the plan is forgotten"),
            Outcome::Reset => Answer::of("reset"),
            other => panic!("a request that was just matched got {other:?}"),
        }
    }

    fn matched(&self, request: &Request) -> Matched {
        let rules = self.machine.rules();
        let mut matched = rules.match_request(request);
        rules.resolve_periods(&mut matched, rules.date(ClusterTime(self.now)).unwrap());
        matched
    }

    fn policies(&self) -> Vec<Policy> {
        self.machine.rules().policies().map(|(.., policy)| policy.clone()).collect()
    }

    fn put(&mut self, policies: Vec<Policy>) {
        self.send(vec![Command::ChangePolicies(PolicyChange::Put(Owner::Api, policies))]);
    }

    fn add_inline(&mut self, name: &PolicyName, inline: &Override) {
        let kinds = |limits: &[quorate_limits::Limit]| -> Vec<_> {
            let period = |limit: &quorate_limits::Limit| limit.calendar.as_ref().map(|it| it.period);
            limits.iter().map(|it| (it.name.clone(), it.algorithm, it.unit.clone(), period(it))).collect()
        };
        let may_be_soft = |policy: &Policy| {
            let is_exact = policy.options.consistency == Consistency::Exact;
            inline.limits.iter().all(|it| !it.soft || (is_exact && policy.overflow_target(&it.name).is_none()))
        };
        let fits = |policy: &Policy| {
            inline.is_exempt() || (kinds(&inline.limits) == kinds(&policy.limits) && may_be_soft(policy))
        };
        if let Some(mut policy) = self.policies().into_iter().find(|policy| policy.name == *name && fits(policy)) {
            policy.overrides.insert(0, inline.clone());
            make_everyday_valid(&mut policy);
            self.put(vec![policy]);
        }
    }

    fn toggle_on_unavailable(&mut self) {
        let mut policies = self.policies();
        for policy in &mut policies {
            policy.on_unavailable = match policy.on_unavailable {
                OnUnavailable::Deny => OnUnavailable::Allow,
                OnUnavailable::Allow => OnUnavailable::Deny,
            };
        }
        self.put(policies);
    }

    fn override_command(&mut self, put: Vec<QuotaOverride>, delete: Vec<PolicyName>) -> Command {
        self.overrides.retain(|name, _| !delete.contains(name));
        self.overrides.extend(put.iter().map(|object| (object.name.clone(), object.clone())));
        Command::ChangeOverrides(OverrideChange { owner: Owner::Api, put, delete })
    }

    fn change_overrides(&mut self, put: Vec<QuotaOverride>, delete: Vec<PolicyName>) {
        let command = self.override_command(put, delete);
        self.send(vec![command]);
    }

    /// Applies a policy and changes its overrides in one log entry.
    pub fn apply_set(&mut self, policy: Policy, put: Vec<QuotaOverride>, delete: Vec<PolicyName>) {
        let overrides = self.override_command(put, delete);
        self.send(vec![Command::ChangePolicies(PolicyChange::Put(Owner::Api, vec![policy])), overrides]);
    }

    fn crowd(&mut self) {
        let units: BTreeSet<_> =
            self.policies().into_iter().flat_map(|it| it.limits).filter_map(|it| it.unit).collect();
        let costs: Costs = units.iter().map(|unit| (&**unit, 1)).collect();
        let checks = (0..=COUNTERS_MAX / 2).map(|client| {
            let mut request = request_of(&format!("new-{}-{client}", self.sequence), "none", 1);
            request.descriptors[0].costs = costs.clone();
            let Matched { revision, charges, .. } = self.matched(&request);
            Command::Decide { revision, charges }
        });
        self.send(checks.collect());
    }

    fn set_date(&mut self, offset_ns: i64) {
        self.is_date_wrong = offset_ns != self.offset_ns;
        self.apply(vec![Part::SetDate(Some(offset_ns))]);
        self.apply(Vec::new());
    }

    pub fn send(&mut self, commands: Vec<Command>) -> Vec<Outcome> {
        self.sequence += 1;
        let (session, commands) = (SessionId::of(1, RUN, 1), Arc::new(commands));
        match self.apply(vec![Part::Commands { session, sequence: self.sequence, commands }]).remove(0) {
            PartOutcome::Applied(outcomes) => outcomes.to_vec(),
            other => panic!("not applied: {other:?}"),
        }
    }

    fn apply(&mut self, parts: Vec<Part>) -> Vec<PartOutcome> {
        self.machine.apply(&Batch { stamp: ClusterTime(self.now), parts })
    }
}

//! Sends random commands to a state machine, as the only node of a cluster would, and shows all outcomes to the model.

mod accounts;
mod given;
mod lockouts;
mod nonces;
mod one_customer;
mod plans;
mod stories;

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_limits::feature_level::{CLIENT_QUOTAS, ELASTIC_SHARES, INVOICES, ISOLATION, KEYSPACES, RESTORES};
use quorate_limits::{
    Attempt, Batch, ClusterTime, Command, Date, Descriptor, Enforcement, GivenBack, Lease, LockCommand, LockName,
    LockOutcome, Matched, Nonce, Outcome, OverrideChange, Owner, Part, PartOutcome, Policy, PolicyChange, Request,
    RequestKey, ReservationCommand, ReservationId, ReservationOutcome, Reserve, Restore, Rules, Run, SessionId,
    Settings, StateMachine,
};

pub use self::given::{Applied, Verdict};
use self::stories::Story;
use crate::adjusting::Adjusting;
use crate::generator::{CLIENTS, Generator, PATH_KEY, PLAIN_PATH, PLANS};
use crate::model::{Accounts, Checked, Model, Violation, ensure};

const DOMAIN: &str = "default";
const RUN: Run = Run { boot: 1, name: 1 };
/// Two minutes before a month ends in UTC, on a Sunday.
const FIRST_DATE: &str = "2027-01-31T23:58:00Z";

/// What clients remember of their earlier requests, to refer to them.
#[derive(Default)]
struct Memory {
    attempts: Vec<(Request, Attempt)>,
    /// By the id of their key.
    nonces: BTreeMap<u128, Nonce>,
    reservations: Vec<ReservationId>,
    /// Each with its hits.
    leases: Vec<(ReservationId, u64)>,
    /// Each with its owner and token.
    locks: Vec<(LockName, Arc<str>, u64)>,
    /// The requests for locks, by their number.
    asks: BTreeMap<u64, (LockName, Arc<str>)>,
    adjustments: Vec<Adjusting>,
    used_before_adjustment: u64,
    /// Each with its id.
    reports: Vec<(u64, Request)>,
    /// What checks have added to accounts, and was not given back.
    charged: Vec<Vec<GivenBack>>,
    /// The last one with costs.
    settlement: Option<ReservationCommand>,
    /// Those that were changed or deleted.
    policies: Vec<Policy>,
    /// That of the last command.
    outcome: Option<Outcome>,
}

#[allow(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct History {
    pub machine: StateMachine,
    /// Every batch so far.
    pub log: Vec<Batch>,
    /// Whether the model follows. It cannot continue after a violation, and stops where it would no longer be exact.
    pub is_checked: bool,
    pub model: Model,
    accounts: Accounts,
    /// The percentage of commands that have to do with accounts.
    account_commands: u64,
    favours_plans: bool,
    favours_one_customer: bool,
    favours_lockouts: bool,
    has_stories: bool,
    story: Option<Story>,
    /// The last request that was matched against the present rules, for the model to check.
    last_match: Option<(Request, Matched)>,
    /// The last command with the periods that its outcome has asked for.
    again: Option<Command>,
    generator: Generator,
    memory: Memory,
    now: u64,
    session: SessionId,
    sequence: u64,
    /// Requests without hits for every client and plan, which are read after each step.
    reads: Vec<Matched>,
    /// The rules against which they were matched, and those before.
    rules: [Arc<Rules>; 2],
}

impl History {
    pub fn new(seed: u64, feature_level: u32) -> Self {
        let settings = Settings { secret: *b"a test's secret!", counters_max: 100_000 };
        let parts = vec![
            Part::Bootstrap { settings, policies: Vec::new() },
            Part::OpenSession { node: 1, run: RUN, session: SessionId(1) },
            Part::RaiseFeatureLevel(feature_level),
        ];
        let (mut machine, first) = (StateMachine::default(), Batch { stamp: ClusterTime(0), parts });
        machine.apply(&first);
        let (mut generator, mut model, memory) =
            (Generator::new(seed, DOMAIN, feature_level), Model::default(), Memory::default());
        model.feature_level = feature_level;
        generator.vary_keys();
        Self {
            rules: [machine.rules(), machine.rules()],
            machine,
            log: vec![first],
            is_checked: true,
            model,
            accounts: Accounts::default(),
            account_commands: 5,
            favours_plans: false,
            favours_one_customer: false,
            favours_lockouts: false,
            has_stories: false,
            story: None,
            last_match: None,
            again: None,
            generator,
            memory,
            now: 0,
            session: SessionId(1),
            sequence: 0,
            reads: Vec::new(),
        }
    }

    /// From now on most policies have accounts, and more commands concern them.
    pub fn favour_accounts(&mut self) {
        self.generator.favour_accounts();
        (self.account_commands, self.has_stories) = (18, true);
    }

    /// Applies one random log entry. The class of a violation ends with the kind of this step.
    pub fn step(&mut self) -> Checked {
        // A restore is in no log, so a history that is only recorded has none.
        if self.is_checked && self.machine.feature_level() >= RESTORES && self.generator.below(200) == 0 {
            return self.restore();
        }
        let (name, checked) = if self.favours_one_customer {
            self.serve_customer()
        } else if self.changes_date() {
            ("a date", self.change_date())
        } else if self.continues_story() {
            self.play_scene()
        } else if self.favours_plans && self.generator.happens(85) {
            let (name, command) = self.plan_command().unzip();
            (name.unwrap_or("a tick"), self.check_match().and_then(|()| self.apply(command)))
        } else if self.favours_lockouts && self.generator.happens(30) {
            let (name, command) = self.lockout_command();
            (name, self.check_match().and_then(|()| self.apply(Some(command))))
        } else if self.machine.feature_level() >= KEYSPACES && !self.is_memory_short() && self.generator.happens(4) {
            ("operations on keys", self.use_keys())
        } else if self.generator.happens_with_accounts(self.account_commands) {
            let (name, command) = self.account_command().unzip();
            (name.unwrap_or("a tick"), self.check_match().and_then(|()| self.apply(command)))
        } else {
            let (name, command) = self.command();
            (name, self.check_match().and_then(|()| self.apply(command)))
        };
        if !self.accounts.is_exact() {
            self.is_checked = false;
            return Ok(());
        }
        let checked = checked.and_then(|()| self.read());
        checked.map_err(|Violation { class, detail }| Violation { class: format!("{class}, at {name}"), detail })
    }

    /// Several in a row, so that they meet before their keys expire.
    fn use_keys(&mut self) -> Checked {
        let is_latest = self.machine.feature_level() >= ISOLATION;
        let (domain, database) = self.generator.one_of(&[(DOMAIN, 0), (DOMAIN, u8::from(is_latest)), ("redis", 0)]);
        let keyspace = self.machine.rules().keyspace(domain).in_database(database);
        for _ in 0..8 {
            self.now += self.generator.one_of(&[0, 0, 0, 1, 999_999, 1_000_000, 2 * crate::SECOND]);
            let operation = self.generator.key_operation(&keyspace, self.machine.last_date().filter(|_| is_latest));
            self.apply(Some(Command::Key(keyspace.command(operation))))?;
        }
        if self.is_checked { self.follow_accounts(None) } else { Ok(()) }
    }

    /// Not with a shadow policy: no answer shows whether it has left a new client uncounted.
    fn may_fill_shares(&self) -> bool {
        let rules = self.machine.rules();
        let has_shadow = rules.policies().any(|(.., policy)| policy.enforcement == Enforcement::Shadow);
        self.machine.feature_level() >= ISOLATION && !has_shadow
    }

    fn is_memory_short(&self) -> bool {
        self.machine.settings().counters_max < 100_000
    }

    fn changes_date(&mut self) -> bool {
        let percent = if self.machine.date().is_some() { 2 } else { 40 };
        self.machine.feature_level() >= CLIENT_QUOTAS && self.generator.happens(percent)
    }

    /// A leader is elected, or has heard the clocks.
    fn change_date(&mut self) -> Checked {
        // The first entry of a term is no batch, so a history that is only recorded has none.
        if self.is_checked && self.generator.happens(20) {
            self.machine.begin_term();
            self.model.begin_term();
            return Ok(());
        }
        let first = Date::parse(FIRST_DATE).unwrap().offset_from(ClusterTime(0));
        let before = self.machine.rules().cluster_date().offset_ns;
        let jumped = before.map_or(first, |before| before + self.generator.date_jump());
        let offset = self.generator.one_of(&[None, before, Some(first), Some(jumped), Some(jumped)]);
        // A leader asks for the clocks between two corrections.
        self.now += 1;
        self.apply_parts(vec![Part::SetDate(offset)], None)
    }

    /// Matches a request. Now and then the node has not applied the last change of the overrides or of the date.
    fn matched(&mut self, request: &Request) -> Matched {
        let [present, before] = &self.rules;
        let is_behind = self.machine.feature_level() >= CLIENT_QUOTAS
            && before.revision() == present.revision()
            && self.generator.happens(5);
        let rules = if is_behind { before } else { present };
        let mut matched = rules.match_request(request);
        rules.date(ClusterTime(self.now)).into_iter().for_each(|date| rules.resolve_periods(&mut matched, date));
        // After a restore, the date may have been set since these rules were taken.
        let is_current = !is_behind && Arc::ptr_eq(present, &self.machine.rules());
        self.last_match = (self.is_checked && is_current).then(|| (request.clone(), matched.clone()));
        matched
    }

    fn check_match(&mut self) -> Checked {
        self.last_match.take().map_or(Ok(()), |(request, matched)| self.model.check_match(&request, &matched))
    }

    fn override_change(&mut self) -> OverrideChange {
        let (rules, generator) = (self.machine.rules(), &mut self.generator);
        let policy = generator.one_of(&rules.policies().map(|(.., policy)| policy).collect::<Vec<_>>());
        let mut new = generator.quota_override(policy, rules.date(ClusterTime(self.now)).unwrap_or_default());
        if let Some(stored) = rules.overrides().find(&new.name).filter(|_| generator.happens(50)) {
            new.matches = stored.definition.matches;
        }
        let (put, delete) = if generator.happens(80) { (vec![new], Vec::new()) } else { (Vec::new(), vec![new.name]) };
        OverrideChange { owner: if generator.happens(95) { Owner::Direct } else { Owner::Files }, put, delete }
    }

    /// Continues as a new cluster. Most pauses are shortened, or the rest of the history would have no locks.
    fn restore(&mut self) -> Checked {
        let safe_pause = self.machine.safe_pause_ns();
        let pause_ns = self.generator.happens(80).then(|| self.generator.span());
        let restore =
            Restore { backup: self.log.len() as u128, age_ns: 0, wall_clock_us: self.now / 1000, pause_ns, voters: 1 };
        self.machine = self.machine.freeze().thaw().restore(&restore).unwrap();
        let parts = vec![Part::OpenNumberedSession { node: 1, run: RUN, number: 1 }];
        self.machine.apply(&Batch { stamp: ClusterTime(self.now), parts });
        (self.session, self.sequence) = (SessionId::of(1, RUN, 1), 0);
        let offset = self.machine.rules().cluster_date().offset_ns;
        self.model.restore(pause_ns.unwrap_or(safe_pause), safe_pause)?;
        self.accounts.restore(&self.model, &self.machine)?;
        self.read()?;
        // The backup turns out to have no age, or an unknown one.
        let offset = offset.filter(|_| self.generator.happens(90));
        self.model.check_restored_holders(offset.is_some());
        self.apply_parts(vec![Part::SetDate(offset)], None)
    }

    fn command(&mut self) -> (&'static str, Option<Command>) {
        let has_policies = self.machine.rules().policies().next().is_some();
        let kind = if has_policies { self.generator.below(100) } else { 0 };
        // Locks are granted as time passes and as commands are applied, and the model needs to know in which order.
        if (kind < 70 && self.generator.happens(10))
            || (kind >= 82 && (!(86..90).contains(&kind) || self.machine.feature_level() < CLIENT_QUOTAS))
        {
            self.now += self.generator.span();
        }
        let (reservation, hits) = (self.recent(|memory| &memory.reservations), self.generator.hits());
        let (reservation, id) = (reservation.unwrap_or(ReservationId(0)), self.new_id());
        let (name, command) = match kind {
            0..5 if self.is_memory_short() => ("a new maximum", Command::SetCountersMax(100_000)),
            0..5 => ("a policy change", Command::ChangePolicies(self.policy_change())),
            5..22 => ("a check", self.check()),
            22 => ("a reset", self.reset()),
            23..44 => ("an attempt", self.any_attempt(id).into()),
            44..49 => ("a settlement with 0 hits", ReservationCommand::Settle { reservation, hits: 0 }.into()),
            49..56 => ("a settlement", ReservationCommand::Settle { reservation, hits }.into()),
            56..59 => (
                "a renewal",
                ReservationCommand::Renew { reservation, ttl_ns: self.generator.reservation_ttl() }.into(),
            ),
            59 => ("a release", ReservationCommand::Release(reservation).into()),
            60 => ("a query", ReservationCommand::Find(reservation).into()),
            61..63 => match self.give_up() {
                Some(command) => ("a client that gives up", command.into()),
                None => return ("a tick", None),
            },
            63..70 => match self.lease(id, hits) {
                Some(command) => ("a lease", command.into()),
                None => return ("a tick", None),
            },
            70..82 => ("a lock command", Command::Lock(self.lock_command())),
            82..85 => {
                let rebuilt = StateMachine::decode(&self.machine.freeze().encode()).unwrap();
                assert_eq!(self.machine.stale_index(&rebuilt), None, "an index differs from its rebuild");
                self.machine = rebuilt;
                return ("a restart", None);
            }
            85 | 90..92 if self.may_fill_shares() => {
                ("a low maximum", Command::SetCountersMax(4 + self.generator.below(12)))
            }
            85 if self.machine.feature_level() >= ELASTIC_SHARES => {
                ("a new maximum", Command::SetCountersMax(100_000 + self.generator.below(100_000)))
            }
            86..90 if self.machine.feature_level() >= CLIENT_QUOTAS => {
                ("a change of overrides", Command::ChangeOverrides(self.override_change()))
            }
            _ => return ("a tick", None),
        };
        (name, Some(command))
    }

    fn recent<T: Clone>(&mut self, list: impl Fn(&Memory) -> &Vec<T>) -> Option<T> {
        let (list, end) = (list(&self.memory), self.generator.one_of(&[1, 3, 3, 8]));
        list.iter().rev().nth(usize::try_from(self.generator.below(end)).unwrap()).cloned()
    }

    fn new_id(&self) -> ReservationId {
        ReservationId(self.machine.rules().id_in(DOMAIN, self.log.len() as u64))
    }

    fn policy_change(&mut self) -> PolicyChange {
        let (name, rules) = (self.generator.policy_name(), self.machine.rules());
        let policy = match rules.find(&name) {
            Some((.., policy)) => {
                self.memory.policies.push(policy.clone());
                self.generator.changed(policy)
            }
            None => self.generator.policy(name.clone()),
        };
        let changes = [
            PolicyChange::Put(Owner::Api, vec![policy.clone()]),
            PolicyChange::ReplaceAll(Owner::Api, vec![policy]),
            PolicyChange::Delete(Owner::Api, vec![name]),
        ];
        self.generator.weighted(&changes, |change| match change {
            PolicyChange::Put(..) => 8,
            PolicyChange::ReplaceAll(..) => 3,
            PolicyChange::Delete(..) => 1,
        })
    }

    /// A new attempt, or an earlier one again: by its client with its key, or by its node while it waits.
    fn attempt(&mut self, id: ReservationId) -> Attempt {
        let earlier = self.recent(|memory| &memory.attempts).filter(|_| self.generator.happens(30));
        let earlier = earlier.filter(|(_, it)| it.key.is_some() || it.reserve.is_some());
        let generator = &mut self.generator;
        let (request, mut attempt) = earlier.unwrap_or_else(|| {
            let reserve = generator.happens(80).then(|| Reserve {
                reservation: id,
                ttl_ns: generator.reservation_ttl(),
                slots: generator.one_of(&[1, 1, 1, 2]),
                wait_ns: generator.wait(),
            });
            let hits = if reserve.is_some() { generator.hits().cast_signed() } else { generator.signed_hits() };
            let attempt = Attempt {
                revision: 0,
                charges: [].into_iter().collect(),
                partial: generator.happens(25),
                key: generator.happens(40).then_some(RequestKey { id: id.0 | 1 << 63, fingerprint: 0 }),
                reserve,
                owner: (reserve.is_some() && generator.happens(40)).then(|| generator.owner()),
            };
            let mut request = generator.request(hits);
            if !attempt.partial {
                generator.spend(&mut request, reserve.is_none());
            }
            (request, attempt)
        });
        if let Some(reserve) = &mut attempt.reserve
            && (self.memory.reservations.contains(&reserve.reservation) || generator.happens(20))
        {
            reserve.reservation = id;
        }
        let Matched { revision, charges, .. } = self.matched(&request);
        (attempt.revision, attempt.charges) = (revision, charges);
        self.memory.attempts.push((request, attempt.clone()));
        attempt.key.iter_mut().for_each(|key| key.fingerprint = u128::from(self.generator.happens(5)));
        attempt
    }

    /// One without any option.
    fn plain_attempt(&mut self, request: &Request) -> Attempt {
        let Matched { revision, charges, .. } = self.matched(request);
        Attempt { revision, charges, partial: false, key: None, reserve: None, owner: None }
    }

    fn give_up(&mut self) -> Option<ReservationCommand> {
        let (_, attempt) = self.recent(|memory| &memory.attempts)?;
        let reservation = attempt.reserve?.reservation;
        if attempt.key.is_none() {
            // No client has learned its id.
            self.memory.reservations.retain(|other| *other != reservation);
            self.memory
                .attempts
                .retain(|(_, other)| other.reserve.is_none_or(|other| other.reservation != reservation));
        }
        Some(ReservationCommand::GiveUp { reservation, place: attempt.key.map_or(reservation.0, |key| key.id) })
    }

    fn lease(&mut self, reservation: ReservationId, hits: u64) -> Option<ReservationCommand> {
        if let Some((reservation, hits)) = self.recent(|memory| &memory.leases).filter(|_| self.generator.happens(60)) {
            self.memory.leases.retain(|(other, _)| *other != reservation);
            return Some(ReservationCommand::ReturnLease { reservation, used: self.generator.below(hits + 1) });
        }
        let request = self.generator.request(hits.cast_signed());
        let Matched { revision, charges, is_leased, .. } = self.matched(&request);
        is_leased.then(|| ReservationCommand::Lease(Box::new(Lease { reservation, revision, charges })))
    }

    fn lock_command(&mut self) -> LockCommand {
        let (ask, held) = (self.log.len() as u64, self.recent(|memory| &memory.locks));
        let generator = &mut self.generator;
        let (ttl_ns, earlier) = (generator.ttl(), self.memory.asks.iter().nth_back(generator.one_of(&[0, 1, 2])));
        match (generator.below(20), held, earlier) {
            (0..2, Some((lock, owner, token)), _) => LockCommand::Renew { lock, owner, token, ttl_ns },
            (2..5, Some((lock, owner, token)), _) => LockCommand::Release { lock, owner, token },
            (5, _, Some((ask, (lock, _)))) => LockCommand::GiveUp { lock: lock.clone(), ask: *ask },
            (6..9, ..) => LockCommand::RenewOwner { domain: DOMAIN.into(), owner: generator.owner(), ttl_ns },
            (9, ..) => LockCommand::ReleaseOwner { domain: DOMAIN.into(), owner: generator.owner() },
            (10, ..) => LockCommand::StillWaiting,
            _ => {
                let acquire = generator.acquire(ask);
                self.memory.asks.insert(ask, (acquire.lock.clone(), Arc::clone(&acquire.owner)));
                LockCommand::Acquire(acquire)
            }
        }
    }

    fn apply(&mut self, command: Option<Command>) -> Checked {
        self.sequence += u64::from(command.is_some());
        let part = |command| Part::Commands {
            session: self.session,
            sequence: self.sequence,
            commands: Arc::new(vec![command]),
        };
        self.apply_parts(command.clone().map(part).into_iter().collect(), command)?;
        self.again.take().map_or(Ok(()), |again| self.apply(Some(again)))
    }

    fn apply_parts(&mut self, parts: Vec<Part>, command: Option<Command>) -> Checked {
        let has_time_passed = self.log.last().is_some_and(|last| last.stamp.0 < self.now);
        if has_time_passed && !parts.is_empty() && self.is_checked && !self.accounts.is_empty() {
            self.apply_parts(Vec::new(), None)?;
        }
        let foreseen = command.as_ref().filter(|_| self.is_checked).and_then(|command| self.denial_writes(command));
        let batch = Batch { stamp: ClusterTime(self.now), parts };
        let outcomes = self.machine.apply(&batch);
        self.log.push(batch);
        let (mut events, called) = (self.machine.take_lock_events(), self.machine.take_called_waiters());
        for (ask, acquired) in events.iter().filter_map(|event| event.granted) {
            let (lock, owner) = self.memory.asks[&ask].clone();
            self.memory.locks.push((lock, owner, acquired.token));
        }
        let applied = command.zip(outcomes.first()).map(|(command, outcome)| {
            let PartOutcome::Applied(outcomes) = outcome else { panic!("not applied: {outcome:?}") };
            let outcome = outcomes.to_vec().remove(0);
            self.remember(&command, &outcome);
            (command, outcome)
        });
        if !self.is_checked {
            return applied.map_or(Ok(()), |(command, outcome)| self.note_charged(&command, &outcome));
        }
        self.model.advance(self.now);
        if let [Part::SetDate(offset)] = self.log.last().unwrap().parts[..] {
            self.model.set_date(offset);
        }
        let Some((command, outcome)) = applied else {
            self.model.end_entry(&events, &called)?;
            return self.follow_accounts(None);
        };
        let outcome = &outcome;
        if let Command::ChangePolicies(_) = command {
            let rules = self.machine.rules();
            self.model.set_policies(rules.policies().map(|(id, .., policy)| (id, policy.clone())).collect())?;
        }
        self.model.heard();
        if let Command::Lock(LockCommand::RenewOwner { .. }) = command {
            // It frees nothing, so its grants were due before it, and its answer may count them.
            self.model.granted(&std::mem::take(&mut events))?;
        }
        let blocks = self.model.blocks_started();
        self.model.apply(&command, outcome)?;
        let is_missed = self.model.blocks_started() > blocks && matches!(foreseen, Some((_, false)));
        ensure(!is_missed, "a node would deny by itself, and start no block", || format!("{command:?}"))?;
        self.model.end_entry(&events, &called)?;
        self.accounts.denial_is_said_to_write =
            foreseen.filter(|(denial, _)| denial == outcome).map(|(_, writes)| writes);
        self.follow_accounts(Some((&command, outcome)))?;
        self.note_charged(&command, outcome)
    }

    fn follow_accounts(&mut self, applied: Option<(&Command, &Outcome)>) -> Checked {
        // Operations on keys come in rows, and the accounts are compared after the last.
        let is_in_row = matches!(applied, Some((Command::Key(_), _))) && !self.accounts.is_empty();
        if self.machine.feature_level() < INVOICES || is_in_row {
            return Ok(());
        }
        self.accounts.follow(&self.model, &self.machine, applied)?;
        self.model.note_accounts(&self.accounts);
        Ok(())
    }

    fn remember(&mut self, command: &Command, outcome: &Outcome) {
        self.again = command.with_other_calendars(outcome);
        self.memory.outcome = Some(outcome.clone());
        match (command, outcome) {
            (_, Outcome::Reservation(ReservationOutcome::Attempted(attempted))) => {
                self.memory.reservations.extend(attempted.reservation.map(|(id, _)| id));
            }
            (
                Command::Reservation(ReservationCommand::Lease(lease)),
                Outcome::Reservation(ReservationOutcome::Leased(leased)),
            ) if leased.hits > 0 => {
                self.memory.leases.push((lease.reservation, leased.hits));
            }
            (Command::Lock(LockCommand::Acquire(acquire)), Outcome::Lock(LockOutcome::Acquired(acquired))) => {
                self.memory.locks.push((acquire.lock.clone(), Arc::clone(&acquire.owner), acquired.token));
            }
            _ => {}
        }
    }

    fn follow_rules(&mut self) {
        let rules = self.machine.rules();
        if Arc::ptr_eq(&rules, &self.rules[0]) {
            return;
        }
        self.rules = [Arc::clone(&rules), Arc::clone(&self.rules[0])];
        self.reads.clear();
        for (client, plan) in CLIENTS.into_iter().flat_map(|client| PLANS.map(|plan| (client, plan))) {
            let descriptors = vec![Descriptor::of([("client_id", client), ("plan", plan), (PATH_KEY, PLAIN_PATH)])];
            let read =
                rules.match_request(&Request { domain: DOMAIN.into(), descriptors: Vec::into(descriptors), hits: 0 });
            if !self.reads.contains(&read) {
                self.reads.push(read);
            }
        }
    }

    /// Compares what every client has left, so that a wrong counter is found at the step that has caused it.
    fn read(&mut self) -> Checked {
        self.follow_rules();
        if !self.is_checked {
            return Ok(());
        }
        let (rules, now) = (&self.rules[0], ClusterTime(self.now));
        self.model.check_overrides(&rules.overrides().in_force().collect())?;
        for read in &mut self.reads {
            rules.date(now).into_iter().for_each(|date| rules.resolve_periods(read, date));
            let read = Command::Decide { revision: read.revision, charges: read.charges.clone() };
            let outcome = self.machine.evaluate(now, &read);
            let is_refused = matches!(outcome, Outcome::OverridesChanged { .. });
            ensure(!is_refused, "a current match is refused", || format!("{read:?}"))?;
            self.model.apply(&read, &outcome)?;
            self.accounts.apply(&self.model, &read, &outcome)?;
        }
        Ok(())
    }
}

//! The commands of a history that have costs, or that change accounts.

use quorate_limits::{
    AccountCommand, AccountPosition, Attempt, ClusterTime, Command, Date, Matched, Outcome, Owner, PeriodSpan,
    PolicyChange, Request, ReservationCommand, ReservationId,
};

use super::{DOMAIN, History};
use crate::adjusting::Adjusting;
use crate::model::Checked;

/// Few, so that different reports meet with one id.
const REPORT_IDS: u64 = 6;

impl History {
    pub(super) fn account_command(&mut self) -> Option<(&'static str, Command)> {
        let reservation = self.recent(|memory| &memory.reservations).unwrap_or(ReservationId(0));
        Some(match self.generator.below(20) {
            _ if self.generator.happens_with_invoices(25) => ("a report with an id", self.report()?.into()),
            _ if self.generator.happens_with_invoices(12) => {
                ("giving back", Command::Account(AccountCommand::GiveBack(self.memory.charged.pop()?)))
            }
            _ if self.generator.happens_with_invoices(3) => {
                ("a deletion of retired rows", Command::Account(self.forget_retired()?))
            }
            0..8 => {
                let (hits, costs) = (self.generator.happens(60).then(|| self.generator.hits()), self.generator.costs());
                let new = ReservationCommand::SettleCosts { reservation, hits, costs };
                let command = self.memory.settlement.take().filter(|_| self.generator.happens(15)).unwrap_or(new);
                self.memory.settlement = Some(command.clone());
                ("a settlement with costs", command.into())
            }
            8..16 => ("an adjustment", Command::Account(self.adjust()?)),
            16 => {
                let (policy, mut client) = (self.generator.policy_name(), self.generator.client());
                if self.generator.happens(20) {
                    "10.0.0.0/24".clone_into(&mut client[0].1);
                }
                ("a deletion of a client", Command::Account(AccountCommand::Forget { policy, client }))
            }
            17 => ("a list", Command::Account(AccountCommand::Advance)),
            _ if self.is_memory_short() => return None,
            _ => {
                let earlier = self.recent(|memory| &memory.policies)?;
                ("a policy that comes back", Command::ChangePolicies(PolicyChange::Put(Owner::Api, vec![earlier])))
            }
        })
    }

    /// Some are reports, and some of those have a time.
    pub(super) fn check(&mut self) -> Command {
        let request = self.generator.check();
        let request = self.generator.dated(request, self.machine.last_date());
        let Matched { revision, charges, .. } = self.matched(&request);
        Command::Decide { revision, charges }
    }

    /// A new adjustment, or an earlier one again. Now and then a new one has the id of another.
    fn adjust(&mut self) -> Option<AccountCommand> {
        let (earlier, rules) = (self.recent(|memory| &memory.adjustments), self.machine.rules());
        let (generator, policies) = (&mut self.generator, rules.policies().collect::<Vec<_>>());
        let (.., policy) = generator.one_of(Some(&policies).filter(|all| !all.is_empty())?);
        let new = Adjusting {
            policy: policy.name.clone(),
            client: generator.client(),
            limit: generator.one_of(&policy.limits).name,
            change: generator.account_change(),
            id: earlier.clone().filter(|_| generator.happens(5)).map_or(self.log.len().to_string(), |it| it.id),
            note: None,
            time: generator.time(self.machine.last_date()),
        };
        let mut adjusting = earlier.filter(|_| generator.happens(15)).unwrap_or(new);
        // A repetition may have another note.
        adjusting.note = generator.happens_with_invoices(40).then(|| format!("ticket {}", self.log.len()));
        self.memory.adjustments.push(adjusting.clone());
        adjusting.command(&rules, ClusterTime(self.now))
    }

    /// A new report, or an earlier one again.
    fn report(&mut self) -> Option<ReservationCommand> {
        let earlier = self.recent(|memory| &memory.reports).filter(|_| self.generator.happens(45));
        let (id, request) = earlier.unwrap_or_else(|| {
            let (id, request) = (self.generator.below(REPORT_IDS), self.generator.report());
            (id, self.generator.dated(request, self.machine.last_date()))
        });
        self.machine.rules().policies().next()?;
        let report = self.report_with_id(id, &request);
        self.memory.reports.push((id, request));
        // A node that has not applied the raise of the feature level sends the older command.
        let is_behind = self.generator.happens(25);
        Some(if is_behind {
            ReservationCommand::Attempt(report)
        } else {
            self.with_nonce(ReservationCommand::Report(report))
        })
    }

    pub(super) fn report_with_id(&mut self, id: u64, request: &Request) -> Box<Attempt> {
        let key = self.machine.rules().request_key("meter", DOMAIN, &id.to_string(), format!("{request:?}").as_bytes());
        Box::new(Attempt { key: Some(key), ..self.plain_attempt(request) })
    }

    /// Names some accounts of a policy, whether they are retired or not.
    fn forget_retired(&mut self) -> Option<AccountCommand> {
        let policy = self.generator.policy_name();
        let page = self.machine.accounts(&policy, AccountPosition::default())?;
        let rows = page
            .periods(PeriodSpan::Ended { after: Date(0), by: Date(u64::MAX) })
            .chain(page.periods(PeriodSpan::Open));
        let accounts = rows.map(|(position, _)| position.account).filter(|_| self.generator.happens(60)).collect();
        Some(AccountCommand::ForgetRetired { policy, accounts })
    }

    /// Asks as a node does before it denies a check by itself.
    pub(super) fn denial_writes(&self, command: &Command) -> Option<(Outcome, bool)> {
        let Command::Decide { charges, .. } = command else { return None };
        let outcome = self.machine.evaluate(ClusterTime(self.now), command);
        let Outcome::Decided(decision) = &outcome else { return None };
        let writes =
            (!decision.admitted).then(|| self.machine.denial_writes(ClusterTime(self.now), charges, decision))?;
        Some((outcome, writes))
    }

    /// Remembers what a node would give back if it had denied this check to a gateway.
    pub(super) fn note_charged(&mut self, command: &Command, outcome: &Outcome) -> Checked {
        let (Command::Decide { charges, .. }, Outcome::Decided(decision)) = (command, outcome) else { return Ok(()) };
        if !decision.admitted || !charges.iter().any(|charge| charge.terms().is_some() && !charge.is_report()) {
            return Ok(());
        }
        let given = self.machine.rules().charged_to_accounts(charges, decision);
        let checked = if self.is_checked { self.accounts.check_charged(&given) } else { Ok(()) };
        self.memory.charged.extend((!given.is_empty()).then_some(given));
        checked
    }
}

/// For a test that raises the feature level between a report and its retries.
#[cfg(test)]
impl History {
    /// The same report with this id whenever it is called, as the present feature level matches it.
    pub(crate) fn fixed_report(&mut self, id: u64) -> Box<Attempt> {
        let request = crate::Generator::new(id, DOMAIN, quorate_limits::feature_level::ACCOUNTS).report();
        self.follow_rules();
        self.rules[1] = self.machine.rules();
        self.report_with_id(id, &request)
    }

    pub(crate) fn send(&mut self, command: ReservationCommand) {
        self.apply(Some(command.into())).unwrap();
    }

    pub(crate) fn raise(&mut self, feature_level: u32) {
        self.apply_parts(vec![quorate_limits::Part::RaiseFeatureLevel(feature_level)], None).unwrap();
    }
}

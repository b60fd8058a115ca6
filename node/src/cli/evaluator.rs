//! Decides requests without a cluster, for `test` and `replay`: the node's matcher and state machine on a virtual clock.
//!
//! It writes the log entries that a leader would write. It must not know a rule of matching or counting.

use std::sync::Arc;

use quorate_api::PolicyFiles;
use quorate_limits::feature_level::LATEST;
use quorate_limits::{
    Batch, Charge, ClusterTime, Command, Consistency, Date, Decision, Matched, Outcome, OverrideChange,
    OverrideOutcome, OverrideRefusal, Owner, Part, PartOutcome, PolicyChange, PolicyConflict, PolicyName,
    PolicyOutcome, Request, Rules, Run, Sequence, SessionId, Settings, StateMachine,
};
use quorate_node_replica::admission::Verdict;
use quorate_node_server::http::conflict_text;

use super::Failure;

/// The number of requests that callers pass to [`Evaluator::decide`] at most. More would not stay in the CPU's cache.
pub(super) const BATCH_MAX: usize = 256;
/// The start of the year 2200. The state machine cannot be set to a date after 2262.
const CLOCK_END: Date = Date(7_258_118_400 * 1_000_000_000);
const START_TIME: ClusterTime = ClusterTime(1_000_000_000);
const NODE: u64 = 1;
const RUN: Run = Run { boot: 1, name: 1 };

#[derive(Debug, thiserror::Error)]
pub(super) enum EvaluatorError {
    #[error("a cluster would refuse these policies: {}", conflict_text(.0))]
    Policies(PolicyConflict),
    #[error("a cluster would refuse these overrides: {0}")]
    Overrides(OverrideRefusal),
    #[error("the virtual clock ends at {CLOCK_END}; use earlier times")]
    TooLate,
    #[error("the policies need more counters than any cluster can have; use fewer requests")]
    CountersFull,
    #[error("the state machine gave an unexpected answer; this is a bug, please report it: {0:?}")]
    Unexpected(Option<Box<Outcome>>),
}

impl From<EvaluatorError> for Failure {
    fn from(error: EvaluatorError) -> Self {
        match error {
            EvaluatorError::CountersFull | EvaluatorError::Unexpected(_) => Self::of(error),
            _ => Self::invalid(error),
        }
    }
}

/// # Errors
/// The virtual clock cannot reach this date.
pub(super) fn check_date(date: Date) -> Result<(), EvaluatorError> {
    if date < CLOCK_END { Ok(()) } else { Err(EvaluatorError::TooLate) }
}

pub(super) struct Evaluator {
    machine: StateMachine,
    session: SessionId,
    sequence: Sequence,
    start: Date,
    date: Date,
    /// Those of the last batch. Kept to reuse their memory.
    commands: Arc<Vec<Command>>,
}

impl Evaluator {
    /// A cluster with the policies and overrides of `files`, and no counters.
    pub fn new(files: &PolicyFiles, start: Date) -> Result<Self, EvaluatorError> {
        Self::with_counters_max(files, start, *Settings::COUNTERS_MAX_RANGE.end())
    }

    fn with_counters_max(files: &PolicyFiles, start: Date, counters_max: u64) -> Result<Self, EvaluatorError> {
        check_date(start)?;
        // The secret is fixed, so that every run gives the same result.
        let mut machine = StateMachine::new(Settings { secret: [0; 16], counters_max });
        let parts = vec![
            Part::RaiseFeatureLevel(LATEST),
            Part::SetDate(Some(start.offset_from(START_TIME))),
            Part::OpenNumberedSession { node: NODE, run: RUN, number: 1 },
        ];
        machine.apply(&Batch { stamp: START_TIME, parts });
        let session = SessionId::of(NODE, RUN, 1);
        let mut evaluator = Self { machine, session, sequence: 0, start, date: start, commands: Arc::default() };
        evaluator.load(files)?;
        evaluator.advance_to(start)?;
        Ok(evaluator)
    }

    fn load(&mut self, files: &PolicyFiles) -> Result<(), EvaluatorError> {
        let mut policies = files.policies.clone();
        let mut overrides = files.overrides.clone();
        for policy in policies.iter_mut().filter(|policy| policy.options.consistency == Consistency::Leased) {
            // An override that does not fit the policy as it is written must not gain an effect.
            let PolicyName { namespace, name } = &policy.name;
            overrides
                .retain(|it| it.name.namespace != *namespace || it.policy != *name || it.limits_in(policy).is_ok());
            // What leases admit depends on the nodes that get the requests.
            policy.options.consistency = Consistency::Exact;
        }
        match self.apply_one(Command::ChangePolicies(PolicyChange::Put(Owner::Files, policies))) {
            Some(Outcome::Policies(PolicyOutcome::Applied { .. })) => {}
            Some(Outcome::Policies(PolicyOutcome::Conflict(conflict))) => {
                return Err(EvaluatorError::Policies(conflict));
            }
            other => return Err(EvaluatorError::Unexpected(other.map(Box::new))),
        }
        let change = OverrideChange { owner: Owner::Files, put: overrides, delete: Vec::new() };
        match self.apply_one(Command::ChangeOverrides(change)) {
            Some(Outcome::Overrides(OverrideOutcome::Applied { .. })) => Ok(()),
            Some(Outcome::Overrides(OverrideOutcome::Refused(refusal))) => Err(EvaluatorError::Overrides(refusal)),
            other => Err(EvaluatorError::Unexpected(other.map(Box::new))),
        }
    }

    pub fn rules(&self) -> Arc<Rules> {
        self.machine.rules()
    }

    /// See [`StateMachine::counters`].
    pub fn counters(&self) -> usize {
        self.machine.counters()
    }

    /// Moves the clock forward. A leap of years costs no more than one of seconds.
    pub fn advance_to(&mut self, date: Date) -> Result<(), EvaluatorError> {
        check_date(date)?;
        self.date = self.date.max(date);
        let stamp = self.now();
        // Overrides must expire before the next request is matched, and one entry ends only some of them.
        while self.machine.next_expiry().is_some_and(|due| due <= stamp) {
            self.machine.apply(&Batch { stamp, parts: Vec::new() });
        }
        Ok(())
    }

    /// Decides and charges requests in their order, all at the present time. `visit` gets the index of each, its charges and
    /// its decision. Those without charges come first: they are unmatched, or denied for the length of their path.
    pub fn decide(
        &mut self,
        requests: &[Request],
        mut visit: impl FnMut(usize, &[Charge], &Decision),
    ) -> Result<(), EvaluatorError> {
        let rules = self.rules();
        let commands = Arc::make_mut(&mut self.commands);
        commands.clear();
        let mut indexes = Vec::with_capacity(requests.len());
        for (index, request) in requests.iter().enumerate() {
            if rules.has_too_long_path(request) {
                visit(index, &[], &Decision { admitted: false, ..Decision::default() });
                continue;
            }
            let Matched { revision, charges, .. } = match_at(&rules, request, self.date);
            if charges.is_empty() {
                visit(index, &[], &Decision { admitted: true, ..Decision::default() });
            } else {
                commands.push(Command::Decide { revision, charges });
                indexes.push(index);
            }
        }
        if indexes.is_empty() {
            return Ok(());
        }
        let Some(PartOutcome::Applied(outcomes)) = self.apply() else { return Err(EvaluatorError::Unexpected(None)) };
        let mut outcomes = outcomes.iter();
        for (index, command) in indexes.into_iter().zip(self.commands.iter()) {
            match (command, outcomes.next()) {
                (Command::Decide { charges, .. }, Some(Outcome::Decided(decision))) => visit(index, charges, &decision),
                (_, Some(Outcome::CountersFull(_))) => return Err(EvaluatorError::CountersFull),
                // Nothing changes between matching and applying, so no check needs a second round.
                (_, other) => return Err(EvaluatorError::Unexpected(other.map(Box::new))),
            }
        }
        Ok(())
    }

    /// What a node would answer from, for a decision that was made at the present time.
    pub fn verdict(&self, request: &Request, decision: Decision) -> Verdict {
        let rules = self.rules();
        let matched = match_at(&rules, request, self.date);
        Verdict::new(rules, matched, decision)
    }

    fn now(&self) -> ClusterTime {
        ClusterTime(START_TIME.0 + (self.date.0 - self.start.0))
    }

    fn apply_one(&mut self, command: Command) -> Option<Outcome> {
        self.commands = Arc::new(vec![command]);
        let PartOutcome::Applied(outcomes) = self.apply()? else { return None };
        outcomes.iter().next()
    }

    /// Applies `commands` as one log entry.
    fn apply(&mut self) -> Option<PartOutcome> {
        self.sequence += 1;
        let commands = Arc::clone(&self.commands);
        let part = Part::Commands { session: self.session, sequence: self.sequence, commands };
        self.machine.apply_unreplicated(&Batch { stamp: self.now(), parts: vec![part] }).pop()
    }
}

fn match_at(rules: &Rules, request: &Request, date: Date) -> Matched {
    let mut matched = rules.match_request(request);
    if matched.needs_date {
        rules.resolve_periods(&mut matched, date);
    }
    matched
}

#[cfg(test)]
mod tests {
    use quorate_api::files::parse_files;
    use quorate_limits::{KeyMatch, QuotaOverride, ValueMatch};

    use super::*;

    fn per_minute(limit: u64) -> PolicyFiles {
        let policy = serde_json::json!({
            "apiVersion": "quorate.dev/v1alpha1", "kind": "QuotaPolicy", "metadata": {"name": "p"},
            "spec": {"limits": [{"limit": limit, "window": "1m"}]},
        });
        parse_files([("p.yaml", policy.to_string().as_bytes())]).unwrap()
    }

    fn clients(numbers: std::ops::Range<u64>) -> Vec<Request> {
        numbers.map(|number| Request::of_client(&number.to_string())).collect()
    }

    #[test]
    fn full_state_is_an_error_and_no_denial() {
        let mut evaluator = Evaluator::with_counters_max(&per_minute(1), Date(0), 10).unwrap();
        let result = evaluator.decide(&clients(0..20), |_, _, decision| assert!(decision.admitted));
        assert!(matches!(result, Err(EvaluatorError::CountersFull)), "{result:?}");
    }

    #[test]
    fn expired_counters_are_swept() {
        let mut evaluator = Evaluator::new(&per_minute(1), Date(0)).unwrap();
        for hour in 0..500 {
            evaluator.advance_to(Date::from_seconds(hour * 3600)).unwrap();
            evaluator.decide(&clients(hour * 10..hour * 10 + 10), |_, _, _| ()).unwrap();
        }
        assert!(evaluator.counters() < 500, "{} of 5000 are left", evaluator.counters());
    }

    #[test]
    fn hundreds_of_overrides_expire_at_the_same_instant() {
        let end = Date::from_seconds(1000);
        let mut files = per_minute(0);
        files.overrides.extend((0..300).map(|number| QuotaOverride {
            name: PolicyName { namespace: "default".to_owned(), name: format!("o{number}") },
            policy: "p".to_owned(),
            expires_at: Some(end),
            priority: 0,
            limits: Vec::new(),
            matches: vec![KeyMatch { key: "client_id".to_owned(), value: ValueMatch::Exact(format!("{number}")) }],
        }));
        let admitted = |evaluator: &mut Evaluator| {
            let mut count = 0;
            evaluator.decide(&clients(0..300), |_, _, decision| count += u32::from(decision.admitted)).unwrap();
            count
        };
        let mut evaluator = Evaluator::new(&files, Date(end.0 - 1)).unwrap();
        assert_eq!(admitted(&mut evaluator), 300);
        evaluator.advance_to(end).unwrap();
        assert_eq!(admitted(&mut evaluator), 0);
        assert_eq!(admitted(&mut Evaluator::new(&files, end).unwrap()), 0);
    }
}

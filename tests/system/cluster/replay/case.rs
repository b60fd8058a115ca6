//! Policies, overrides and requests, and how the model decides them.

use std::fmt;

use quorate_api::spec::{OverrideDocument, PolicyDocument};
use quorate_limits::feature_level::LATEST;
use quorate_limits::{Algorithm, Consistency, Date, Enforcement, Limit, Policy, PolicyName, QuotaOverride, Request};
use quorate_model::{Generator, History, Verdict, Violation};
use serde_json::{Value, json};

pub const POLICIES: &str = "policies.json";
pub const MILLISECOND: u64 = 1_000_000;
pub const SECOND: u64 = 1000 * MILLISECOND;
const STEPS: usize = 25;
/// Shortly before a month ends in UTC, a year ends in Kathmandu, and the clocks go back on Lord Howe Island.
const STARTS: [&str; 3] = ["2027-01-31T23:59:30Z", "2027-12-31T18:14:30Z", "2027-04-03T14:59:30Z"];
/// In other networks than the generator's clients. The last two share one.
const STRANGERS: [&str; 3] = ["10.0.1.1", "fd00::1", "fd00::2"];

pub struct Case {
    seed: u64,
    /// Sorted by name.
    pub policies: Vec<Policy>,
    overrides: Vec<QuotaOverride>,
    pub start: Date,
    pub steps: Vec<Step>,
}

pub struct Step {
    pub after_ns: u64,
    /// It has one descriptor.
    pub request: Request,
    pub times: usize,
}

pub struct Decided<'a> {
    pub date: Date,
    pub request: &'a Request,
    pub verdict: Verdict,
}

/// The keys of a request with their values.
pub fn entries(request: &Request) -> Value {
    request.descriptors[0].entries.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect()
}

impl Case {
    /// One policy with these limits, and no steps.
    pub fn of_limits(limits: &Value) -> Self {
        let document = json!({"apiVersion": "quorate.dev/v1alpha1", "kind": "QuotaPolicy", "metadata": {"name": "p"},
            "spec": {"limits": limits}});
        let policies = vec![quorate_api::parse_policy(document.to_string().as_bytes(), false).unwrap()];
        Self { seed: 0, policies, overrides: Vec::new(), start: Date::parse(STARTS[0]).unwrap(), steps: Vec::new() }
    }

    pub fn of_single_hits(seed: u64) -> Self {
        Self::random(seed, &[1, 1, 2, 4, 12], |generator| generator.request(1))
    }

    /// With costs, reads and refunds too.
    pub fn of_any_amounts(seed: u64) -> Self {
        Self::random(seed, &[1, 1, 1, 4], |generator| {
            let hits = generator.signed_hits();
            let mut request = generator.request(hits);
            generator.spend(&mut request, false);
            request
        })
    }

    fn random(seed: u64, times: &[usize], request: fn(&mut Generator) -> Request) -> Self {
        let mut generator = Generator::new(seed, "default", LATEST);
        generator.vary_keys();
        match seed % 4 {
            0 => generator.favour_accounts(),
            1 => generator.favour_lockouts(),
            _ => {}
        }
        let start = Date::parse(generator.one_of(&STARTS)).unwrap();
        let mut case = Self { seed, policies: Vec::new(), overrides: Vec::new(), start, steps: Vec::new() };
        // In a file, only its name makes a policy a fallback.
        for (namespace, name, percent) in [("default", "p", 100), ("default", "q", 50), ("quorate", "default", 50)] {
            if generator.happens(percent) {
                case.add_policy(&mut generator, &PolicyName { namespace: namespace.into(), name: name.into() });
            }
        }
        // Whole seconds often meet the end of a window or of an override exactly.
        let precision = generator.one_of(&[MILLISECOND, SECOND]);
        for _ in 0..STEPS {
            let mut request = request(&mut generator);
            request.descriptors.truncate(1);
            request.descriptors[0].limit = None;
            // A unit that no policy has would fail the step of a test file.
            let is_known =
                |unit| case.policies.iter().flat_map(|it| &it.limits).any(|it| it.unit.as_deref() == Some(unit));
            let costs = request.descriptors[0].costs.iter().filter(|(unit, _)| is_known(*unit)).collect();
            request.descriptors[0].costs = costs;
            if generator.happens(15) {
                let client = request.descriptors[0].entries.iter_mut().find(|(key, _)| key == "client_id").unwrap();
                client.1 = generator.one_of(&STRANGERS).into();
            }
            let after_ns = generator.span() / precision * precision;
            case.steps.push(Step { after_ns, request, times: generator.one_of(times) });
        }
        case
    }

    /// The generator also makes objects that no file may have. Those are left out.
    fn add_policy(&mut self, generator: &mut Generator, name: &PolicyName) {
        let valid = |_| Policy::try_from(&PolicyDocument::from(&generator.policy(name.clone()))).ok();
        // Few requests must reach a limit, and the generator seldom makes a balance that they use up.
        let wants_balance = self.seed.is_multiple_of(12);
        let is_reached = |it: &Limit| {
            it.limit <= 30 && (!wants_balance || (it.algorithm == Algorithm::Balance && it.unit.is_none() && !it.soft))
        };
        let policy = (0..10_000).filter_map(valid).find(|it| it.limits.iter().any(is_reached)).unwrap();
        for _ in 0..generator.below(4) {
            let name = PolicyName { namespace: name.namespace.clone(), name: format!("o{}", self.overrides.len()) };
            let expires_at = generator.happens(60).then(|| Date(self.start.0 + generator.below(90) * SECOND));
            let object = QuotaOverride { name, expires_at, ..generator.quota_override(&policy, self.start) };
            self.overrides.extend(QuotaOverride::try_from(&OverrideDocument::from(&object)));
        }
        self.policies.push(policy);
    }

    pub fn policy(&self, name: &PolicyName) -> &Policy {
        self.policies.iter().find(|policy| policy.name == *name).unwrap()
    }

    /// The content of [`POLICIES`].
    pub fn documents(&self) -> String {
        let policies = self.policies.iter().map(|it| json!(PolicyDocument::from(it)));
        let overrides = self.overrides.iter().map(|it| json!(OverrideDocument::from(it)));
        policies.chain(overrides).collect::<Value>().to_string()
    }

    /// Decides each request. Shadow policies get the enforcement `shadows`.
    pub fn decide(&self, shadows: Enforcement) -> Vec<Decided<'_>> {
        self.try_to_decide(shadows).unwrap_or_else(|violation| panic!("{self}\n{violation}"))
    }

    fn try_to_decide(&self, shadows: Enforcement) -> Result<Vec<Decided<'_>>, Violation> {
        let mut policies = self.policies.clone();
        policies.iter_mut().filter(|it| it.enforcement == Enforcement::Shadow).for_each(|it| it.enforcement = shadows);
        // Both commands count a leased policy exactly. As on a node, an override that would make it soft has no effect.
        let mut overrides = self.overrides.clone();
        for policy in policies.iter_mut().filter(|it| it.options.consistency == Consistency::Leased) {
            policy.options.consistency = Consistency::Exact;
            overrides.retain(|it| it.policy_name() != policy.name || it.limits.iter().all(|it| it.soft != Some(true)));
        }
        let mut history = History::given(policies, overrides, self.start)?;
        let mut date = self.start;
        let mut decided = Vec::new();
        for Step { after_ns, request, times } in &self.steps {
            history.wait(*after_ns)?;
            date.0 += after_ns;
            for _ in 0..*times {
                decided.push(Decided { date, request, verdict: history.decide(request)? });
            }
        }
        Ok(decided)
    }
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "seed {}, from {}: {}", self.seed, self.start, self.documents())?;
        self.steps.iter().take(STEPS).try_for_each(|Step { after_ns, request, times }| {
            writeln!(
                f,
                "after {} ms, {times} times {} hits: {}",
                after_ns / MILLISECOND,
                request.hits,
                entries(request)
            )
        })
    }
}

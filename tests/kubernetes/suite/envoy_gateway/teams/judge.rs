//! What users may expect of a binding's status, given what the routes answer.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::remedies::after;
use super::{Key, Step, items, key_of, text};

/// Reasons that end without a person.
const PENDING: [&str; 3] = ["WaitingForGateway", "Spreading", "NotSent"];

/// What the requests of a new client get on one path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Answer {
    Limited,
    Unlimited,
    /// 500, from Envoy Gateway.
    Broken,
    /// 503: a cluster refuses the request, or cannot be reached.
    Refused,
    NotFound,
}

#[derive(Clone, Debug, Default)]
pub struct Observation {
    /// With their status.
    pub bindings: Vec<Value>,
    /// For each path, by Gateway, team and route. A route that does not name the Gateway is absent.
    pub answers: BTreeMap<[String; 3], Vec<Answer>>,
    /// The objects that have had a warning Event, with its reason.
    pub warned: BTreeSet<(Key, String)>,
}

fn enforced(status: &Value) -> &Value {
    items(&status["conditions"]).find(|it| it["type"] == "Enforced").unwrap_or(&Value::Null)
}

fn routes(binding: &Value) -> impl Iterator<Item = &str> {
    items(&binding["spec"]["targetRefs"]).map(|target| text(&target["name"]))
}

impl Observation {
    /// The messages that ask a binding's owner to act.
    pub(super) fn advice(&self) -> impl Iterator<Item = (Key, String)> {
        self.bindings.iter().flat_map(|binding| {
            let problem = Some(enforced(&binding["status"])).filter(|it| it["status"] == "False");
            let warnings = items(&binding["status"]["warnings"]).filter(|it| it["reason"] == "DisplacesPolicy");
            problem.into_iter().chain(warnings).map(|it| (key_of(binding), text(&it["message"]).to_owned()))
        })
    }

    /// The error says what has not settled after this step, or where status and traffic disagree.
    pub fn judge(&self, step: &Step, before: &Self) -> Result<(), String> {
        for binding in &self.bindings {
            self.judge_binding(binding).map_err(|why| format!("{:?}: {why}", key_of(binding)))?;
        }
        for (place @ [_, team, route], answers) in &self.answers {
            let is_warned = |reason: &str| self.warned.contains(&(super::key("HTTPRoute", team, route), reason.into()));
            let is_bound = |it: &Value| it["metadata"]["namespace"] == **team && routes(it).any(|name| name == route);
            let is_right = if self.bindings.iter().any(is_bound) {
                answers.iter().all(|it| *it == Answer::Limited) || is_warned("QuotaNotEnforced")
            } else {
                answers.iter().all(|it| ![Answer::Limited, Answer::Refused].contains(it)) || is_warned("NoQuotaBinding")
            };
            if !is_right {
                return Err(format!("{place:?} answers {answers:?}, and has no Event"));
            }
            let mut then_and_now = before.answers.get(place).into_iter().flatten().zip(answers);
            let is_lifted = then_and_now.any(|pair| pair == (&Answer::Limited, &Answer::Unlimited));
            // A binding that is not enforced reports that instead of the warning about rules. A route that has lost its
            // binding has an Event instead.
            let key = super::key("HTTPRoute", team, route);
            let mut bound = before.bindings.iter().filter(|it| is_bound(it)).peekable();
            let was_reported = step.routes_with_entry.contains(&key)
                && (bound.peek().is_some() || before.warned.contains(&(key, "NoQuotaBinding".into())))
                && bound.all(|it| enforced(&it["status"])["status"] == "False");
            if step.adds_policy && is_lifted && !was_reported && !before.has_warned_of_rules(team, route) {
                return Err(format!("a new policy has lifted the quota of {place:?}"));
            }
        }
        match &step.remedy_of {
            Some(followed) if self.advice().any(|advice| advice == *followed) => Err(format!("still {followed:?}")),
            _ => Ok(()),
        }
    }

    /// The operator cannot hold the rules of a route whose entry is in a user's policy.
    fn has_warned_of_rules(&self, team: &str, route: &str) -> bool {
        let warnings = self.bindings.iter().flat_map(|binding| items(&binding["status"]["warnings"]));
        warnings.map(|warning| text(&warning["message"])).any(|message| {
            message.contains(&format!("HTTPRoute {route} would lift")) && message.contains(&format!("Policy {team}/"))
        })
    }

    fn judge_binding(&self, binding: &Value) -> Result<(), String> {
        let (status, team) = (&binding["status"], text(&binding["metadata"]["namespace"]));
        if status["observedGeneration"] != binding["metadata"]["generation"] {
            return Err("its status is outdated".to_owned());
        }
        let of_route = |gateway: &str, route: &str| self.answers.get(&[gateway, team, route].map(ToOwned::to_owned));
        if enforced(status)["status"] == "True" {
            let is_served = |route: &str| super::GATEWAYS.iter().any(|gateway| of_route(gateway, route).is_some());
            let has_problem = items(&status["ancestors"]).any(|it| enforced(it)["status"] != "True");
            if has_problem || !routes(binding).all(is_served) {
                return Err("it is enforced, but not on all its routes".to_owned());
            }
        }
        for ancestor in items(&status["ancestors"]) {
            let (gateway, condition) = (text(&ancestor["ancestorRef"]["name"]), enforced(ancestor));
            let message = text(&condition["message"]);
            let named = after(message, "HTTPRoute ").and_then(|name| name.rsplit('/').next());
            let concerned = routes(binding).filter(|route| named.is_none_or(|named| named == *route));
            let answers: Vec<_> = concerned.filter_map(|route| of_route(gateway, route)).flatten().copied().collect();
            let is_true = match (text(&condition["status"]), text(&condition["reason"])) {
                ("True", _) => answers.iter().all(|it| *it == Answer::Limited),
                (_, reason) if PENDING.contains(&reason) => false,
                _ => describes(message, &answers) && message.contains("; "),
            };
            if !is_true {
                return Err(format!("under {gateway} the answers are {answers:?}, but it says {condition}"));
            }
        }
        Ok(())
    }
}

/// Whether the message says what these requests get. Another policy may break a route besides.
fn describes(message: &str, answers: &[Answer]) -> bool {
    use Answer::{Broken, Limited, NotFound, Refused, Unlimited};
    let only = |allowed: &[Answer]| answers.iter().all(|answer| allowed.contains(answer));
    let Some((_, said)) = message.strip_prefix("requests on HTTPRoute ").and_then(|rest| rest.split_once(' ')) else {
        return only(&[NotFound]) || !message.contains("HTTPRoute ") && answers.contains(&NotFound);
    };
    [
        ("are limited, but", only(&[Limited, Broken])),
        ("are not limited", only(&[Unlimited, Broken])),
        ("are limited only on some rules", only(&[Limited, Unlimited, Broken])),
        // The other binding says what they get.
        ("follow another binding", only(&[Limited, Unlimited, Broken]) || said.contains("the older QuotaBinding")),
        ("may fail", true),
        ("fail", only(&[Broken, Refused])),
    ]
    .into_iter()
    .any(|(words, holds)| said.starts_with(words) && holds)
}

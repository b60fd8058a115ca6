//! Two teams and the owner of their Gateways change objects at random, and judge each binding by what its routes answer.
//!
//! It knows neither the operator nor an API server, so the operator's own tests include it too, with a model of Envoy Gateway.

mod changes;
mod judge;
mod objects;
mod remedies;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::Value;

pub use self::judge::{Answer, Observation};

pub const TEAMS: [&str; 2] = ["red", "blue"];
pub const ROUTES: [&str; 2] = ["r1", "r2"];
/// Each route has a rule for each of these paths.
pub const PATHS: [&str; 3] = ["/one", "/two", "/"];
pub const GATEWAY_NAMESPACE: &str = "envoy-gateway-system";
/// The first always exists.
pub const GATEWAYS: [&str; 2] = ["public", "second"];
/// The requests that each policy admits for a client.
pub const LIMIT: usize = 1;

/// The kind, namespace and name of an object.
pub type Key = [String; 3];

#[derive(Clone, Debug)]
pub enum Change {
    Apply(Value),
    Delete(Key),
}

/// Changes that are made together.
#[derive(Clone, Debug)]
pub struct Step {
    pub changes: Vec<Change>,
    /// The binding and the message whose remedy this is.
    pub remedy_of: Option<(Key, String)>,
    /// Whether it only adds an extension policy.
    pub adds_policy: bool,
    /// The routes that a team's own policy with an entry targets as a whole.
    pub routes_with_entry: BTreeSet<Key>,
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for change in &self.changes {
            match change {
                Change::Apply(object) => {
                    write!(f, "apply {} {} {}; ", object["kind"], object["metadata"], object["spec"])?;
                }
                Change::Delete(key) => write!(f, "delete {key:?}; ")?,
            }
        }
        self.remedy_of.iter().try_for_each(|(_, message)| write!(f, "because {message}"))
    }
}

pub struct Teams {
    random: StdRng,
    /// What they have applied.
    pub objects: BTreeMap<Key, Value>,
}

impl Teams {
    pub fn new(seed: u64) -> Self {
        Self { random: StdRng::seed_from_u64(seed), objects: BTreeMap::new() }
    }

    /// Gives each team its routes, and the first of them a quota.
    pub fn first_step(&mut self) -> Step {
        let of_team = |team| {
            let routes = ROUTES.map(|name| objects::route(team, name, &["one"], &GATEWAYS[..1], "llm"));
            let quota = [objects::policy(team, "quota", "red"), objects::binding(team, "b1", &ROUTES[..1], "red")];
            routes.into_iter().chain(quota)
        };
        let all = TEAMS.into_iter().flat_map(of_team).chain([objects::cluster("red", &TEAMS)]);
        self.record(all.map(Change::Apply).collect(), None)
    }

    /// Follows a message of a binding, or makes a random change.
    pub fn next_step(&mut self, seen: &Observation) -> Step {
        let messages: Vec<_> = seen.advice().collect();
        if let Some((binding, message)) = messages.choose(&mut self.random).cloned()
            && self.random.random_bool(0.4)
        {
            let changes = self.follow(&binding, &message);
            return self.record(changes, Some((binding, message)));
        }
        let change = self.any_change();
        self.record(vec![change], None)
    }

    fn record(&mut self, changes: Vec<Change>, remedy_of: Option<(Key, String)>) -> Step {
        let is_new_policy =
            |object: &Value| object["kind"] == "EnvoyExtensionPolicy" && !self.objects.contains_key(&key_of(object));
        let adds_policy = matches!(&changes[..], [Change::Apply(object)] if is_new_policy(object));
        for change in &changes {
            match change {
                Change::Apply(object) => self.objects.insert(key_of(object), object.clone()),
                Change::Delete(key) => self.objects.remove(key),
            };
        }
        Step { changes, remedy_of, adds_policy, routes_with_entry: self.routes_with_entry() }
    }

    fn routes_with_entry(&self) -> BTreeSet<Key> {
        let mut routes = BTreeSet::new();
        for ([_, team, _], policy) in &self.objects {
            if items(&policy["spec"]["extProc"]).any(remedies::is_entry) {
                let targets = items(&policy["spec"]["targetRefs"]).filter(|it| it["sectionName"].is_null());
                routes.extend(targets.map(|it| key(text(&it["kind"]), team, text(&it["name"]))));
            }
        }
        routes
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        *choices.choose(&mut self.random).unwrap()
    }
}

pub fn key(kind: &str, namespace: &str, name: &str) -> Key {
    [kind, namespace, name].map(ToOwned::to_owned)
}

pub fn key_of(object: &Value) -> Key {
    [&object["kind"], &object["metadata"]["namespace"], &object["metadata"]["name"]].map(|it| text(it).to_owned())
}

pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

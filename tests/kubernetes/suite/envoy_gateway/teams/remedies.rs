//! Does what a binding's message says. It reads only the message and the teams' own objects.

use serde_json::{Value, json};

use super::objects::{self, target};
use super::{Change, GATEWAY_NAMESPACE, GATEWAYS, Key, TEAMS, Teams, items, key, text};

const EXTENSION: &str = "EnvoyExtensionPolicy";

/// The word that follows the first `start`.
pub fn after<'a>(message: &'a str, start: &str) -> Option<&'a str> {
    message.split_once(start)?.1.split([' ', ',', ';', ':']).next()
}

fn named(message: &str, kind: &str) -> Key {
    let (namespace, name) = after(message, &format!("{kind} ")).and_then(|it| it.split_once('/')).expect(message);
    key(kind, namespace, name)
}

pub(super) fn is_entry(processor: &Value) -> bool {
    processor["backendRefs"][0]["port"] == 8081
}

impl Teams {
    /// Panics if the message offers nothing that a team could do.
    pub(super) fn follow(&self, binding: &Key, message: &str) -> Vec<Change> {
        let (team, mut binding) = (binding[1].as_str(), self.objects[binding].clone());
        let cluster = text(&binding["spec"]["clusterRef"]["namespace"]).to_owned();
        let route = after(message, "HTTPRoute ").and_then(|name| name.rsplit('/').next()).unwrap_or_default();
        let says = |words| message.contains(words);
        let one = if let Some((_, entry)) = message.split_once("spec.extProc: ") {
            return self.paste(message, [team, route], serde_json::from_str(entry).expect(message));
        } else if says("remove the entry from the policy") {
            let mut policy = self.objects[&named(message, EXTENSION)].clone();
            policy["spec"].as_object_mut().unwrap().remove("extProc");
            policy
        } else if says("remove the route from one of the two") {
            binding["spec"]["targetRefs"].as_array_mut().unwrap().retain(|target| target["name"] != route);
            binding
        } else if says("create the cluster") || says("create it again") || says("allowedNamespaces") {
            objects::cluster(&cluster, &TEAMS)
        } else if says("correct it, or add a policy") {
            binding["spec"]["domain"] = team.into();
            let policy = objects::policy(team, &format!("in-{cluster}"), &cluster);
            return vec![Change::Apply(binding), Change::Apply(policy)];
        } else if says("rejects SecurityPolicy") {
            return vec![Change::Delete(named(message, "SecurityPolicy"))];
        } else if says("correct that, here or in the Gateway's policy") {
            let is_it = |key: &Key| *key == named(message, EXTENSION) || key[1] == GATEWAY_NAMESPACE;
            let invalid =
                self.objects.iter().filter(|(key, it)| is_it(key) && it["spec"]["lua"] == objects::lua(false));
            let corrected = invalid.map(|(_, policy)| {
                let mut policy = policy.clone();
                policy["spec"]["lua"] = objects::lua(true);
                Change::Apply(policy)
            });
            return corrected.collect();
        } else if says("has not accepted HTTPRoute") || message.starts_with("Gateway ") {
            objects::gateway(&TEAMS)
        } else if says("does not exist; create it") || says("correct the route") {
            objects::route(team, route, &[], &GATEWAYS[..1], "llm")
        } else {
            panic!("no remedy in: {message}")
        };
        vec![Change::Apply(one)]
    }

    fn paste(&self, message: &str, [team, route]: [&str; 2], entry: Value) -> Vec<Change> {
        let mut policy = self.objects[&named(message, EXTENSION)].clone();
        let mut own_target = target("HTTPRoute", route);
        if message.contains("copy them into a policy for the route") {
            // The Gateway's processor is in another namespace, and this team has no grant for it.
            let copy = json!({"backendRefs": [{"name": "llm", "port": 8080}], "failOpen": true});
            let spec = json!({"targetRefs": [own_target], "extProc": [copy, entry]});
            return vec![Change::Apply(objects::envoy_policy(EXTENSION, [team, &format!("both-{route}")], &spec))];
        }
        let others = items(&policy["spec"]["extProc"]).filter(|processor| !is_entry(processor));
        let processors: Vec<_> = others.cloned().chain([entry]).collect();
        if !message.contains("so split it") {
            policy["spec"]["extProc"] = processors.into();
            return vec![Change::Apply(policy)];
        }
        if let Some(rule) = after(message, "give the rule ") {
            own_target["sectionName"] = rule.into();
        }
        let spec = json!({"targetRefs": [own_target], "lua": policy["spec"]["lua"], "extProc": processors});
        let copy = objects::envoy_policy(EXTENSION, [team, &format!("split-{route}")], &spec);
        let rest = super::ROUTES.into_iter().filter(|other| *other != route).map(|other| target("HTTPRoute", other));
        policy["spec"] = json!({"targetRefs": rest.collect::<Vec<_>>(), "lua": policy["spec"]["lua"]});
        vec![Change::Apply(copy), Change::Apply(policy)]
    }
}

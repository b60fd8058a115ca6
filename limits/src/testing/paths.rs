//! Policies with path templates.

use proptest::prelude::*;

use super::*;
use crate::base::level::LATEST;
use crate::{PATH_BYTES_MAX, PathTemplate};

fn on_path(name: &str, template: &str) -> Policy {
    let value = ValueMatch::Template(PathTemplate::parse(template).unwrap());
    Policy { matches: vec![KeyMatch { key: "path".to_owned(), value }], ..policy(name) }
}

fn world_with(policies: Vec<Policy>) -> World {
    let mut world = World::new(policies);
    world.raise(LATEST);
    world
}

fn to_path(path: &str) -> Request {
    request(1, &[&[("client_id", "bob"), ("path", path)]])
}

fn matched(world: &World, request: &Request) -> Vec<String> {
    let rules = world.machine.rules();
    let matched = rules.match_request(request);
    assert_eq!(rules.match_in_steps(request).last().flatten().as_ref(), Some(&matched));
    matched.charges.iter().map(|charge| rules.policy(charge.policy).unwrap().name.name.clone()).collect()
}

#[test]
fn ambiguous_path_is_counted_by_the_template_and_by_the_fallback() {
    let fallback = Policy { options: PolicyOptions { fallback: true, ..PolicyOptions::default() }, ..policy("all") };
    let world = world_with(vec![fallback, on_path("public", "/public/**")]);
    assert_eq!(matched(&world, &to_path("/public/a.css")), ["public"]);
    assert_eq!(matched(&world, &to_path("/public/../admin")), ["all", "public"]);
    assert_eq!(matched(&world, &to_path("/admin")), ["all"]);
}

#[test]
fn template_reads_the_whole_path_up_to_its_bound() {
    let world = world_with(vec![on_path("export", "/users/*/export"), on_path("other", "/other")]);
    let shadowed = world_with(vec![Policy { enforcement: Enforcement::Shadow, ..on_path("other", "/other") }]);
    for (bytes, expected) in [(PATH_BYTES_MAX, &["export"][..]), (PATH_BYTES_MAX + 1, &["export", "other"])] {
        let mut request = to_path("shortened");
        let path = format!("{:/>bytes$}?query", "/users/1/export");
        request.descriptors[0].whole_paths.add("path", path.as_bytes());
        assert_eq!(matched(&world, &request), expected);
        assert_eq!(world.machine.rules().has_too_long_path(&request), bytes > PATH_BYTES_MAX);
        assert!(!shadowed.machine.rules().has_too_long_path(&request));
    }
}

proptest! {
    #[test]
    fn index_finds_what_each_template_matches(
        templates in prop::collection::vec(r"(/(a|B|\*|\{id\})){1,3}(/\*\*)?", 1..10),
        path in r"((/|%2F)(A|b|\.\.|a;b|)){0,4}",
    ) {
        let policies: Vec<_> = templates.iter().enumerate().map(|(at, it)| on_path(&at.to_string(), it)).collect();
        let matching = policies.iter().filter(|policy| policy.matches[0].holds(Some(&path)));
        let expected: Vec<_> = matching.map(|policy| policy.name.name.clone()).collect();
        prop_assert_eq!(matched(&world_with(policies), &to_path(&path)), expected);
    }
}

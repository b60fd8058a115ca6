//! A `RateLimitCluster` can express every setting of a node, or there is a reason why not.

use quorate_crds::RateLimitCluster;
use quorate_crds::cluster_settings::{Source, VARIABLES};

use crate::schema_of;

/// This crate cannot depend on the node, so it reads the definition of its flags as text.
const NODE_FLAGS: &str = include_str!("../../../node/src/config/args.rs");

#[test]
fn every_setting_of_a_node_has_a_field_or_a_reason_for_none() {
    let settings: Vec<_> = NODE_FLAGS.split("env = \"").skip(1).filter_map(|rest| rest.split('"').next()).collect();
    assert!(settings.len() > 30 && settings.len() == NODE_FLAGS.matches("#[arg(").count(), "{settings:?}");
    let schema = schema_of::<RateLimitCluster>();
    for setting in settings {
        match VARIABLES.iter().find(|(name, _)| *name == setting) {
            None => panic!("{setting}: add its field, or the reason for none, to crds/src/cluster_settings.rs"),
            Some((_, Source::Field(path))) => {
                let field = path.split('.').fold(&schema["properties"]["spec"], |at, name| &at["properties"][name]);
                assert!(field.is_object(), "{setting}: there is no field spec.{path}");
            }
            Some((_, Source::Operator(reason) | Source::Env(reason))) => assert!(!reason.is_empty(), "{setting}"),
        }
    }
}

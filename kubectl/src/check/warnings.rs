//! Reads the operator's warnings about a policy, an override or a binding.

use quorate_crds::{StatusWarning, WarningReason};
use serde_json::Value;

use crate::kubectl::condition;

pub fn warnings(object: &Value) -> Vec<StatusWarning> {
    match object["status"]["warnings"].as_array() {
        Some(listed) => listed.iter().filter_map(|it| serde_json::from_value(it.clone()).ok()).collect(),
        None => warnings_before_0_5(object),
    }
}

/// Operators and CRDs older than 0.5 have warnings only in the messages of conditions. These are their released phrases,
/// so they do not follow later changes of wording.
fn warnings_before_0_5(object: &Value) -> Vec<StatusWarning> {
    let message = |type_| condition(object, type_).filter(|it| it["status"] == "True")?["message"].as_str();
    let mistakes = message("Accepted").unwrap_or_default().split(". Warning: ").skip(1).map(|text| {
        let reason = if text.contains("so nothing is counted") {
            WarningReason::CountsNothing
        } else if text.contains("so it denies every request") {
            WarningReason::DeniesEverything
        } else {
            WarningReason::LikelyMistake
        };
        StatusWarning::new(reason, text)
    });
    let hidden = message("Enforced").filter(|text| text.contains("has no effect"));
    mistakes.chain(hidden.map(|text| StatusWarning::new(WarningReason::PartlyHidden, text))).collect()
}

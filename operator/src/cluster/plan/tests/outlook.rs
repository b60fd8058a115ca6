use super::*;

/// The description, with one line for each step.
fn described(spec: &serde_json::Value, state: &ClusterState) -> Vec<String> {
    let desired = desired(spec);
    let text = describe(&desired, NEW, state, &plan(&desired, NEW, state));
    text.replace("\n   ", "; ").lines().map(str::to_owned).collect()
}

#[test]
fn description_has_all_steps_and_the_status_only_the_first() {
    let state = running(7, OLD);
    let expected = [
        "1. remove pod edge-6; starts immediately",
        "2. remove pod edge-5; waits for step 1",
        "3. remove pod edge-4; waits for step 2",
        "4. remove pod edge-3; waits for step 3",
        "5. replace pod edge-2; waits for step 4",
        "6. replace pod edge-1; waits for step 5",
        "7. replace pod edge-0; waits for step 6",
    ];
    assert_eq!(described(&json!({}), &state), expected);
    assert_eq!(plan(&three(), NEW, &state).next_steps.len(), 5);
}

#[test]
fn unhealthy_pod_blocks_each_replacement() {
    let mut state = running(3, OLD);
    pod(&mut state, 2).template = NEW.to_owned();
    member(&mut state, 2).caught_up = false;
    let expected = [
        "1. replace pod edge-1; waits for pod edge-2 to become a healthy member",
        "2. replace pod edge-0; waits for step 1; waits for pod edge-2 to become a healthy member",
    ];
    assert_eq!(described(&json!({}), &state), expected);
}

#[test]
fn missing_majority_blocks_each_removal() {
    let mut state = running(5, NEW);
    for ordinal in [1, 2] {
        member(&mut state, ordinal).reachable = false;
    }
    let expected = [
        "1. remove pod edge-4; waits for enough healthy voters to remove edge-4",
        "2. remove pod edge-3; waits for step 1; waits for enough healthy voters to remove edge-3",
    ];
    assert_eq!(described(&json!({}), &state), expected);
}

#[test]
fn settings_that_block_steps_are_named() {
    let state = running(3, OLD);
    assert_eq!(described(&json!({}), &state)[0], "1. replace pod edge-2; starts immediately");
    let paused = described(&json!({"paused": true, "replicas": 5}), &state);
    assert_eq!(paused[0], "1. scale to 5 pods; waits for spec.paused to be false");
    let manual = described(&json!({"rollout": {"strategy": "Manual"}}), &state);
    assert_eq!(manual[1], "2. replace pod edge-1; waits for step 1; waits for pod edge-1 to be deleted by hand");
}

#[test]
fn new_cluster_is_bootstrapped_and_a_steady_one_has_no_steps() {
    let expected = [
        "1. scale to 3 pods; starts immediately",
        "2. bootstrap the cluster; waits for step 1; waits for all pods to start",
    ];
    assert_eq!(described(&json!({}), &ClusterState::default()), expected);
    assert_eq!(described(&json!({}), &running(3, NEW)), ["No pod needs to be added, removed or replaced."]);
}

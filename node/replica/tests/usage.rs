//! Reports of usage on a complete node.

use std::sync::Arc;
use std::time::Duration;

use quorate_node_replica::testing::TemporaryNode;

#[test]
fn report_that_takes_long_leaves_the_thread_to_other_tasks() {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let alone = runtime.block_on(TemporaryNode::ready());
    let (node, (step, steps)) = (Arc::clone(&alone.node), std::sync::mpsc::channel());
    let held = alone.block_usage_reports();
    let report = runtime.spawn(async move {
        tokio::spawn(async move { step.send(()) });
        node.usage(None).await
    });
    let other_task = steps.recv_timeout(Duration::from_secs(30));
    drop(held);
    assert_eq!(runtime.block_on(report).unwrap().reporting, 1);
    assert_eq!(other_task, Ok(()));
}

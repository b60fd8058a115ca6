//! Tests the operator's permissions.

use quorate_harness::cluster::figure;
use quorate_kubernetes_tests::lab::Lab;

pub async fn operator_has_no_unused_permissions(lab: &Lab) {
    let unused = lab.unused_permissions().await;
    figure(&format!("permissions of the operator that no scenario needed: {}", unused.len()));
    assert!(unused.is_empty(), "no scenario needed these: {unused:#?}");
}

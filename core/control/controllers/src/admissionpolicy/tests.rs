use super::*;
use crate::testing::{World, object};
use std::sync::Arc;

#[tokio::test]
async fn validations_that_do_not_fit_the_matched_kind_get_warnings() {
    let world = World::new().await;
    let rule = json!({ "operations": ["CREATE"], "apiGroups": ["apps"], "apiVersions": ["v1"],
        "resources": ["deployments"] });
    let fitting = "object.spec.template.spec.containers.all(it, it.image != params.data[object.metadata.name])";
    let policy = json!({
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingAdmissionPolicy",
        "metadata": { "name": "few" },
        "spec": { "matchConstraints": { "resourceRules": [rule] },
            "paramKind": { "apiVersion": "v1", "kind": "ConfigMap" },
            "validations": [{ "expression": fitting },
                { "expression": "object.spec.replicas > '1'", "messageExpression": "'a' + params.text" }] },
    });
    world.create(object(policy)).await;
    let _running = world.start(vec![Arc::new(PolicyStatus)]);
    let (kind, key) = (ValidatingAdmissionPolicy::group_kind(), ObjectKey::cluster("few"));
    let checked = |snapshot: &quorate_reconcile::Snapshot| {
        snapshot.object(&kind, &key)?.pointer("/status/typeChecking/expressionWarnings").cloned()
    };
    let warnings = world.until("it is checked", checked).await;
    let first_line = |it: &Value| {
        let warning = it["warning"].as_str().unwrap().lines().next().unwrap();
        format!("{}: {warning}", it["fieldRef"].as_str().unwrap())
    };
    assert_eq!(
        warnings.as_array().unwrap().iter().map(first_line).collect::<Vec<_>>(),
        [
            "spec.validations[1].expression: apps/v1, Kind=Deployment: ERROR: <input>:1:22: \
             found no matching overload for '_>_' applied to '(int, string)'",
            "spec.validations[1].messageExpression: apps/v1, Kind=Deployment: ERROR: <input>:1:13: \
             undefined field 'text'",
        ]
    );
}

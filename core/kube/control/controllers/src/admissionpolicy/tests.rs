use super::*;
use crate::testing::{World, object};

#[tokio::test]
async fn validations_that_do_not_fit_the_matched_kind_get_warnings() {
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
    let (world, _running) = World::new().await.run(PolicyStatus, [object(policy)]).await;
    let of = "admissionregistration.k8s.io/ValidatingAdmissionPolicy";
    let warnings = |status: &Value| status["typeChecking"]["expressionWarnings"].clone();
    let warnings = warnings(&world.status_when(of, "few", |it| !warnings(it).is_null()).await);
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

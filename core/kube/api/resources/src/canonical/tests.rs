use super::*;
use crate::tests::object;
use serde_json::json;

#[test]
fn objects_get_the_form_that_kubernetes_writes() {
    let container = json!({ "name": "a", "tty": false, "args": [], "image": "",
        "env": [{ "name": "A", "value": "", "valueFrom": { "resourceFieldRef": {} } }],
        "resources": { "limits": { "cpu": 0.5, "memory": "1024Mi", "gone": null }, "requests": {} },
        "securityContext": { "runAsUser": 0, "privileged": false }, "livenessProbe": { "tcpSocket": {} } });
    let canonical = json!({ "name": "a",
        "env": [{ "name": "A", "valueFrom": { "resourceFieldRef": { "resource": "", "divisor": "0" } } }],
        "resources": { "limits": { "cpu": "500m", "memory": "1Gi" } },
        "securityContext": { "runAsUser": 0, "privileged": false },
        "livenessProbe": { "tcpSocket": { "port": 0 } } });
    let schema = |schema: Value| {
        json!({ "spec": { "group": "", "names": { "kind": "", "plural": "" }, "scope": "",
            "versions": [{ "name": "v1", "served": false, "storage": false,
                "schema": { "openAPIV3Schema": schema } }] },
            "status": { "acceptedNames": { "kind": "", "plural": "" }, "conditions": null,
                "storedVersions": null } })
    };
    for (api_version, kind, given, expected) in [
        (
            "v1",
            "Pod",
            json!({ "spec": { "containers": [container], "hostNetwork": false, "affinity": null } }),
            json!({ "spec": { "containers": [canonical] }, "status": {} }),
        ),
        ("rbac.authorization.k8s.io/v1", "Role", json!({ "rules": [] }), json!({ "rules": null })),
        (
            "v1",
            "Secret",
            json!({ "data": { "a": "YW\nJj\n", "b": "YR==", "c": "" } }),
            json!({ "data": { "a": "YWJj", "b": "YQ==", "c": "" } }),
        ),
        (
            "batch/v1",
            "Job",
            json!({ "status": { "active": 0, "ready": 0, "startTime": "2026-01-01T02:00:00.5+02:00" } }),
            json!({ "spec": { "template": { "metadata": {}, "spec": { "containers": null } } },
                "status": { "ready": 0, "startTime": "2026-01-01T00:00:00Z" } }),
        ),
        (
            "apps/v1",
            "ControllerRevision",
            json!({ "data": { "a": null, "b": "" } }),
            json!({ "data": { "a": null, "b": "" }, "revision": 0 }),
        ),
        (
            "apiextensions.k8s.io/v1",
            "CustomResourceDefinition",
            schema(json!({ "minimum": 0, "additionalProperties": false,
                "items": { "nullable": false, "required": [], "default": "" } })),
            schema(
                json!({ "minimum": 0, "additionalProperties": false, "items": { "default": "" } }),
            ),
        ),
        ("v1", "ConfigMap", json!({ "data": 0, "dta": "" }), json!({ "data": 0, "dta": "" })),
        ("example.com/v1", "Pod", json!({ "spec": null }), json!({ "spec": null })),
    ] {
        let (given, expected) =
            (object(api_version, kind, given), object(api_version, kind, expected));
        let mut made = given.clone();
        for _ in 0..2 {
            canonicalize(&mut made);
            assert_eq!(made, expected, "{kind}");
        }
        assert!(same(&given, &expected), "{kind}");
    }
}

#[test]
fn reading_keeps_empty_lists_and_names_bad_quantities() {
    let limits = json!({ "limits": { "example.com/gpu": "many" } });
    let spec = json!({ "hostname": "", "volumes": [], "containers": [{ "resources": limits }] });
    let mut pod = object("v1", "Pod", json!({ "spec": spec }));
    let faults = read(table::of_kind("v1", "Pod").unwrap(), &mut pod);
    assert_eq!(faults[0].path, "spec.containers[0].resources.limits[example.com/gpu]");
    assert_eq!(
        json!(pod.body),
        json!({ "spec": { "volumes": [], "containers": [{ "resources": limits }] } })
    );
}

#[test]
fn a_status_with_zeros_is_the_stored_one_without_them() {
    let set = object("apps/v1", "ReplicaSet", json!({ "status": { "replicas": 0 } }));
    assert!(has_status(&set, &json!({ "readyReplicas": 0, "conditions": [] })));
    assert!(!has_status(&set, &json!({ "readyReplicas": 1 })));
}

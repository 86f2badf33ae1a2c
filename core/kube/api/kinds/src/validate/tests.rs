use crate::tests::manifest;
use quorate_resources::{FieldError, FieldReason, Object};
use serde_json::{Value, json};

pub(super) fn faults(value: Value, old: Option<Value>) -> Vec<FieldError> {
    let registry = crate::registry();
    let prepare = |value: Value| {
        let mut object = Object::from_value(value).unwrap();
        let info = registry.resolve(&object.api_version, &object.kind).unwrap();
        (info.check)(&object).unwrap();
        (info.default)(&mut object);
        (object, info)
    };
    let (object, info) = prepare(value);
    let old = old.map(|old| prepare(old).0);
    (info.validate)(&object, old.as_ref())
}

/// Expects that the first error of an object has this path and this reason.
pub(super) fn expect(value: Value, old: Option<Value>, (path, reason): (&str, FieldReason)) {
    let what = value.to_string();
    let found = faults(value, old);
    let first = found.first().unwrap_or_else(|| panic!("no fault: {what}"));
    assert_eq!((first.path.as_str(), first.reason), (path, reason), "{first}: {what}");
}

fn good(kind: &str) -> Value {
    let metadata = json!({ "name": "web", "namespace": "shop" });
    let template = json!({ "metadata": { "labels": { "app": "web" } }, "spec": { "containers": [{
        "name": "web", "image": "web:1", "ports": [{ "name": "http", "containerPort": 80 }],
        "env": [{ "name": "A", "value": "b" }], "volumeMounts": [{ "name": "v", "mountPath": "/v" }],
        "readinessProbe": { "httpGet": { "port": "http" } },
        "resources": { "limits": { "cpu": "1" }, "requests": { "cpu": "500m" } } }],
        "volumes": [{ "name": "v", "emptyDir": {} }] } });
    let selector = json!({ "matchLabels": { "app": "web" } });
    let port = json!({ "port": 80, "targetPort": "http" });
    match kind {
        "Pod" => manifest(kind, template["spec"].clone()),
        "Service" => manifest(kind, json!({ "selector": { "app": "web" }, "ports": [port] })),
        "ConfigMap" => {
            json!({ "apiVersion": "v1", "kind": kind, "metadata": metadata, "data": { "a": "b" } })
        }
        "EndpointSlice" => {
            json!({ "apiVersion": "discovery.k8s.io/v1", "kind": kind, "metadata": metadata,
            "addressType": "IPv4", "endpoints": [{ "addresses": ["127.0.0.1"] }], "ports": [{ "port": 80 }] })
        }
        _ => manifest(kind, json!({ "selector": selector, "template": template })),
    }
}

/// Sets the value at a path such as `spec.ports[0].name`. A list grows as needed.
pub(super) fn changed(mut object: Value, path: &str, value: Value) -> Value {
    let mut at = &mut object;
    for name in path.split(['.', '[', ']']).filter(|name| !name.is_empty()) {
        at = match (at, name.parse::<usize>()) {
            (Value::Array(items), Ok(index)) => {
                items.resize(items.len().max(index + 1), Value::Null);
                &mut items[index]
            }
            (fields, _) => &mut fields[name],
        };
    }
    *at = value;
    object
}

/// The valid object of a kind, with one value changed.
fn with(kind: &str, path: &str, value: Value) -> Value {
    changed(good(kind), path, value)
}

/// The fields of a valid object whose paths have a prefix.
pub(super) struct Part {
    object: Value,
    prefix: String,
}

impl Part {
    pub(super) fn of(object: Value, prefix: &str) -> Self {
        Self { object, prefix: prefix.to_owned() }
    }

    /// Expects that a value makes its field the first error.
    pub(super) fn refuses(&self, field: &str, value: Value, reason: FieldReason) {
        self.refuses_at(field, value, field, reason);
    }

    /// The same for an error that is reported at another path.
    pub(super) fn refuses_at(&self, field: &str, value: Value, at: &str, reason: FieldReason) {
        let [field, at] = [field, at].map(|path| format!("{}{path}", self.prefix));
        expect(changed(self.object.clone(), &field, value), None, (&at, reason));
    }
}

#[test]
fn good_objects_have_no_faults() {
    for kind in ["Pod", "Deployment", "ReplicaSet", "Service", "ConfigMap", "EndpointSlice"] {
        assert_eq!(faults(good(kind), None), [], "{kind}");
        assert_eq!(faults(good(kind), Some(good(kind))), [], "{kind}");
    }
}

#[test]
fn every_rule_names_its_field() {
    use FieldReason::{Duplicate, Forbidden, Invalid, NotFound, NotSupported, Required};
    let pod = Part::of(good("Pod"), "spec.");
    pod.refuses("containers", json!([]), Required);
    let container = json!({ "name": "web", "image": "x" });
    pod.refuses_at("containers[1]", container, "containers[1].name", Duplicate);
    pod.refuses("restartPolicy", json!("Sometimes"), NotSupported);
    pod.refuses("nodeSelector", json!({ "a b": "c" }), Invalid);
    pod.refuses("ephemeralContainers", json!([{ "name": "debug", "image": "a:1" }]), Forbidden);
    pod.refuses("volumes[0].configMap", json!({ "name": "c" }), Forbidden);
    let volume = json!({ "name": "v", "configMap": {} });
    pod.refuses_at("volumes[0]", volume, "volumes[0].configMap.name", Required);
    let volume = json!({ "name": "v", "hostPath": { "path": "/a/../b" } });
    pod.refuses_at("volumes[0]", volume, "volumes[0].hostPath.path", Invalid);
    let volume = json!({ "name": "v", "hostPath": { "path": "/a", "type": "Folder" } });
    pod.refuses_at("volumes[0]", volume, "volumes[0].hostPath.type", NotSupported);
    let volume = json!({ "name": "v", "secret": { "secretName": "s", "items": [{ "key": "a", "path": "/a" }] } });
    pod.refuses_at("volumes[0]", volume, "volumes[0].secret.items[0].path", Invalid);
    let containers =
        json!([{ "name": "a", "image": "a:1", "livenessProbe": { "tcpSocket": { "port": 80 } } }]);
    pod.refuses_at("initContainers", containers, "initContainers[0].livenessProbe", Forbidden);
    let tolerations = json!([{ "operator": "Exists", "tolerationSeconds": 5 }]);
    pod.refuses_at("tolerations", tolerations, "tolerations[0].effect", Invalid);

    let container = Part::of(good("Pod"), "spec.containers[0].");
    container.refuses("name", json!("Web"), Invalid);
    container.refuses("image", json!(""), Required);
    let ports =
        json!([{ "containerPort": 80, "hostPort": 80 }, { "containerPort": 81, "hostPort": 80 }]);
    container.refuses_at("ports", ports, "ports[1].hostPort", Duplicate);
    let port = json!({ "containerPort": 81, "name": "http" });
    container.refuses_at("ports[1]", port, "ports[1].name", Duplicate);
    container.refuses("ports[0].containerPort", json!(70000), Invalid);
    container.refuses("ports[0].protocol", json!("FTP"), NotSupported);
    container.refuses("env[0].name", json!("A=B"), Invalid);
    container.refuses("env[0].valueFrom", json!({}), Invalid);
    container.refuses("resources.limits[memory]", json!("1Qi"), Invalid);
    container.refuses_at("resources.requests.cpu", json!("2"), "resources.requests", Invalid);
    let exec = json!({ "command": ["x"] });
    container.refuses_at("readinessProbe.exec", exec, "readinessProbe.httpGet", Forbidden);
    container.refuses("livenessProbe", json!({}), Required);
    container.refuses("readinessProbe.periodSeconds", json!(-1), Invalid);
    container.refuses("volumeMounts[0].name", json!("w"), NotFound);
    container.refuses_at("volumeMounts[0].subPath", json!("../a"), "volumeMounts.subPath", Invalid);
    let env = json!({ "name": "A", "valueFrom": { "fieldRef": { "fieldPath": "status.phase" } } });
    container.refuses_at("env[0]", env, "env[0].valueFrom.fieldRef.fieldPath", NotSupported);
    let context = json!({ "privileged": true, "allowPrivilegeEscalation": false });
    container.refuses("securityContext", context, Invalid);

    let deployment = Part::of(good("Deployment"), "spec.");
    deployment.refuses("replicas", json!(-1), Invalid);
    deployment.refuses("selector", json!({}), Invalid);
    let reported = "template.metadata.labels";
    deployment.refuses_at("template.metadata.labels.app", json!("db"), reported, Invalid);
    deployment.refuses("template.spec.restartPolicy", json!("Never"), NotSupported);
    let strategy = json!({ "rollingUpdate": { "maxSurge": 0, "maxUnavailable": "0%" } });
    deployment.refuses_at("strategy", strategy, "strategy.rollingUpdate.maxUnavailable", Invalid);
    let strategy = json!({ "rollingUpdate": { "maxSurge": "many" } });
    deployment.refuses_at("strategy", strategy, "strategy.rollingUpdate.maxSurge", Invalid);
    let strategy = json!({ "type": "Recreate", "rollingUpdate": {} });
    deployment.refuses_at("strategy", strategy, "strategy.rollingUpdate", Forbidden);

    let service = Part::of(good("Service"), "spec.");
    service.refuses("ports", json!([]), Required);
    service.refuses("ports[0].port", json!(0), Invalid);
    service.refuses_at("ports[1]", json!({ "port": 81 }), "ports[0].name", Required);
    service.refuses("type", json!("Magic"), NotSupported);
    service.refuses_at("clusterIP", json!("here"), "clusterIPs[0]", Invalid);
    service.refuses("ports[0].nodePort", json!(30_080), Forbidden);

    let map = Part::of(good("ConfigMap"), "");
    map.refuses_at("data", json!({ "a b": "c" }), "data[a b]", Invalid);

    let slice = Part::of(good("EndpointSlice"), "");
    slice.refuses("endpoints[0].addresses", json!(["::1"]), Invalid);
}

#[test]
fn a_process_needs_no_image_but_an_absolute_command() {
    let pod = |command: Value| {
        let mut pod = good("Pod");
        pod["spec"]["runtimeClassName"] = json!("process");
        pod["spec"]["containers"][0]["image"] = json!("");
        pod["spec"]["containers"][0]["command"] = command;
        faults(pod, None)
    };
    assert_eq!(pod(json!(["/bin/web"])), []);
    assert_eq!(pod(json!(["web"]))[0].path, "spec.containers[0].command[0]");
    assert_eq!(pod(json!([]))[0].path, "spec.containers[0].command");
}

#[test]
fn immutable_fields_cannot_be_updated() {
    use FieldReason::{Forbidden, Immutable};
    let bound = with("Pod", "spec.nodeName", json!("n1"));
    assert_eq!(faults(bound.clone(), Some(good("Pod"))), [], "a pod may be bound");
    let moved = with("Pod", "spec.nodeName", json!("n2"));
    expect(moved, Some(bound), ("spec", Forbidden));
    let image = with("Pod", "spec.containers[0].image", json!("web:2"));
    assert_eq!(faults(image, Some(good("Pod"))), [], "an image may change");
    let addressed = with("Service", "spec.clusterIP", json!("127.1.0.1"));
    assert_eq!(faults(addressed, Some(good("Service"))), [], "an address may be given");
    let exists = json!([{ "key": "app", "operator": "Exists" }]);
    for (kind, field, value, path, reason) in [
        ("Pod", "spec.containers[0].env[0].value", json!("c"), "spec", Forbidden),
        ("Pod", "spec.restartPolicy", json!("Never"), "spec", Forbidden),
        ("Deployment", "spec.selector.matchExpressions", exists, "spec.selector", Immutable),
    ] {
        let found = faults(with(kind, field, value), Some(good(kind)));
        let fault = found.first().unwrap_or_else(|| panic!("{path}: no fault"));
        assert_eq!((fault.path.as_str(), fault.reason), (path, reason), "{fault}");
        let words = if reason == Forbidden { "pod updates may not" } else { "field is immutable" };
        assert!(fault.message.starts_with(words), "{fault}");
    }
}

#[test]
fn an_equivalent_pod_spec_is_a_valid_update() {
    let mut bound = good("Pod");
    bound["spec"]["hostNetwork"] = json!(false);
    bound["spec"]["hostname"] = json!("");
    bound["spec"]["tolerations"] = json!([]);
    assert_eq!(faults(good("Pod"), Some(bound)), []);
    let gated = with("Pod", "spec.schedulingGates", json!([{ "name": "example.com/queue" }]));
    let placed = with("Pod", "spec.nodeSelector", json!({ "zone": "a" }));
    assert_eq!(faults(placed.clone(), Some(gated)), [], "what waits may still be placed");
    assert_eq!(faults(placed, Some(good("Pod")))[0].path, "spec");
}

#[test]
fn permitted_duplicates_are_accepted() {
    let variable = with("Pod", "spec.containers[0].env[1]", json!({ "name": "A", "value": "c" }));
    assert_eq!(faults(variable, None), []);
    let port = with("Pod", "spec.containers[0].ports[1]", json!({ "containerPort": 80 }));
    assert_eq!(faults(port, None), []);
}

pub(super) fn paths(value: Value, old: Option<Value>) -> Vec<String> {
    faults(value, old).into_iter().map(|fault| fault.path).collect()
}

fn role_of(kind: &str, rule: Value) -> Value {
    json!({ "apiVersion": "rbac.authorization.k8s.io/v1", "kind": kind,
        "metadata": { "name": "system:x", "namespace": (kind == "Role").then_some("shop") },
        "rules": [rule] })
}

#[test]
fn a_rule_is_about_resources_or_about_paths() {
    let pods = json!({ "verbs": ["get"], "apiGroups": [""], "resources": ["pods"] });
    let logs = json!({ "verbs": ["get"], "nonResourceURLs": ["/logs/*"] });
    let both = json!({ "verbs": ["get"], "apiGroups": [""], "resources": ["pods"], "nonResourceURLs": ["/x"] });
    let nothing = json!({ "verbs": [] });
    for kind in ["Role", "ClusterRole"] {
        assert_eq!(paths(role_of(kind, pods.clone()), None), [""; 0]);
        assert!(
            paths(role_of(kind, both.clone()), None)
                .contains(&"rules[0].nonResourceURLs".to_owned())
        );
        let missing = ["rules[0].verbs", "rules[0].apiGroups", "rules[0].resources"];
        assert_eq!(paths(role_of(kind, nothing.clone()), None), missing);
    }
    assert_eq!(paths(role_of("ClusterRole", logs.clone()), None), [""; 0]);
    assert_eq!(paths(role_of("Role", logs), None), ["rules[0].nonResourceURLs"]);
    let mut aggregated = role_of("ClusterRole", pods);
    aggregated["aggregationRule"] = json!({ "clusterRoleSelectors": [] });
    assert_eq!(paths(aggregated.clone(), None), ["aggregationRule.clusterRoleSelectors"]);
    aggregated["aggregationRule"] = json!({ "clusterRoleSelectors": [{ "matchExpressions": [{ "key": "a", "operator": "Near" }] }] });
    assert_eq!(
        paths(aggregated, None),
        [
            "aggregationRule.clusterRoleSelectors[0].matchExpressions[0].operator",
            "aggregationRule.clusterRoleSelectors[0]"
        ]
    );
}

#[test]
fn a_binding_has_an_immutable_role_and_valid_subjects() {
    let binding = |role: Value, subject: Value| {
        json!({ "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding",
            "metadata": { "name": "b", "namespace": "shop" }, "roleRef": role, "subjects": [subject] })
    };
    let view = json!({ "kind": "ClusterRole", "name": "view" });
    let alice = json!({ "kind": "User", "name": "alice" });
    let good = binding(view.clone(), alice.clone());
    assert_eq!(paths(good.clone(), Some(good.clone())), [""; 0]);
    let other = binding(json!({ "kind": "Role", "name": "view" }), alice.clone());
    assert_eq!(paths(other, Some(good)), ["roleRef"]);
    let wrong = binding(json!({ "apiGroup": "x", "kind": "Pod", "name": "" }), alice);
    assert_eq!(paths(wrong, None), ["roleRef.apiGroup", "roleRef.name", "roleRef.kind"]);
    let robot = json!({ "kind": "Robot", "name": "r2" });
    assert_eq!(paths(binding(view.clone(), robot), None), ["subjects[0].kind"]);
    let account = json!({ "kind": "ServiceAccount", "name": "Bad", "apiGroup": "x" });
    assert_eq!(
        paths(binding(view.clone(), account), None),
        ["subjects[0].name", "subjects[0].apiGroup"]
    );
    let mut cluster = binding(view, json!({ "kind": "ServiceAccount", "name": "default" }));
    cluster["kind"] = json!("ClusterRoleBinding");
    assert_eq!(paths(cluster, None), ["subjects[0].namespace"]);
}

#[test]
fn host_network_requires_matching_host_ports() {
    let with = |port: Value| {
        let mut pod = good("Pod");
        pod["spec"]["hostNetwork"] = json!(true);
        pod["spec"]["containers"][0]["ports"] = json!([port]);
        pod
    };
    let plain = with(json!({ "name": "http", "containerPort": 80 }));
    assert_eq!(faults(plain.clone(), None), []);
    let same = with(json!({ "name": "http", "containerPort": 80, "hostPort": 80 }));
    assert_eq!(faults(same, Some(plain)), [], "that is its default");
    let other = faults(with(json!({ "name": "http", "containerPort": 80, "hostPort": 81 })), None);
    assert_eq!(other[0].path, "spec.containers[0].ports[0].hostPort");
    assert_eq!(other[0].message, "must match `containerPort` when `hostNetwork` is true");
}

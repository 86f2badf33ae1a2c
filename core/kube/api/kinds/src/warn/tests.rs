use super::*;
use serde_json::{Value, json};

fn of(kind: &str, spec: Value) -> Vec<String> {
    let version = if kind == "Deployment" { "apps/v1" } else { "v1" };
    let object =
        json!({ "apiVersion": version, "kind": kind, "metadata": { "name": "a" }, "spec": spec });
    in_values(&Object::from_value(object).unwrap()).into_vec()
}

fn container(fields: Value) -> Vec<String> {
    of("Pod", json!({ "containers": [fields] }))
}

#[test]
fn shadowed_variables_cause_warnings_unless_extended() {
    let env =
        |second: Value| container(json!({ "env": [{ "name": "PATH", "value": "/bin" }, second] }));
    let hides = "spec.containers[0].env[1]: hides previous definition of \"PATH\", which may be \
                 dropped when using apply";
    assert_eq!(env(json!({ "name": "PATH", "value": "/opt" })), [hides]);
    assert_eq!(env(json!({ "name": "PATH", "value": "$(PATH)" })), [hides]);
    assert_eq!(env(json!({ "name": "PATH", "value": "$(PATH):/opt" })), [""; 0]);
    assert_eq!(env(json!({ "name": "HOME", "value": "/" })), [""; 0]);
}

#[test]
fn duplicate_ports_cause_warnings() {
    let ports = |second: Value| {
        container(json!({ "ports": [{ "containerPort": 80, "protocol": "TCP" }, second] }))
    };
    let at = "spec.containers[0].ports";
    assert_eq!(
        ports(json!({ "containerPort": 80 })),
        [format!("{at}[1]: duplicate port definition with {at}[0]")]
    );
    assert_eq!(
        ports(json!({ "containerPort": 80, "hostPort": 80 })),
        [format!("{at}[1]: overlapping port definition with {at}[0]")]
    );
    assert_eq!(ports(json!({ "containerPort": 80, "protocol": "UDP" })), [""; 0]);
}

#[test]
fn deprecated_fields_cause_warnings_in_templates_too() {
    let template = json!({ "metadata": { "annotations": {
            "seccomp.security.alpha.kubernetes.io/pod": "runtime/default" } },
        "spec": { "nodeSelector": { "beta.kubernetes.io/os": "linux" }, "containers": [],
            "terminationGracePeriodSeconds": -1 } });
    let told = of("Deployment", json!({ "template": template }));
    let [os, seccomp, grace] = &told[..] else { panic!("{told:?}") };
    assert!(os.starts_with("spec.template.spec.nodeSelector[beta.kubernetes.io/os]: deprecated"));
    assert!(seccomp.contains("use the \"seccompProfile\" field instead"), "{seccomp}");
    assert!(grace.contains("will be treated as 1"), "{grace}");
}

#[test]
fn an_idle_time_causes_a_warning_except_on_a_deployment() {
    for (kind, count) in [("StatefulSet", 1), ("Deployment", 0)] {
        let metadata = json!({ "name": "a", "annotations": { AFTER_SECONDS: "3" } });
        let object = json!({ "apiVersion": "apps/v1", "kind": kind, "metadata": metadata });
        assert_eq!(
            in_values(&Object::from_value(object).unwrap()).into_vec().len(),
            count,
            "{kind}"
        );
    }
}

#[test]
fn fractional_bytes_cause_a_warning() {
    let told = container(json!({ "resources": { "limits": { "memory": "512m" } } }));
    assert_eq!(told.len(), 2, "the limit, and the request that follows from it: {told:?}");
    assert!(told[0].contains("fractional byte value \"512m\""), "{told:?}");
    assert_eq!(container(json!({ "resources": { "limits": { "memory": "512M" } } })), [""; 0]);
}

/// Objects, each with the warnings that Kubernetes' own tests expect.
#[test]
fn warnings_have_the_texts_of_kubernetes() {
    let term =
        json!({ "matchExpressions": [{ "key": "beta.kubernetes.io/os", "operator": "Exists" }] });
    let os = "beta.kubernetes.io/os is deprecated since v1.14; use \"kubernetes.io/os\" instead";
    let required = "requiredDuringSchedulingIgnoredDuringExecution";
    let preferred = "preferredDuringSchedulingIgnoredDuringExecution";
    let pod = |spec: Value| json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "a" }, "spec": spec });
    let named = |version: &str, kind: &str| json!({ "apiVersion": version, "kind": kind, "metadata": { "name": "v1.2" }, "spec": {} });
    let annotated = |version: &str, kind: &str, name: &str, spec: Value| {
        json!({ "apiVersion": version, "kind": kind, "spec": spec,
            "metadata": { "name": "a", "annotations": { (name): "x" } } })
    };
    let no_pod = "a null labelSelector results in matching no pod";
    let label = "which can result in surprising behavior; a DNS label is recommended: [must not contain dots]";
    let beta_class = "volume.beta.kubernetes.io/storage-class";
    let class = "metadata.annotations[volume.beta.kubernetes.io/storage-class]: deprecated since v1.8; \
                 use \"storageClassName\" attribute instead";
    let cases = [
        (
            pod(json!({ "affinity": { "nodeAffinity": { (required): { "nodeSelectorTerms": [term] } } } })),
            format!("spec.affinity.nodeAffinity.{required}.nodeSelectorTerms[0].matchExpressions[0].key: {os}"),
        ),
        (
            pod(json!({ "affinity": { "nodeAffinity": { (preferred): [{ "preference": term }] } } })),
            format!("spec.affinity.nodeAffinity.{preferred}[0].preference.matchExpressions[0].key: {os}"),
        ),
        (
            pod(json!({ "affinity": { "podAntiAffinity": { (required): [{ "topologyKey": "a" }] } } })),
            format!("spec.affinity.podAntiAffinity.{required}[0].labelSelector: {no_pod}"),
        ),
        (
            pod(json!({ "affinity": { "podAffinity": { (preferred): [{ "podAffinityTerm": {} }] } } })),
            format!("spec.affinity.podAffinity.{preferred}[0].podAffinityTerm.labelSelector: {no_pod}"),
        ),
        (
            pod(json!({ "imagePullSecrets": [{ "name": "" }] })),
            "spec.imagePullSecrets[0].name: invalid empty name \"\"".to_owned(),
        ),
        (
            pod(json!({ "overhead": { "memory": "1m" } })),
            "spec.overhead[memory]: fractional byte value \"1m\" is invalid, must be an integer".to_owned(),
        ),
        (
            pod(json!({ "containers": [{ "ports": [{ "containerPort": 80, "protocol": "UDP", "hostIP": "10.0.0.1" }] }] })),
            "spec.containers[0].ports[0]: hostIP set without hostPort: {Name: HostPort:0 ContainerPort:80 \
             Protocol:UDP HostIP:10.0.0.1}"
                .to_owned(),
        ),
        (
            pod(json!({ "containers": [{ "ports": [{ "containerPort": 80, "hostPort": 80 },
                { "containerPort": 80, "hostPort": 80, "hostIP": "10.0.0.1" }] }] })),
            "spec.containers[0].ports[1]: dangerously ambiguous port definition with spec.containers[0].ports[0]"
                .to_owned(),
        ),
        (
            pod(json!({ "volumes": [{ "name": "v", "configMap": { "name": "m",
                "items": [{ "key": "a", "path": "conf" }, { "key": "b", "path": "conf/b" }, { "key": "c", "path": "c" }] } }] })),
            "volume \"v\" (ConfigMap \"m\"): overlapping paths: \"conf/b\" with \"conf\"".to_owned(),
        ),
        (
            pod(json!({ "volumes": [{ "name": "v", "projected": { "sources": [
                { "secret": { "name": "s", "items": [{ "key": "a", "path": "token" }] } },
                { "serviceAccountToken": { "path": "token/" } }] } }] })),
            "volume \"v\" (Projected): overlapping paths: \"token\" (ServiceAccountToken) with \"token\" (Secret \"s\")"
                .to_owned(),
        ),
        (
            pod(json!({ "volumes": [{ "name": "v", "projected": { "sources": [{}] } }] })),
            "volume \"v\" (Projected) has no sources provided".to_owned(),
        ),
        (
            json!({ "apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": { "name": "a" }, "spec": { "template": {
                "metadata": { "annotations": { "container.apparmor.security.beta.kubernetes.io/a": "unconfined" } },
                "spec": { "containers": [{ "name": "a" }] } } } }),
            "spec.template.metadata.annotations[container.apparmor.security.beta.kubernetes.io/a]: deprecated since \
             v1.30; use the \"appArmorProfile\" field instead"
                .to_owned(),
        ),
        (named("v1", "Pod"), format!("metadata.name: this is used in the Pod's hostname, {label}")),
        (
            named("apps/v1", "Deployment"),
            format!("metadata.name: this is used in Pod names and hostnames, {label}"),
        ),
        (
            named("batch/v1", "Job"),
            format!("metadata.name: this is used in Pod names and hostnames, {label}"),
        ),
        (
            annotated("networking.k8s.io/v1", "Ingress", "kubernetes.io/ingress.class", json!({})),
            "annotation \"kubernetes.io/ingress.class\" is deprecated, please use 'spec.ingressClassName' instead"
                .to_owned(),
        ),
        (annotated("v1", "PersistentVolumeClaim", beta_class, json!({})), class.to_owned()),
        (annotated("v1", "PersistentVolume", beta_class, json!({})), class.to_owned()),
        (
            json!({ "apiVersion": "v1", "kind": "PersistentVolume", "metadata": { "name": "a" },
                "spec": { "nodeAffinity": { "required": { "nodeSelectorTerms": [term] } } } }),
            format!("spec.nodeAffinity.required.nodeSelectorTerms[0].matchExpressions[0].key: {os}"),
        ),
        (
            annotated("v1", "Service", "service.kubernetes.io/topology-aware-hints", json!({})),
            "annotation service.kubernetes.io/topology-aware-hints is deprecated, please use \
             service.kubernetes.io/topology-mode instead"
                .to_owned(),
        ),
        (
            json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "a" }, "type": "kubernetes.io/tls",
                "stringData": { "tls.crt": "-----BEGIN CERTIFICATE-----", "tls.key": "none" } }),
            "tls: failed to find any PEM data in key input".to_owned(),
        ),
    ];
    for (object, expected) in cases {
        let told = in_values(&Object::from_value(object.clone()).unwrap()).into_vec();
        assert_eq!(told, [expected], "{object}");
    }
}

#[test]
fn ordinary_objects_cause_no_warnings() {
    let key = "-----BEGIN KEY-----";
    for object in [
        json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "a", "annotations": {
                "seccomp.security.alpha.kubernetes.io/pod": "runtime/default" } },
            "spec": { "securityContext": { "seccompProfile": { "type": "RuntimeDefault" } } } }),
        json!({ "apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "spec": { "ingressClassName": "a" },
            "metadata": { "name": "a", "annotations": { "kubernetes.io/ingress.class": "a" } } }),
        json!({ "apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": { "name": "a.b" }, "spec": {} }),
        json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "a" }, "type": "kubernetes.io/tls",
            "stringData": { "tls.crt": key }, "data": { "tls.key": crate::ByteString(key.into()) } }),
    ] {
        let told = in_values(&Object::from_value(object.clone()).unwrap()).into_vec();
        assert_eq!(told, [""; 0], "{object}");
    }
}

#[test]
fn unqualified_finalizers_of_custom_resources_cause_warnings() {
    let told = |name: &str| {
        custom_warnings(
            &Object::from_value(json!({ "apiVersion": "example.com/v1", "kind": "Tool",
            "metadata": { "name": "a", "finalizers": [name] } }))
            .unwrap(),
        )
    };
    assert_eq!(told("example.com/tidy"), [""; 0]);
    let [one] = &told("tidy.example.com")[..] else { panic!("nothing is told") };
    assert!(
        one.starts_with("metadata.finalizers: \"tidy.example.com\": prefer a domain-qualified"),
        "{one}"
    );
}

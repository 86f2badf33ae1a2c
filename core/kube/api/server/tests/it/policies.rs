//! What the expressions of a ValidatingAdmissionPolicy see of a request, and what its bindings do.

use crate::captured_logs::AuditFile;
use crate::client::{MAPS, assert_refused, map, read, request};
use crate::compatibility::named;
use crate::world::{self, create};
use quorate_resources::Objects;
use quorate_seams::Seams;
use quorate_server::access::{Access, Rbac, Tokens, User};
use quorate_server::{Api, Webhooks};
use serde_json::{Value, json};
use std::sync::Arc;

const VERSION: &str = "admissionregistration.k8s.io/v1";

/// A server at which `root` may do everything, and `alice` may create ConfigMaps.
async fn server() -> (Objects, Api) {
    let objects =
        world::objects(Seams::system()).await.with_admission(Arc::new(Webhooks::default()));
    let (group, version) = ("rbac.authorization.k8s.io", "rbac.authorization.k8s.io/v1");
    let rule = json!({ "verbs": ["create"], "apiGroups": [""], "resources": ["configmaps"] });
    let role = json!({ "apiVersion": version, "kind": "ClusterRole", "metadata": { "name": "maps" }, "rules": [rule] });
    let binding = json!({ "apiVersion": version, "kind": "ClusterRoleBinding", "metadata": { "name": "maps" },
        "roleRef": { "apiGroup": group, "kind": "ClusterRole", "name": "maps" },
        "subjects": [{ "apiGroup": group, "kind": "User", "name": "alice" }] });
    create(&objects, role).await;
    create(&objects, binding).await;
    let tokens = Tokens::new().with("root", User::admin()).with("alice", User::new("alice"));
    let access = Access::new().with_authenticator(Arc::new(tokens));
    let api = Api::new(objects.clone())
        .with_access(access.with_rbac(Arc::new(Rbac::new(objects.clone()))));
    (objects, api)
}

/// Creates a policy for new ConfigMaps, with a binding.
async fn bind(objects: &Objects, mut spec: Value, action: &str) {
    spec["matchConstraints"] = json!({ "resourceRules": [{ "operations": ["CREATE"], "apiGroups": [""],
        "apiVersions": ["v1"], "resources": ["configmaps"] }] });
    create_policy(objects, "maps", spec, action).await;
}

/// Creates a policy and its binding.
pub(crate) async fn create_policy(objects: &Objects, name: &str, spec: Value, action: &str) {
    let bound = json!({ "policyName": name, "validationActions": [action] });
    for (kind, spec) in
        [("ValidatingAdmissionPolicy", spec), ("ValidatingAdmissionPolicyBinding", bound)]
    {
        create(objects, json!({ "apiVersion": VERSION, "kind": kind, "metadata": { "name": name }, "spec": spec })).await;
    }
}

/// Creates a ConfigMap.
async fn post(api: &Api, token: &str, name: &str) -> (u16, Value) {
    let request =
        request("POST", MAPS, &[("authorization", &format!("Bearer {token}"))], &map(name));
    read(api.handle(request).await).await
}

#[tokio::test]
async fn a_policy_asks_the_authorizer_about_the_user_of_the_request() {
    let (objects, api) = server().await;
    let spec = json!({
        "matchConditions": [{ "name": "allowed", "expression": "authorizer.requestResource.check('create').allowed()" }],
        "variables": [{ "name": "pods", "expression": "authorizer.group('').resource('pods').check('get')" }],
        "validations": [{ "expression": "variables.pods.allowed()", "reason": "Forbidden", "messageExpression":
            "request.userInfo.username + ' in ' + namespaceObject.metadata.name + ', which is ' + namespaceObject.status.phase" }],
    });
    bind(&objects, spec, "Deny").await;
    let (code, status) = post(&api, "alice", "a").await;
    let message = status["message"].as_str().unwrap_or_default();
    assert_eq!(code, 403, "{status}");
    assert!(message.ends_with("denied request: alice in default, which is Active"), "{message}");
    assert_eq!(post(&api, "root", "a").await.0, 201);
}

#[tokio::test]
async fn only_those_who_may_read_parameters_give_them_to_a_policy() {
    let (objects, api) = server().await;
    let rules = json!([{ "verbs": ["create"], "apiGroups": ["admissionregistration.k8s.io"], "resources": ["*"] },
        { "verbs": ["get"], "apiGroups": [""], "resources": ["configmaps"] }]);
    let mut binding = named("ClusterRoleBinding", "policies");
    binding["roleRef"]["name"] = json!("policies");
    binding["subjects"] =
        json!([{ "apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": "alice" }]);
    let role = json!({ "metadata": { "name": "policies" }, "rules": rules });
    for (kind, mut object) in [("ClusterRole", role), ("ClusterRoleBinding", binding)] {
        object["apiVersion"] = json!("rbac.authorization.k8s.io/v1");
        object["kind"] = json!(kind);
        create(&objects, object).await;
    }
    let write = async |token: &str, path: &str, object: &Value| {
        let bearer = format!("Bearer {token}");
        let request = request("POST", path, &[("authorization", &bearer)], object);
        read(api.handle(request).await).await
    };
    for family in ["Mutating", "Validating"] {
        let root = format!("/apis/{VERSION}/{}admission", family.to_lowercase());
        let policies = format!("{root}policies");
        let bindings = format!("{root}policybindings");
        let policy = |kind: &str| {
            let mut policy = named(&format!("{family}AdmissionPolicy"), &kind.to_lowercase());
            policy["spec"]["paramKind"] = json!({ "apiVersion": "v1", "kind": kind });
            policy
        };
        let binding = |name: &str| {
            let mut binding = named(&format!("{family}AdmissionPolicyBinding"), name);
            binding["spec"]["policyName"] = json!(name);
            binding["spec"]["paramRef"] =
                json!({ "name": "a", "namespace": "default", "parameterNotFoundAction": "Deny" });
            binding
        };
        assert_eq!(write("alice", &policies, &policy("ConfigMap")).await.0, 201);
        assert_eq!(write("alice", &bindings, &binding("configmap")).await.0, 201);
        assert_refused(
            write("alice", &policies, &policy("Secret")).await,
            422,
            "referenced paramKind",
        );
        assert_refused(
            write("alice", &bindings, &binding("secret")).await,
            422,
            "unable to get policy",
        );
        assert_eq!(write("root", &policies, &policy("Secret")).await.0, 201);
        assert_refused(
            write("alice", &bindings, &binding("secret")).await,
            422,
            "referenced by paramRef",
        );
    }
}

#[tokio::test]
async fn a_policy_annotates_the_audit_log() {
    let (objects, mut api) = server().await;
    let log = AuditFile::attach(&mut api, json!([{ "level": "Metadata" }]));
    let spec = json!({
        "validations": [{ "expression": "true" }, { "expression": "object.?data.?owner.hasValue()", "message": "no owner" }],
        "auditAnnotations": [{ "key": "name", "valueExpression": "string(object.metadata.name)" },
            { "key": "none", "valueExpression": "null" }],
    });
    bind(&objects, spec, "Audit").await;
    assert_eq!(post(&api, "alice", "a").await.0, 201);
    let event = log.last();
    let annotations = &event["annotations"];
    assert_eq!((&annotations["maps/name"], &annotations["maps/none"]), (&json!("a"), &Value::Null));
    let failures =
        annotations["validation.policy.admission.k8s.io/validation_failure"].as_str().unwrap();
    assert_eq!(
        serde_json::from_str::<Value>(failures).unwrap(),
        json!([{ "message": "no owner", "policy": "maps", "binding": "maps", "expressionIndex": 1,
            "validationActions": ["Audit"] }])
    );
}

//! What a MutatingAdmissionPolicy makes of objects, and what follows when it fails.

use crate::client::{Client, DEFINITIONS, DEPLOYMENTS, MAPS, assert_refused, map};
use crate::compatibility::named;
use crate::world::{self, create};
use quorate_resources::Objects;
use quorate_seams::Seams;
use quorate_server::{Api, Server, Webhooks};
use quorate_test_support::eventually;
use serde_json::{Value, json};
use std::sync::Arc;

/// A server without controllers.
async fn server() -> (Objects, Server, Client) {
    let objects =
        world::objects(Seams::system()).await.with_admission(Arc::new(Webhooks::default()));
    let (server, client) = Client::with_server(Api::new(objects.clone())).await;
    (objects, server, client)
}

pub(crate) fn apply(expression: &str) -> Value {
    json!({ "patchType": "ApplyConfiguration", "applyConfiguration": { "expression": expression } })
}

fn patch(expression: &str) -> Value {
    json!({ "patchType": "JSONPatch", "jsonPatch": { "expression": expression } })
}

/// Creates a policy for all operations on a resource, and its binding.
pub(crate) async fn bind(
    objects: &Objects,
    name: &str,
    resource: &str,
    mut policy: Value,
    mut binding: Value,
) {
    policy["matchConstraints"] = json!({ "resourceRules": [{ "operations": ["*"], "apiGroups": ["*"],
        "apiVersions": ["*"], "resources": [resource] }] });
    policy.as_object_mut().unwrap().entry("reinvocationPolicy").or_insert(json!("Never"));
    binding["policyName"] = json!(name);
    for (kind, spec) in
        [("MutatingAdmissionPolicy", policy), ("MutatingAdmissionPolicyBinding", binding)]
    {
        let object = json!({ "apiVersion": "admissionregistration.k8s.io/v1", "kind": kind,
            "metadata": { "name": name }, "spec": spec });
        create(objects, object).await;
    }
}

/// The spec of a binding for the object with this label `n`.
fn only(name: &str) -> Value {
    json!({ "matchResources": { "objectSelector": { "matchLabels": { "n": name } } } })
}

#[tokio::test]
async fn mutations_see_the_results_and_defaults_of_earlier_ones() {
    let (objects, _server, mut client) = server().await;
    let sidecar = "Object{spec: Object.spec{replicas: variables.count, template: Object.spec.template{
        spec: Object.spec.template.spec{containers: [Object.spec.template.spec.containers{name: 'side', image: 'side:1'}]}}}}";
    let note = "[JSONPatch{op: 'add', path: '/metadata/labels', value: {}},
        JSONPatch{op: 'add', path: '/metadata/labels/' + jsonpatch.escapeKey('example.com/seen'), value:
        string(variables.count) + object.spec.template.spec.containers[1].imagePullPolicy + namespaceObject.metadata.name}]";
    let untrue = "[JSONPatch{op: 'add', path: '/spec/replicas', value: 9}, JSONPatch{op: 'test', path: '/kind', value: 'Pod'}]";
    let spec = json!({ "mutations": [apply(sidecar), patch(untrue), patch(note)],
        "variables": [{ "name": "count", "expression": "size(object.spec.template.spec.containers)" }] });
    bind(&objects, "sidecar", "deployments", spec, json!({})).await;
    let created = client.create(DEPLOYMENTS, named("Deployment", "web")).await;
    assert_eq!(created["spec"]["replicas"], 1);
    assert_eq!(
        created["metadata"]["labels"],
        json!({ "example.com/seen": "2IfNotPresentdefault" })
    );
    let path = format!("{DEPLOYMENTS}/web");
    let (_, updated) = client.patch(&path, json!({ "spec": { "replicas": 5 } })).await;
    assert_eq!(updated["spec"]["replicas"], 2, "{updated}");
    assert_eq!(updated["spec"]["template"], created["spec"]["template"]);
    assert_eq!(client.delete(&path).await.0, 200, "a deletion has no object to evaluate");
}

#[tokio::test]
async fn a_failure_denies_the_request_unless_it_is_ignored() {
    let (objects, _server, mut client) = server().await;
    let condition = json!([{ "name": "broken", "expression": "object.absent == 1" }]);
    let cases = [
        (
            apply("Object{data: object.absent}"),
            Value::Null,
            "resulted in error: no such key: absent",
        ),
        (apply("Object{nome: 1}"), Value::Null, ".nome: field not declared in schema"),
        (apply("Object{data: Object.spec{}}"), Value::Null, "type mismatch"),
        (apply("Object{immutable: 'yes'}"), Value::Null, "error applying patch"),
        (
            apply("Object{metadata: Object.metadata{namespace: 'other'}}"),
            Value::Null,
            "metadata.namespace",
        ),
        (patch("[JSONPatch{op: 'remove', path: '/absent'}]"), Value::Null, "JSON Patch: "),
        (apply("Object{}"), condition, "no such key: absent"),
    ];
    for (index, (mutation, conditions, words)) in cases.into_iter().enumerate() {
        for policy in ["Fail", "Ignore"] {
            let name = format!("{}-{index}", policy.to_lowercase());
            let mut spec = json!({ "failurePolicy": policy, "mutations": [mutation, apply("Object{data: {'a': '2'}}")] });
            if conditions.is_array() {
                spec["matchConditions"] = conditions.clone();
            }
            bind(&objects, &name, "configmaps", spec, only(&name)).await;
        }
        let name = format!("fail-{index}");
        let answer = client.post(MAPS, map(&name)).await;
        assert_refused(
            answer.clone(),
            403,
            &format!("policy '{name}' with binding '{name}' denied request: "),
        );
        assert_refused(answer, 403, words);
        let created = client.create(MAPS, map(&format!("ignore-{index}"))).await;
        assert_eq!(created["data"]["a"], if conditions.is_array() { "1" } else { "2" }, "{words}");
    }
    let unknown = patch("[JSONPatch{op: 'add', path: '/nome', value: 1}]");
    let spec = json!({ "failurePolicy": "Ignore", "mutations": [unknown] });
    bind(&objects, "unknown", "configmaps", spec, only("unknown")).await;
    assert_refused(client.post(MAPS, map("unknown")).await, 500, "unknown field \"nome\"");
}

#[tokio::test]
async fn a_configuration_may_neither_replace_atomic_fields_nor_rename_an_object() {
    let (objects, _server, mut client) = server().await;
    client.create(MAPS, map("a")).await;
    let atomic = "Object{spec: Object.spec{selector: Object.spec.selector{}, template: Object.spec.template{
        spec: Object.spec.template.spec{containers: [Object.spec.template.spec.containers{name: 'a', args: ['b']}]}}}}";
    let rename = "Object{metadata: Object.metadata{name: 'b'}}";
    for (resource, expression) in [("deployments", atomic), ("configmaps", rename)] {
        let spec = json!({ "mutations": [apply(expression)] });
        bind(&objects, resource, resource, spec, json!({})).await;
    }
    let words = "may not mutate atomic arrays, maps or structs: .spec.selector, .spec.template.spec.containers[0].args";
    assert_refused(client.post(DEPLOYMENTS, named("Deployment", "web")).await, 403, words);
    let answer = client.patch(&format!("{MAPS}/a"), json!({ "data": { "a": "2" } })).await;
    assert_refused(answer, 403, "metadata.name");
}

#[tokio::test]
async fn no_policy_applies_to_policies() {
    let (objects, _server, mut client) = server().await;
    let spec = json!({ "mutations": [apply("Object{data: object.absent}")] });
    bind(&objects, "broken", "*", spec, json!({})).await;
    assert_eq!(client.post(MAPS, map("a")).await.0, 403);
    let path = "/apis/admissionregistration.k8s.io/v1/mutatingadmissionpolicies/broken";
    let (code, status) = client.patch(path, json!({ "spec": { "failurePolicy": "Ignore" } })).await;
    assert_eq!(code, 200, "{status}");
    client.create(MAPS, map("a")).await;
}

#[tokio::test]
async fn custom_objects_are_merged_by_their_schema_and_serve_as_parameters() {
    const TOOLS: &str = "/apis/example.com/v1/namespaces/default/tools";
    let (world, mut client) = Client::with_world().await;
    let part = json!({ "type": "object", "required": ["name"],
        "properties": { "name": { "type": "string" }, "size": { "type": "integer", "default": 1 } } });
    let parts = json!({ "type": "array", "items": part, "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["name"] });
    let schema = json!({ "type": "object", "properties": { "spec": { "type": "object", "properties": { "parts": parts } } } });
    let mut definition = named("CustomResourceDefinition", "tools.example.com");
    definition["spec"]["versions"] = json!([{ "name": "v1", "served": true, "storage": true, "schema": { "openAPIV3Schema": schema } }]);
    client.create(DEFINITIONS, definition).await;
    eventually("the kind", async || (client.get(TOOLS).await.0 == 200).then_some(())).await;
    let handle = "Object{spec: Object.spec{parts: [Object.spec.parts{name: 'handle'}]}}";
    bind(&world.objects, "handle", "tools", json!({ "mutations": [apply(handle)] }), json!({}))
        .await;
    let note = "Object{data: {params.metadata.name: string(size(params.spec.parts))}}";
    let spec = json!({ "paramKind": { "apiVersion": "example.com/v1", "kind": "Tool" }, "mutations": [apply(note)] });
    let mut binding = only("a");
    binding["paramRef"] = json!({ "selector": {}, "parameterNotFoundAction": "Deny" });
    bind(&world.objects, "note", "configmaps", spec, binding).await;
    assert_refused(
        client.post(MAPS, map("a")).await,
        403,
        "failed to configure binding: no params found",
    );
    for name in ["axe", "saw"] {
        let tool = json!({ "apiVersion": "example.com/v1", "kind": "Tool", "metadata": { "name": name },
            "spec": { "parts": [{ "name": "blade", "size": 3 }] } });
        let parts = json!([{ "name": "blade", "size": 3 }, { "name": "handle", "size": 1 }]);
        assert_eq!(client.create(TOOLS, tool).await["spec"]["parts"], parts);
    }
    // As a controller does, whose registry does not have the kind of the parameters.
    let mut object = map("a");
    object["metadata"]["namespace"] = json!("default");
    let created = create(&world.objects, object).await;
    assert_eq!(created.body["data"], json!({ "a": "1", "axe": "2", "saw": "2" }));
}

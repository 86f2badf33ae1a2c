//! Binds pods to nodes.

use super::{Context, change};
use crate::handlers::Call;
use crate::protocol::request::Target;
use crate::protocol::response::{Failure, Reply, reply};
use crate::served::Served;
use hyper::Method;
use quorate_resources::{FieldError, GroupKind, ObjectKey};
use serde_json::{Value, json};

/// The response to a successful request.
pub(super) fn done() -> Value {
    json!({
        "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", "code": 201,
    })
}

/// Binds the pod that the body names: the older form of the request.
pub(crate) async fn bindings(api: &Served, call: &Call, namespace: &str) -> Result<Reply, Failure> {
    if call.method != Method::POST {
        return Err(Failure::NoSuchVerb);
    }
    let info = api.registry().by_plural("", "v1", "pods").ok_or(Failure::NoSuchPath)?;
    let binding = call.object()?;
    let name = binding["metadata"]["name"].as_str().unwrap_or_default();
    let key = ObjectKey::namespaced(namespace, name);
    let (namespace, name) = (key.namespace.clone(), Some(key.name.clone()));
    let target = Target { info, namespace, name, subresource: None, served_version: None };
    bind(&Context { api, call, target: &target }, &key, &binding).await
}

/// Binds a pod to the node that a binding names.
pub(super) async fn bind(
    cx: &Context<'_>,
    key: &ObjectKey,
    binding: &Value,
) -> Result<Reply, Failure> {
    let node = binding.pointer("/target/name").and_then(Value::as_str).unwrap_or_default();
    if node.is_empty() {
        let cause = FieldError::required("target.name", "name the node");
        return Err(Failure::invalid(GroupKind::new("", "Binding"), &key.name, cause));
    }
    let edit = |live: change::Present<'_>| {
        let mut pod = live.unmanaged();
        if let Some(reason) = obstacle(&pod) {
            return Err(Failure::Objects(quorate_resources::Error::Conflict {
                kind: cx.target.info.group_kind(),
                key: key.clone(),
                reason: reason.to_owned(),
            }));
        }
        pod["spec"]["nodeName"] = json!(node);
        Ok(pod)
    };
    change::edit(cx, key, "", &[], edit).await?;
    Ok(reply::value(201, &done(), cx.call.accepted.encoding))
}

/// Why a pod cannot get a node.
fn obstacle(pod: &Value) -> Option<&'static str> {
    let nothing = [Value::Null, json!(""), json!([])];
    let is_set = |path: &str| pod.pointer(path).is_some_and(|value| !nothing.contains(value));
    [
        ("/spec/nodeName", "the pod is already assigned to a node"),
        ("/spec/schedulingGates", "the pod has non-empty .spec.schedulingGates"),
        ("/metadata/deletionTimestamp", "the pod is being deleted"),
    ]
    .into_iter()
    .find_map(|(path, reason)| is_set(path).then_some(reason))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pod_gets_one_node_and_only_if_nothing_holds_it_back() {
        let of = |spec: Value, metadata: Value| {
            obstacle(&json!({ "metadata": metadata, "spec": spec })).unwrap_or_default()
        };
        assert_eq!(of(json!({ "nodeName": "", "schedulingGates": [] }), json!({})), "");
        assert!(of(json!({ "nodeName": "a" }), json!({})).contains("already"));
        assert!(
            of(json!({ "schedulingGates": [{ "name": "a" }] }), json!({}))
                .contains("schedulingGates")
        );
        let going = json!({ "deletionTimestamp": "2026-01-01T00:00:00Z" });
        assert!(of(json!({}), going).contains("deleted"));
    }
}

//! Admission that rejects pods with references that do not exist, because such pods would never
//! run: to a service account, or to a runtime class that neither a RuntimeClass object nor a node
//! provides.

use crate::admission::local_read;
use crate::serviceaccount;
use async_trait::async_trait;
use quorate_kinds::{Pod, RuntimeClass, ServiceAccount};
use quorate_resources::{
    Admission, Claims, Error, Kind, Object, Objects, Operation, PageRequest, decode_stored,
};
use quorate_store::{Consistency, KeyValue};
use quorate_types::{GroupKind, ObjectKey};
use serde_json::Value;

/// The runtime classes of the built-in executors. They are always accepted, because a node that has
/// one may still register.
const BUILT_IN_CLASSES: &[&str] = &["docker", "process", "wasm"];
/// Prefix of the labels with which nodes offer runtime classes.
const RUNTIME_LABEL: &str = "quorate.dev/runtime-";
/// How many nodes are checked for a runtime class. In a larger cluster the check is left to the
/// scheduler.
const MAX_NODES: usize = 100;

/// The admission plugin for the references of pods.
#[derive(Clone, Copy, Debug)]
pub(crate) struct References;

#[async_trait]
impl Admission for References {
    fn name(&self) -> &'static str {
        "References"
    }

    async fn admit(
        &self,
        objects: &Objects,
        operation: Operation,
        object: &mut Object,
        _old: Option<&Object>,
    ) -> Result<Claims, Error> {
        if operation != Operation::Create || object.group_kind() != Pod::group_kind() {
            return Ok(Claims::default());
        }
        let account = account(object);
        // A new namespace gets the default account a moment after it was created.
        if account != serviceaccount::NAME {
            check_account(objects, object, account).await?;
        }
        let class = text(object, "/spec/runtimeClassName");
        if !class.is_empty() && !is_offered(objects, class).await? {
            let reason = format!("pod rejected: RuntimeClass {class:?} not found");
            return Err(Error::denied(object, reason));
        }
        Ok(Claims::default())
    }
}

/// The service account of a pod, from the current field or the deprecated one.
pub(crate) fn account(pod: &Object) -> &str {
    let fields = ["/spec/serviceAccountName", "/spec/serviceAccount"];
    let named = fields.iter().map(|field| text(pod, field)).find(|name| !name.is_empty());
    named.unwrap_or(serviceaccount::NAME)
}

/// Rejects a pod if there is no service account with this name.
pub(crate) async fn check_account(
    objects: &Objects,
    pod: &Object,
    name: &str,
) -> Result<(), Error> {
    let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
    let key = ObjectKey::namespaced(namespace, name);
    let kind = ServiceAccount::group_kind();
    let exists = local_read::exists(objects, &kind, &key);
    if *objects.read_once(&format!("service account {key}"), exists).await? {
        return Ok(());
    }
    let reason = format!(
        "error looking up service account {namespace}/{name}: serviceaccount {name:?} not found"
    );
    Err(Error::denied(pod, reason))
}

fn text<'o>(pod: &'o Object, pointer: &str) -> &'o str {
    pod.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

/// Whether a runtime class is known, or may become known once the first node registers.
async fn is_offered(objects: &Objects, class: &str) -> Result<bool, Error> {
    let key = ObjectKey::cluster(class);
    if BUILT_IN_CLASSES.contains(&class)
        || local_read::exists(objects, &RuntimeClass::group_kind(), &key).await?
    {
        return Ok(true);
    }
    let kind = GroupKind::new("", "Node");
    if objects.registry().kind(&kind).is_none() {
        return Ok(true);
    }
    let mut request = PageRequest::new(kind, None);
    request.consistency = Consistency::Serializable;
    request.limit = MAX_NODES;
    // Without counting the remaining nodes.
    let nodes = objects.stored_page(request).await?;
    let label = format!("{RUNTIME_LABEL}{class}");
    let offers = |node: &KeyValue| {
        let node = decode_stored(node);
        node.is_ok_and(|node| node.metadata.labels.get(&label).is_some_and(|it| it == "true"))
    };
    Ok(nodes.items.is_empty() || nodes.next.is_some() || nodes.items.iter().any(offers))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{World, object, pod};
    use serde_json::json;
    use std::sync::Arc;

    #[tokio::test]
    async fn a_pod_whose_account_or_runtime_does_not_exist_is_refused() {
        let world = World::new().await;
        let objects = world.objects.clone().with_admission(Arc::new(References));
        let with = |name: &str, field: &str, value: &str| {
            let mut pod = pod(name, "web");
            crate::objects::edit::set_field(&mut pod, &["spec", field], json!(value));
            pod
        };
        objects.create(with("early", "serviceAccountName", "default")).await.unwrap();
        let nobody = objects.create(with("a", "serviceAccountName", "nobody")).await.unwrap_err();
        assert!(nobody.to_string().contains("serviceaccount \"nobody\" not found"), "{nobody}");
        let robot = json!({ "apiVersion": "v1", "kind": "ServiceAccount",
            "metadata": { "name": "robot", "namespace": "shop" } });
        world.create(object(robot)).await;
        objects.create(with("b", "serviceAccountName", "robot")).await.unwrap();

        objects.create(with("c", "runtimeClassName", "vm")).await.unwrap();
        let node = json!({ "apiVersion": "v1", "kind": "Node",
            "metadata": { "name": "n1", "labels": { "quorate.dev/runtime-jail": "true" } } });
        world.create(object(node)).await;
        let unknown = objects.create(with("d", "runtimeClassName", "vm")).await.unwrap_err();
        assert!(unknown.to_string().contains("RuntimeClass \"vm\" not found"), "{unknown}");
        for (name, class) in [("e", "jail"), ("f", "docker")] {
            objects.create(with(name, "runtimeClassName", class)).await.unwrap();
        }
    }
}

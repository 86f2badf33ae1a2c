//! Calls the admission webhooks and policies of `admissionregistration.k8s.io` before objects are written.
//!
//! This is an [`Admission`] plugin for [`Objects`], so it covers every write, including those of controllers in this
//! process. Add it after the built-in plugins, because webhooks expect to see their defaults.
//!
//! Invariants: without webhooks and policies, a write reads nothing; the objects that configure them are
//! never subject to them; mutating policies and then mutating webhooks are called one after the other, and again
//! if they ask for that; then come the validating policies, and all validating webhooks at once.

mod condition;
mod configured;
mod converted;
mod hook;
mod mutating;
mod mutation;
mod policy;
mod review;
mod rule;
mod subresource;
mod validating;
mod validations;

pub(crate) use subresource::{admit_proxy, admit_token};

use crate::BoxError;
use crate::access::Caller;
use crate::outbound::PodReach;
use configured::{Configured, Hooks};
use futures::future::join_all;
use hook::Hook;
use quorate_macros::async_impl;
use quorate_resources::patch::json_patch;
use quorate_resources::schema::{Schema, Schemas, prune, prune_structural};
use quorate_resources::{
    Admission, Claims, Error, GroupKind, KindInfo, Object, ObjectKey, Objects, Operation,
    PartRequest, decode_stored,
};
use quorate_store::KeyRange;
use rule::Subject;
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::LazyLock;

/// The group of the objects that configure admission.
const GROUP: &str = "admissionregistration.k8s.io";
/// The label of every namespace that contains its name.
const NAME: &str = "kubernetes.io/metadata.name";

/// Calls webhooks and policies for every write.
#[derive(Debug, Default)]
pub struct Webhooks {
    reach: PodReach,
    configured: Configured,
}

impl Webhooks {
    /// With access to webhooks that run in pods.
    #[must_use]
    pub fn new(reach: PodReach) -> Self {
        Self { reach, configured: Configured::default() }
    }
}

/// A change to be admitted.
struct Change<'a> {
    objects: &'a Objects,
    reach: &'a PodReach,
    info: &'a KindInfo,
    operation: &'static str,
    key: ObjectKey,
    /// The subresource that is written or connected to; empty for the object itself.
    part: &'a str,
    /// The labels of its namespace.
    namespace: BTreeMap<String, String>,
}

#[async_impl]
impl Admission for Webhooks {
    fn name(&self) -> &'static str {
        "Webhooks"
    }

    /// Each webhook has its own.
    fn admit_timeout(&self) -> Option<std::time::Duration> {
        None
    }

    async fn admit(
        &self,
        objects: &Objects,
        operation: Operation,
        object: &mut Object,
        old: Option<&Object>,
    ) -> Result<Claims, Error> {
        let hooks = self.configured.now(objects).await?;
        let kind = object.group_kind();
        let info = objects.registry().kind(&kind).filter(|info| info.group != GROUP);
        let part = objects.request().map_or("", |request| request.subresource.as_str());
        // An eviction has been admitted as such.
        let Some(info) = info.filter(|_| !hooks.is_empty() && part != "eviction") else {
            return Ok(Claims::default());
        };
        let operation = match operation {
            Operation::Create => "CREATE",
            Operation::Update => "UPDATE",
            _ => "DELETE",
        };
        let (namespace, key) = (labels(objects, object).await?, object.key());
        let change = Change { objects, reach: &self.reach, info, operation, key, part, namespace };
        // Boxed, so that the future of a write without webhooks stays small.
        match old {
            Some(old) if part == "scale" => {
                Box::pin(change.admit_scale(&hooks, object, old)).await?;
            }
            _ if part == "binding" || is_binding(info, object, old) => {
                Box::pin(change.admit_binding(&hooks, object)).await?;
            }
            _ => Box::pin(change.admit(&hooks, object, old)).await?,
        }
        Ok(Claims::default())
    }

    async fn admit_status(
        &self,
        objects: &Objects,
        object: &mut Object,
        old: &Object,
    ) -> Result<(), Error> {
        let part = objects.request().map_or("", |request| request.subresource.as_str());
        let hooks = self.configured.now(objects).await?;
        let info = objects.registry().kind(&object.group_kind()).filter(|it| it.group != GROUP);
        // Other requests write a status only as a side effect, as an eviction does.
        let is_meant = matches!(part, "status" | "approval") && !hooks.is_empty();
        let Some(info) = info.filter(|_| is_meant) else { return Ok(()) };
        let (namespace, key, operation) = (labels(objects, object).await?, object.key(), "UPDATE");
        let change = Change { objects, reach: &self.reach, info, operation, key, part, namespace };
        Box::pin(change.admit_status(&hooks, object, old)).await
    }

    async fn admit_part(&self, objects: &Objects, request: &PartRequest) -> Result<(), Error> {
        let hooks = self.configured.now(objects).await?;
        let info = objects.registry().kind(&request.kind).filter(|_| !hooks.is_empty());
        let Some(info) = info else { return Ok(()) };
        let content = Object::from_value(request.content.clone());
        let mut content = content.map_err(|fault| Error::Invalid {
            kind: request.kind.clone(),
            key: request.key.clone(),
            causes: vec![fault],
        })?;
        content.metadata.name.clone_from(&request.key.name);
        content.metadata.namespace.clone_from(&request.key.namespace);
        let operation = if request.connects { "CONNECT" } else { "CREATE" };
        let (namespace, key) = (labels(objects, &content).await?, request.key.clone());
        let part = request.part.as_str();
        let change = Change { objects, reach: &self.reach, info, operation, key, part, namespace };
        change.admit(&hooks, &mut content, None).await
    }
}

/// Whether a change only binds a pod to a node, as the scheduler does. That does not count as an update of the pod.
fn is_binding(info: &KindInfo, object: &Object, old: Option<&Object>) -> bool {
    let node = |pod: &Object| {
        let name = pod.pointer("/spec/nodeName").cloned();
        name.filter(|name| name.as_str().is_some_and(|name| !name.is_empty()))
    };
    let is_pod = info.group.is_empty() && info.kind == "Pod";
    let unbound = old.filter(|old| is_pod && node(old).is_none());
    let Some((unbound, name)) = unbound.zip(node(object)) else { return false };
    let mut bound = unbound.clone();
    // An older version may have stored the pod with fewer defaults.
    info.normalize(&mut bound);
    if let Some(spec) = bound.body.get_mut("spec").and_then(serde_json::Value::as_object_mut) {
        spec.insert("nodeName".to_owned(), name);
    }
    bound.body.get("spec") == object.body.get("spec")
        && bound.metadata.labels == object.metadata.labels
        && bound.metadata.annotations == object.metadata.annotations
}

/// The schema that names all fields of a kind.
fn schema_of(info: &KindInfo) -> Option<Schema<'_>> {
    static BUILT_IN: LazyLock<Schemas> = LazyLock::new(quorate_kinds::schemas);
    match info.custom {
        Some(_) => info.merge_schema(),
        None => BUILT_IN.of(&info.group_kind()),
    }
}

/// Removes the fields that a kind does not have, which a patch may have added.
fn prune_unknown(info: &KindInfo, object: &mut serde_json::Value, before: &Object) {
    if let Some(schema) = schema_of(info) {
        // Earlier versions stored anything in objects whose schema names no fields. That is not taken away.
        if info.keeps_nulls() && prune_structural(schema, &mut json!(before)).is_empty() {
            prune_structural(schema, object);
        } else {
            prune(schema, object);
        }
    }
}

/// The labels of an object's namespace, from this server's own member of the store.
async fn labels(objects: &Objects, object: &Object) -> Result<BTreeMap<String, String>, Error> {
    let Some(name) = &object.metadata.namespace else { return Ok(BTreeMap::new()) };
    let info = objects.registry().require(&GroupKind::new("", "Namespace"))?;
    let key = info.storage_key(&ObjectKey::cluster(name.as_str()));
    let found = objects.read_local(info, KeyRange::Key(key.into())).await?;
    let found = found.kvs.first().map(decode_stored).transpose()?;
    let mut labels = found.map(|found| found.metadata.labels).unwrap_or_default();
    labels.entry(NAME.to_owned()).or_insert_with(|| name.clone());
    Ok(labels)
}

impl Change<'_> {
    async fn admit(
        &self,
        hooks: &Hooks,
        object: &mut Object,
        old: Option<&Object>,
    ) -> Result<(), Error> {
        let mut reinvoked = Vec::new();
        if hooks.mutating_policies.has_bindings() && self.operation != "DELETE" {
            reinvoked = Box::pin(self.apply_policies(hooks, None, object, old)).await?;
        }
        let mut again = Vec::new();
        for hook in hooks.mutating() {
            if self.mutate(hook, object, old).await? && hook.again {
                again.push((hook, object.clone()));
            }
        }
        if !reinvoked.is_empty() {
            Box::pin(self.apply_policies(hooks, Some(reinvoked.as_slice()), object, old)).await?;
        }
        for (hook, left) in again {
            if left != *object {
                self.mutate(hook, object, old).await?;
            }
        }
        let verdict = self.judge(hooks, &self.subject(object, old)).await;
        verdict.map_err(|refusal| self.against_schema(object, old).unwrap_or(refusal))
    }

    /// The errors of a custom object by its schema. They take precedence, since Kubernetes checks that first.
    fn against_schema(&self, object: &Object, old: Option<&Object>) -> Option<Error> {
        if !self.info.is_defined() || !self.part.is_empty() || self.operation == "DELETE" {
            return None;
        }
        let causes = self.info.in_version(&object.api_version).faults(object, old);
        if causes.is_empty() {
            return None;
        }
        Some(Error::Invalid { kind: self.info.group_kind(), key: self.key.clone(), causes })
    }

    async fn judge(&self, hooks: &Hooks, subject: &Subject<'_>) -> Result<(), Error> {
        for (policy, bindings) in hooks.validating_policies.bound() {
            policy.judge(bindings, self, subject).await?;
        }
        let asked = hooks.validating().into_iter().map(|hook| self.validate(hook, subject));
        join_all(asked).await.into_iter().collect()
    }

    async fn validate(&self, hook: &Hook, subject: &Subject<'_>) -> Result<(), Error> {
        let Some(version) = hook.version(subject) else { return Ok(()) };
        let converted = self.converted(subject, version).await?;
        self.ask(hook, &converted.subject(subject), version).await.map(drop)
    }

    fn subject<'s>(&'s self, object: &'s Object, old: Option<&'s Object>) -> Subject<'s> {
        let (operation, info, namespace) = (self.operation, self.info, &self.namespace);
        let requested = self.objects.request().map_or(&object.api_version, |it| &it.api_version);
        let version = &info.in_version(requested).version;
        Subject { operation, info, version, subresource: self.part, object, old, namespace }
    }

    /// A unique identifier for a review.
    fn uid(&self) -> String {
        let bits = self.objects.seams().random.next_u128();
        let text = format!("{bits:032x}");
        [&text[..8], &text[8..12], &text[12..16], &text[16..20], &text[20..]].join("-")
    }

    /// Calls a webhook. Returns its patch, if any; the outer `None` means that the webhook does not apply.
    async fn ask(
        &self,
        hook: &Hook,
        subject: &Subject<'_>,
        version: &str,
    ) -> Result<Option<Option<serde_json::Value>>, Error> {
        let answer = match hook.ask(self, subject, version).await {
            Ok(Some(answer)) => answer,
            Ok(None) => return Ok(None),
            Err(reason) if hook.ignores_failure => {
                let reason = reason.message();
                tracing::warn!(webhook = hook.name, reason, "failed calling webhook, failing open");
                return Ok(None);
            }
            Err(reason) => return Err(self.failed(hook, reason.message())),
        };
        if let Some(request) = self.objects.request() {
            answer.warnings.into_iter().for_each(|warning| request.warn(warning));
        }
        match answer.refusal {
            Some((code, message)) => Err(self.denied(code, message, answer.status)),
            None => Ok(Some(answer.patch)),
        }
    }

    /// Calls a webhook and applies its patch. Returns whether the webhook was called.
    async fn mutate(
        &self,
        hook: &Hook,
        object: &mut Object,
        old: Option<&Object>,
    ) -> Result<bool, Error> {
        let sent = self.subject(object, old);
        let Some(version) = hook.version(&sent) else { return Ok(false) };
        let converted = self.converted(&sent, version).await?;
        let subject = converted.subject(&sent);
        let Some(patch) = self.ask(hook, &subject, version).await? else { return Ok(false) };
        if let (Some(patch), "CREATE" | "UPDATE") = (patch, self.operation) {
            let changed = self.patched(subject.object, &patch);
            let changed =
                changed.map_err(|reason| self.failed(hook, &format!("invalid patch: {reason}")))?;
            let converted_back = self.convert(&changed, &object.api_version).await?;
            *object = converted_back.map_or(changed, |it| *it);
        }
        Ok(true)
    }

    /// An object with the patch of a webhook.
    fn patched(&self, object: &Object, patch: &serde_json::Value) -> Result<Object, BoxError> {
        self.completed(object, json_patch(&json!(object), patch)?)
    }

    /// The object for the JSON that a patch has made of it, pruned and with its defaults.
    fn completed(&self, object: &Object, mut value: serde_json::Value) -> Result<Object, BoxError> {
        let info = self.info.in_version(&object.api_version);
        // The object of a subresource may have another kind, such as `Scale`.
        let is_own = object.kind == info.kind;
        if is_own && object.api_version == info.api_version() {
            prune_unknown(info, &mut value, object);
        }
        let mut changed = Object::from_value(value)?;
        if let (Some(new), Some(given)) = (&changed.metadata.namespace, &object.metadata.namespace)
            && new != given
        {
            return Err("metadata.namespace does not match the namespace of the request".into());
        }
        if self.operation == "UPDATE" && changed.metadata.name != object.metadata.name {
            return Err("metadata.name does not match the name of the request".into());
        }
        changed.metadata.namespace.clone_from(&object.metadata.namespace);
        changed.api_version.clone_from(&object.api_version);
        changed.metadata.uid.clone_from(&object.metadata.uid);
        changed.metadata.resource_version = object.metadata.resource_version;
        changed.kind.clone_from(&object.kind);
        if is_own {
            (info.check)(&changed)?;
            info.fill(&mut changed);
        }
        Ok(changed)
    }

    fn failed(&self, hook: &Hook, reason: &str) -> Error {
        let name = &hook.name;
        self.rejected(
            500,
            format!("Internal error occurred: failed calling webhook {name:?}: {reason}"),
        )
    }

    /// A refusal whose client also gets the reason and the details of a `Status`. Of an `Invalid` one that has details,
    /// kubectl shows only the causes.
    fn denied(&self, code: u16, message: String, status: serde_json::Value) -> Error {
        if let Some(caller) = self.objects.request().and_then(|it| it.extension::<Caller>()) {
            caller.notes.deny(message.clone(), status);
        }
        self.rejected(code, message)
    }

    fn rejected(&self, code: u16, message: String) -> Error {
        Error::Rejected { kind: self.info.group_kind(), key: self.key.clone(), code, message }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_change_of_the_node_alone_is_a_binding() {
        let registry = quorate_kinds::registry();
        let info = registry.by_name("pods").unwrap();
        let pod = |spec: serde_json::Value| {
            let pod = json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "a" }, "spec": spec });
            Object::from_value(pod).unwrap()
        };
        let old = pod(json!({ "containers": [{ "name": "a", "image": "a:1" }] }));
        let filled = |spec: serde_json::Value| {
            let mut pod = pod(spec);
            info.fill(&mut pod);
            pod
        };
        let with = |image: &str| {
            filled(json!({ "containers": [{ "name": "a", "image": image }], "nodeName": "n" }))
        };
        let bound = with("a:1");
        assert!(is_binding(info, &bound, Some(&old)));
        assert!(!is_binding(info, &with("b:1"), Some(&old)), "another image");
        let mut labelled = bound.clone();
        labelled.metadata.labels.insert("a".to_owned(), "b".to_owned());
        assert!(!is_binding(info, &labelled, Some(&old)));
        assert!(!is_binding(info, &bound, Some(&bound)) && !is_binding(info, &bound, None));
    }
}

//! Objects can be created only in namespaces that exist and are not being deleted, and pods only if
//! they conform to the standard that their namespace enforces.
//!
//! The state of a namespace is cached, because the transaction compares its revision. The namespace
//! is read again if that has changed, or if an object is about to be refused.

use super::Objects;
use super::plan::PlannedChange;
use super::refusal::Refused;
use crate::pod::runtime_class;
use crate::pod::security::{Level, PodView, Policy, Standard};
use crate::pod::view::{self, Container, ContainerList};
use crate::{Error, Excerpt, GroupKind, KindInfo, ObjectKey, Operation, Revision, decode_excerpt};
use quorate_seams::sync::RwLock;
use quorate_store::{Consistency, RangeRequest};
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// Most namespaces in the cache.
const MAX_CACHED: usize = 10_000;

/// The cached namespaces, by their keys.
#[derive(Debug, Default)]
pub(super) struct Namespaces(RwLock<HashMap<String, CachedNamespace>>);

/// A namespace as it was at a revision.
#[derive(Clone, Copy, Debug)]
struct CachedNamespace {
    revision: Revision,
    is_deleting: bool,
    /// The Pod Security Standards in its labels.
    policy: Policy,
}

impl Namespaces {
    fn get(&self, key: &str) -> Option<CachedNamespace> {
        self.0.read().get(key).copied()
    }

    fn keep(&self, key: &str, known: Option<CachedNamespace>) {
        let mut all = self.0.write();
        all.remove(key);
        if all.len() >= MAX_CACHED {
            all.clear();
        }
        all.extend(known.map(|known| (key.to_owned(), known)));
    }
}

/// The keys and revisions of the namespaces that a transaction depends on.
pub(super) type NamespaceRevisions = BTreeMap<String, Revision>;

impl Objects {
    /// Finds the namespaces of all new objects, and refuses the groups with objects that their
    /// namespace does not accept. Each change comes with the position of its group. If the kind
    /// `Namespace` is not registered, nothing is checked.
    pub(super) async fn gates(
        &self,
        changes: Vec<(usize, &PlannedChange<'_>)>,
        fresh: bool,
    ) -> Result<(NamespaceRevisions, Refused), Error> {
        let (mut gates, mut refused) = (NamespaceRevisions::new(), Refused::new());
        let Some(info) = self.registry().kind(&GroupKind::new("", "Namespace")) else {
            return Ok((gates, refused));
        };
        let created: BTreeSet<&str> = changes.iter().filter_map(|(_, it)| created(it)).collect();
        // The flag says whether the read was linearizable.
        let mut known: BTreeMap<&str, (Option<CachedNamespace>, bool)> = BTreeMap::new();
        for (position, change) in &changes {
            let namespace = change.next.metadata.namespace.as_deref();
            let new = change.operation == Some(Operation::Create) && change.info.namespaced;
            let is_judged = (new || changes_what_runs(change)) && namespace.is_some();
            let Some(namespace) = namespace.filter(|name| is_judged && !created.contains(name))
            else {
                continue;
            };
            let key = info.storage_key(&ObjectKey::cluster(namespace));
            let (mut found, mut is_sure) = match known.get(namespace) {
                Some(known) => *known,
                None => (self.gate(info, &key, fresh).await?, fresh),
            };
            let refusal = |found: Option<CachedNamespace>| forbidden(change, found?.policy.enforce);
            let mut error = refusal(found);
            if error.is_some() && !is_sure {
                // The namespace may have become less strict.
                (found, is_sure) = (self.gate(info, &key, true).await?, true);
                error = refusal(found);
            }
            known.insert(namespace, (found, is_sure));
            match found.filter(|found| !found.is_deleting) {
                Some(open) => {
                    gates.insert(key, open.revision);
                    if let Some(error) = error {
                        refused.entry(*position).or_insert(error);
                    }
                }
                // Existing objects may change until the namespace is gone.
                None if !new => {}
                None => {
                    let closed = || closed(change, namespace, found.is_some());
                    refused.entry(*position).or_insert_with(closed);
                }
            }
        }
        Ok((gates, refused))
    }

    /// The Pod Security Standards of a namespace, from a serializable read.
    ///
    /// # Errors
    /// The store failed, or the namespace is damaged.
    pub async fn pod_security(&self, namespace: &str) -> Result<Policy, Error> {
        let Some(info) = self.registry().kind(&GroupKind::new("", "Namespace")) else {
            return Ok(Policy::default());
        };
        let key = info.storage_key(&ObjectKey::cluster(namespace));
        let found = self.namespace(info, &key, Consistency::Serializable).await?;
        Ok(found.map(|found| found.policy).unwrap_or_default())
    }

    /// The state of a namespace. If it accepts objects, the cache or a serializable read is enough.
    async fn gate(
        &self,
        info: &KindInfo,
        key: &str,
        fresh: bool,
    ) -> Result<Option<CachedNamespace>, Error> {
        let takes = |known: &CachedNamespace| !known.is_deleting;
        if !fresh {
            if let Some(known) = self.inner.namespaces.get(key).filter(takes) {
                return Ok(Some(known));
            }
            let found = self.namespace(info, key, Consistency::Serializable).await?;
            if found.as_ref().is_some_and(takes) {
                return Ok(found);
            }
        }
        self.namespace(info, key, Consistency::Linearizable).await
    }

    /// Reads a namespace, if there is one. Its labels are evaluated once for each of its revisions.
    async fn namespace(
        &self,
        info: &KindInfo,
        key: &str,
        how: Consistency,
    ) -> Result<Option<CachedNamespace>, Error> {
        let request = RangeRequest::key(key.to_owned());
        let found = match how {
            Consistency::Serializable => self.read_local(info, request.range).await?,
            Consistency::Linearizable => self.store().range(request).await?.into(),
        };
        let remembered = self.inner.namespaces.get(key);
        let Some(kv) = found.kvs.first() else {
            if remembered.is_some() {
                self.inner.namespaces.keep(key, None);
            }
            return Ok(None);
        };
        if remembered.is_some_and(|known| known.revision == kv.mod_revision) {
            return Ok(remembered);
        }
        let metadata = decode_excerpt(kv, Excerpt::Nothing)?.metadata;
        let (is_deleting, policy) = (metadata.is_deleting(), Policy::of(&metadata.labels));
        let known = Some(CachedNamespace { revision: kv.mod_revision, is_deleting, policy });
        self.inner.namespaces.keep(key, known);
        Ok(known)
    }
}

/// Why nothing can be created in the namespace.
fn closed(change: &PlannedChange<'_>, namespace: &str, is_there: bool) -> Error {
    let (kind, key) = (change.next.group_kind(), change.next.key());
    let namespace = namespace.to_owned();
    match is_there {
        true => Error::NamespaceTerminating { kind, key, namespace },
        false => Error::NamespaceMissing { kind, key, namespace },
    }
}

/// The error for a pod that does not conform to the standard of its namespace.
fn forbidden(change: &PlannedChange<'_>, standard: Standard) -> Option<Error> {
    let is_pod = change.info.kind == "Pod" && change.info.group.is_empty();
    if !is_pod || standard.level == Level::Privileged {
        return None;
    }
    let violation = standard.violation(&PodView::of(&change.next)?)?;
    let reason = format!("violates PodSecurity \"{standard}\": {violation}");
    Some(Error::denied(&change.next, reason))
}

/// Whether a change makes an existing pod run other programs: by a new image, or by further
/// containers, as `kubectl debug` adds them. As in Kubernetes, no other update is judged, so pods
/// from before a stricter standard can still be labelled, resized and deleted.
fn changes_what_runs(change: &PlannedChange<'_>) -> bool {
    let is_pod = change.info.kind == "Pod" && change.info.group.is_empty();
    let Some(old) = change.old.as_ref().filter(|_| is_pod) else { return false };
    let before = view::spec(old);
    let after = view::spec(&change.next);
    let has_new_images = |list| {
        let images = before.containers_of(list).map(Container::image);
        images.ne(after.containers_of(list).map(Container::image))
    };
    before.ephemeral_containers().ne(after.ephemeral_containers())
        || runtime_class(old) != runtime_class(&change.next)
        || ContainerList::ALL.into_iter().any(has_new_images)
}

/// The name of the namespace that a change creates.
fn created<'c>(change: &'c PlannedChange<'_>) -> Option<&'c str> {
    let is_namespace = change.info.kind == "Namespace" && change.info.group.is_empty();
    let new = change.operation == Some(Operation::Create) && is_namespace;
    new.then_some(change.next.metadata.name.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{self, objects_of};
    use crate::{DeleteOptions, Object};
    use quorate_seams::Seams;
    use serde_json::{Value, json};

    fn object(kind: &str, metadata: Value, spec: Value) -> Object {
        tests::object("v1", kind, json!({ "metadata": metadata, "spec": spec }))
    }

    #[tokio::test]
    async fn a_new_image_is_judged_and_other_updates_of_an_older_pod_are_not() {
        let objects = objects_of("v1", &["Namespace", "Pod"]);
        let space = |labels: Value| {
            object("Namespace", json!({ "name": "shop", "labels": labels }), json!({}))
        };
        objects.create(space(json!({}))).await.unwrap();
        let containers = json!([{ "name": "main", "image": "old" }]);
        let (kind, lists) = (GroupKind::new("", "Pod"), ["containers", "initContainers"]);
        for (name, host_pid) in [("violating", true), ("conforming", false)] {
            let spec = json!({
                "runtimeClassName": "docker", "hostPID": host_pid,
                "containers": containers, "initContainers": containers,
            });
            let metadata = json!({ "name": name, "namespace": "shop" });
            objects.create(object("Pod", metadata, spec)).await.unwrap();
        }
        let labels = json!({ "pod-security.kubernetes.io/enforce": "baseline" });
        objects.update(space(labels)).await.unwrap();
        for name in ["violating", "conforming"] {
            let key = ObjectKey::namespaced("shop", name);
            let mut pod = objects.get(&kind, &key).await.unwrap();
            pod.metadata.labels.insert("tier".to_owned(), "web".to_owned());
            pod.body["spec"]["activeDeadlineSeconds"] = json!(60);
            objects.update(pod).await.unwrap();
            for list in lists {
                let mut pod = objects.get(&kind, &key).await.unwrap();
                pod.body["spec"][list][0]["image"] = json!("new");
                let refused = objects.update(pod).await.err().map(|error| error.to_string());
                let is_refused = refused.is_some_and(|words| words.contains("PodSecurity"));
                assert_eq!(is_refused, name == "violating", "{name}: {list}");
            }
        }
    }

    #[tokio::test]
    async fn a_namespace_refuses_pods_that_do_not_keep_its_standard() {
        let objects = objects_of("v1", &["Namespace", "Pod"]);
        let space = |level: &str| {
            let labels = json!({ "pod-security.kubernetes.io/enforce": level });
            object("Namespace", json!({ "name": "shop", "labels": labels }), json!({}))
        };
        let pod = |name: &str| {
            let spec = json!({ "runtimeClassName": "docker", "hostPID": true });
            object("Pod", json!({ "name": name, "namespace": "shop" }), spec)
        };
        objects.create(space("privileged")).await.unwrap();
        objects.create(pod("early")).await.unwrap();
        objects.update(space("baseline")).await.unwrap();
        let refused = objects.create(pod("late")).await.unwrap_err().to_string();
        let words = "violates PodSecurity \"baseline:latest\": host namespaces (hostPID=true)";
        assert!(refused.ends_with(words), "{refused}");
        let (kind, key) = (GroupKind::new("", "Pod"), ObjectKey::namespaced("shop", "early"));
        let mut debugged = objects.get(&kind, &key).await.unwrap();
        debugged.body["spec"]["ephemeralContainers"] = json!([{ "name": "look" }]);
        assert!(objects.update(debugged).await.is_err(), "nor is more added to a pod");
        let deleted = objects.delete(&kind, &key, DeleteOptions::default()).await;
        assert!(deleted.is_ok(), "what was there before can go");
        // Another handle changes it, so this one does not know.
        let (store, registry) = (objects.store().clone(), objects.registry().clone());
        let others = Objects::new(store, registry, Seams::system());
        others.update(space("privileged")).await.unwrap();
        objects.create(pod("late")).await.unwrap();
        others.update(space("restricted")).await.unwrap();
        assert!(objects.create(pod("later")).await.is_err());
        let shop = space("restricted");
        others.delete(&shop.group_kind(), &shop.key(), DeleteOptions::default()).await.unwrap();
        let gone = objects.create(pod("last")).await.unwrap_err();
        assert!(matches!(gone, Error::NamespaceMissing { .. }), "{gone}");
    }
}

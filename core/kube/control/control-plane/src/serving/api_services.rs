//! An APIService for each group and version that the servers serve themselves: the built-in ones, and those that
//! CustomResourceDefinitions add.
//!
//! Every server keeps them, and all want the same. They are written without admission: the pods of a webhook may need
//! them to start.
//!
//! Invariant: a change of a definition or an APIService leads to a look at only the APIServices that it names.

use crate::serving::pod_api::published::object;
use crate::serving::system_objects::{RETRY_INTERVAL, ensure, remove};
use futures::future::join_all;
use quorate_kinds::APIService;
use quorate_reconcile::{CacheChange, Snapshot, Subscription};
use quorate_resources::custom::{definition_kind, is_accepted};
use quorate_resources::derived::{Aggregate, Derived, Multimap};
use quorate_resources::{Error, Excerpt, Kind, Object, Objects, Registry};
use quorate_seams::timeout;
use quorate_server::Aggregator;
use quorate_types::{ObjectKey, Revision};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The label of local APIServices: `onstart` for built-in groups, `true` for those of CustomResourceDefinitions.
const MANAGED: &str = "kube-aggregator.kubernetes.io/automanaged";

/// The APIServices that should exist. Each is known by its name, `VERSION.GROUP`.
#[derive(Debug)]
pub(crate) struct LocalApiServices {
    built_in: BTreeSet<String>,
    definitions: Derived<Defined, ObjectKey>,
}

#[derive(Debug, Default)]
struct Defined {
    /// The names of the definitions that need each APIService.
    needed_by: Multimap<String, String>,
    /// The APIServices that may be missing or superfluous. Each stays here until a snapshot shows that it is neither.
    unconfirmed: BTreeSet<String>,
}

impl Aggregate for Defined {
    /// The name of a definition, and those of its APIServices.
    type Part = (String, Vec<String>);

    const FIELDS: Excerpt = {
        use Excerpt::{Fields, Whole};
        const VERSION: Excerpt = Fields(&[("name", Whole), ("served", Whole)]);
        Fields(&[("spec", Fields(&[("group", Whole), ("versions", VERSION)])), ("status", Whole)])
    };

    fn derive(&self, definition: &Object, _: Option<&Self::Part>) -> Option<Self::Part> {
        if !is_accepted(definition) {
            return None;
        }
        let group = definition.pointer("/spec/group")?.as_str()?;
        let versions = definition.pointer("/spec/versions")?.as_array()?;
        let served = versions.iter().filter(|version| version["served"] == true);
        let names = served.filter_map(|it| Some(format!("{}.{group}", it["name"].as_str()?)));
        Some((definition.metadata.name.clone(), names.collect()))
    }

    fn replace(&mut self, old: Option<&Self::Part>, new: Option<&Self::Part>) {
        if let Some((definition, services)) = old {
            for service in services {
                self.needed_by.remove(service, definition);
                self.unconfirmed.insert(service.clone());
            }
        }
        if let Some((definition, services)) = new {
            for service in services {
                self.needed_by.insert(service.clone(), definition.clone());
                self.unconfirmed.insert(service.clone());
            }
        }
    }

    fn is_same(old: &Self::Part, new: &Self::Part) -> bool {
        old == new
    }
}

impl LocalApiServices {
    /// `registry` has the built-in kinds.
    pub(crate) fn read(registry: &Registry, snapshot: &Snapshot) -> Self {
        let versions = Aggregator::local_versions(registry).into_iter();
        let built_in: BTreeSet<String> =
            versions.map(|(group, version)| format!("{version}.{group}")).collect();
        let mut defined = Defined { unconfirmed: built_in.clone(), ..Defined::default() };
        let kind = APIService::group_kind();
        defined.unconfirmed.extend(snapshot.keys(&kind).map(|key| key.name.clone()));
        let mut definitions = Derived::new(defined);
        for definition in snapshot.excerpts(&definition_kind(), Defined::FIELDS).flatten() {
            definitions.update(definition.key(), Some(&definition));
        }
        Self { built_in, definitions }
    }

    /// Whether a change may affect the APIServices.
    pub(crate) fn concerns(change: &CacheChange) -> bool {
        matches!(change.kind.kind.as_str(), "APIService" | "CustomResourceDefinition")
    }

    /// Keeps the APIServices in place until the cache is gone. `changes` are those since they were read.
    pub(crate) async fn keep(mut self, objects: &Objects, mut changes: Subscription) {
        let clock = &*objects.seams().clock;
        loop {
            let written = self.write(objects, &changes.seen()).await;
            let update = if let Err(error) = written {
                tracing::warn!(%error, "cannot write the local APIServices, retrying");
                let next = timeout(clock, RETRY_INTERVAL, changes.next_merged()).await;
                let Some(update) = next else { continue };
                update
            } else {
                changes.next_merged().await
            };
            let Some(update) = update else { return };
            self.note(&update.changes);
        }
    }

    fn note(&mut self, changes: &[CacheChange]) {
        for change in changes {
            if change.kind == definition_kind() {
                self.definitions.update(change.key.clone(), change.new.as_deref());
            } else if change.kind == APIService::group_kind() {
                self.definitions.aggregate_mut().unconfirmed.insert(change.key.name.clone());
            }
        }
    }

    /// Creates the missing APIServices and deletes the superfluous ones. Returns the revision at which all exist.
    ///
    /// # Errors
    /// The first error; the others are written nevertheless.
    pub(crate) async fn write(
        &mut self,
        objects: &Objects,
        snapshot: &Snapshot,
    ) -> Result<Revision, Error> {
        let mut missing = Vec::new();
        let mut superfluous = Vec::new();
        let Defined { needed_by, unconfirmed } = self.definitions.aggregate_mut();
        unconfirmed.retain(|name| {
            let is_built_in = self.built_in.contains(name);
            let is_needed = is_built_in || needed_by.contains_key(name);
            match snapshot.object(&APIService::group_kind(), &ObjectKey::cluster(name)) {
                None if is_needed => missing.push(service(name, is_built_in)),
                Some(known) if !is_needed && is_of_definitions(&known) => superfluous.push(known),
                _ => return false,
            }
            true
        });
        let direct = &objects.without_admission();
        let removed = join_all(superfluous.iter().map(|old| remove(direct, old))).await;
        let create = |wanted| async move { ensure(direct, snapshot, object(wanted)?).await };
        let mut created = join_all(missing.into_iter().map(create)).await.into_iter();
        removed.into_iter().collect::<Result<(), Error>>()?;
        created.try_fold(snapshot.revision(), |latest, one| Ok(latest.max(one?)))
    }
}

/// Whether an APIService was created for definitions, and has not been given a server since.
fn is_of_definitions(service: &Object) -> bool {
    service.metadata.labels.get(MANAGED).is_some_and(|by| by == "true")
        && service.pointer("/spec/service").is_none()
}

fn service(name: &str, is_built_in: bool) -> Value {
    let (version, group) = name.split_once('.').unwrap_or((name, ""));
    let (group_priority, version_priority) = match group {
        "" => (18_000, 1),
        _ if is_built_in => (17_000, 15),
        _ => (1000, 100),
    };
    let managed = if is_built_in { "onstart" } else { "true" };
    let mut service = json!({
        "apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService",
        "metadata": { "name": name, "labels": { (MANAGED): managed } },
        "spec": {
            "version": version,
            "groupPriorityMinimum": group_priority, "versionPriority": version_priority,
        },
    });
    if !group.is_empty() {
        service["spec"]["group"] = json!(group);
    }
    service
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_reconcile::Cache;
    use quorate_resources::DeleteOptions;
    use quorate_seams::Seams;
    use quorate_store::MemoryStore;
    use quorate_types::GroupKind;
    use std::sync::Arc;

    struct Server {
        objects: Objects,
        cache: Arc<Cache>,
        services: LocalApiServices,
        seen: Snapshot,
    }

    impl Server {
        /// Starts in a cluster that has these definitions.
        async fn start(definitions: impl IntoIterator<Item = Object>) -> Self {
            let seams = Seams::system();
            let store = MemoryStore::new(seams.clock.clone());
            let objects = Objects::new(store, quorate_kinds::registry().into(), seams);
            for definition in definitions {
                objects.create(definition).await.unwrap();
            }
            let cache = Cache::start(objects.clone()).await.unwrap();
            let seen = cache.snapshot();
            let services = LocalApiServices::read(objects.registry(), &seen);
            let mut server = Self { objects, cache, services, seen };
            server.settle().await;
            server
        }

        /// Notes the latest changes, and writes once. Returns at how many APIServices it has looked.
        async fn write(&mut self) -> usize {
            let now = self.cache.wait_for(self.objects.store().status().revision).await;
            self.services.note(&self.seen.changes_to(&now));
            self.seen = now;
            let looked_at = self.services.definitions.aggregate().unconfirmed.len();
            self.services.write(&self.objects, &self.seen).await.unwrap();
            looked_at
        }

        async fn settle(&mut self) {
            self.write().await;
            self.write().await;
            assert_eq!(self.write().await, 0);
        }

        async fn delete(&self, kind: &GroupKind, name: &str) {
            let key = ObjectKey::cluster(name);
            self.objects.delete(kind, &key, DeleteOptions::default()).await.unwrap();
        }

        fn has(&self, name: &str) -> bool {
            self.seen.contains(&APIService::group_kind(), &ObjectKey::cluster(name))
        }
    }

    /// It serves `v2`, but not `v1`.
    fn definition(kind: &str, group: &str) -> Object {
        let plural = format!("{}s", kind.to_lowercase());
        let version = |name: &str, served: bool| {
            json!({ "name": name, "served": served, "storage": served,
                "schema": { "openAPIV3Schema": { "type": "object" } } })
        };
        let definition = json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": { "name": format!("{plural}.{group}") },
            "spec": { "group": group, "scope": "Cluster", "names": { "plural": plural, "kind": kind },
                "versions": [version("v1", false), version("v2", true)] },
        });
        object(definition).unwrap()
    }

    #[tokio::test]
    async fn each_served_version_has_one_until_its_last_definition_is_deleted() {
        let definitions = ["Site", "Page"].map(|kind| definition(kind, "example.com"));
        let mut server = Server::start(definitions).await;
        for name in
            ["v1.", "v1.apps", "v1.autoscaling", "v1.authorization.k8s.io", "v2.example.com"]
        {
            assert!(server.has(name), "{name}");
        }
        assert!(!server.has("v1.example.com"));
        assert!(!server.has("v1beta1.metrics.k8s.io"), "the chart of metrics-server creates it");
        let mut other = LocalApiServices::read(server.objects.registry(), &server.seen);
        let written = other.write(&server.objects, &server.seen).await.unwrap();
        assert_eq!(written, server.seen.revision(), "another server agrees");

        for (name, stays) in [("sites.example.com", true), ("pages.example.com", false)] {
            server.delete(&definition_kind(), name).await;
            server.settle().await;
            assert_eq!(server.has("v2.example.com"), stays, "after {name}");
        }
    }

    #[tokio::test]
    async fn one_that_is_deleted_comes_back_even_if_no_snapshot_had_it() {
        let mut server = Server::start([]).await;
        server.objects.create(definition("Site", "example.com")).await.unwrap();
        server.write().await;
        for name in ["v2.example.com", "v1.apps"] {
            server.delete(&APIService::group_kind(), name).await;
        }
        server.settle().await;
        assert!(server.has("v2.example.com") && server.has("v1.apps"));
    }

    #[tokio::test]
    async fn a_new_definition_costs_one_look_beside_many() {
        for count in [3, 30] {
            let others = (0..count).map(|at| definition("Site", &format!("g{at}.example.com")));
            let mut server = Server::start(others).await;
            server.objects.create(definition("Site", "example.com")).await.unwrap();
            assert_eq!(server.write().await, 1, "beside {count}");
        }
    }
}

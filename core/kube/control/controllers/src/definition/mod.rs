//! The finalizer of CustomResourceDefinitions: deletes the objects of a deleted definition, then the definition.
//!
//! Guarantees: the definition exists until the store has no more objects of its kind, so that their finalizers can
//! still be removed; one that cannot be deleted does not block the others.

mod admission;
mod conditions;

pub(crate) use admission::DefinitionConditions;

use crate::objects::edit::deletion_of_any_version;
use crate::objects::separate_commits::{commit_separately, committed_objects};
use quorate_macros::async_impl;
use quorate_reconcile::{Context, Error, Next, Reconciler, Watch};
use quorate_resources::custom::{CLEANUP, definition_kind, served_kind};
use quorate_resources::{Change, Object};
use quorate_types::ObjectKey;
use std::time::Duration;

/// How often it checks whether objects with finalizers are gone.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The controller.
#[derive(Debug, Default)]
pub(crate) struct Definitions;

#[async_impl]
impl Reconciler for Definitions {
    fn name(&self) -> &'static str {
        "crdfinalizer"
    }

    fn watches(&self) -> Vec<Watch> {
        vec![Watch::own(definition_kind())]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let definition = cx.snapshot().object(&definition_kind(), key);
        let Some(definition) = definition.filter(|definition| is_waiting(definition)) else {
            return Ok(Next::Done);
        };
        commit_separately(cx, deletions(cx, &definition)).await?;
        // This only removes the definition once the store has no more objects of its kind.
        let left = committed_objects(cx, vec![deletion_of_any_version(&definition)]).await?;
        Ok(if left.is_empty() { Next::Done } else { Next::After(POLL_INTERVAL) })
    }
}

fn is_waiting(definition: &Object) -> bool {
    let metadata = &definition.metadata;
    metadata.is_deleting() && metadata.finalizers.iter().any(|name| name == CLEANUP)
}

/// The deletions of all objects of the defined kind that are not being deleted yet.
fn deletions(cx: &Context, definition: &Object) -> Vec<Change> {
    let Some(info) = served_kind(cx.snapshot().registry(), definition) else { return Vec::new() };
    let objects = cx.snapshot().scan(&info.group_kind());
    let present = objects.filter(|object| !object.metadata.is_deleting());
    present.map(|object| deletion_of_any_version(&object)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{World, kind, object, site_definition};
    use quorate_store::{RangeRequest, Store};
    use serde_json::json;
    use std::sync::Arc;

    #[tokio::test]
    async fn a_deleted_definition_takes_the_objects_of_its_kind_with_it() {
        let world = World::new().await;
        world.create(site_definition("Cluster")).await;
        for (name, finalizers) in [("free", json!([])), ("held", json!(["example.com/tidy-up"]))] {
            let metadata = json!({ "name": name, "finalizers": finalizers });
            let site =
                json!({ "apiVersion": "example.com/v1", "kind": "Site", "metadata": metadata });
            world.create(object(site)).await;
        }
        let _running = world.start(vec![Arc::new(Definitions)]);
        let (definition, site) =
            ("apiextensions.k8s.io/CustomResourceDefinition", "example.com/Site");
        world.delete(definition, None, "sites.example.com").await;
        world
            .wait("only the one with a finalizer is left", |snapshot| {
                let left: Vec<_> = snapshot.objects(&kind(site)).collect();
                left.len() == 1 && left[0].metadata.is_deleting()
            })
            .await;
        let held = ObjectKey::cluster("held");
        world.edit(site, held, |site| site.metadata.finalizers.clear()).await;
        let key = ObjectKey::cluster("sites.example.com");
        while world.settled().await.contains(&definition_kind(), &key) {
            world.pass(POLL_INTERVAL).await;
        }
        let left = world.store.range(RangeRequest::prefix("/registry/example.com/")).await.unwrap();
        assert!(left.kvs.is_empty(), "{left:?}");
    }
}

//! Acts as the agents of simulated nodes: a deleted local volume that no claim is bound to is
//! removed at once, because it has no directory that must be cleaned up.

use crate::inbox::Inbox;
use crate::scope::Scope;
use quorate_kinds::PersistentVolume;
use quorate_macros::async_impl;
use quorate_reconcile::queue::Outcome;
use quorate_reconcile::{Context, Error, Next, Reconciler, Watch};
use quorate_resources::{Change, Kind, Object};
use quorate_types::ObjectKey;
use std::sync::Arc;

/// The finalizer that keeps a volume until its node has removed the directory.
const ON_NODE: &str = "quorate.dev/local-volume";
/// The finalizer that keeps a volume while a claim is bound to it.
const IN_USE: &str = "kubernetes.io/pv-protection";

/// The simulated agents, as far as volumes are concerned.
#[derive(Debug)]
pub(crate) struct Volumes {
    scope: Scope,
    inbox: Inbox,
}

impl Volumes {
    pub(crate) fn new(scope: Scope) -> Self {
        Self { scope, inbox: Inbox::default() }
    }
}

#[async_impl]
impl Reconciler for Volumes {
    fn name(&self) -> &'static str {
        "simulated-volumes"
    }

    fn watches(&self) -> Vec<Watch> {
        self.inbox.clear();
        let (scope, inbox) = (self.scope, self.inbox.clone());
        vec![Watch::map(PersistentVolume::group_kind(), move |snapshot, change| {
            let due = change.new.as_deref().filter(|volume| is_due(volume));
            let ours = due.is_some_and(|volume| scope.has_volume(snapshot, volume));
            if ours {
                inbox.add(change.key.clone());
            }
            ours.then(Inbox::key).into_iter().collect()
        })]
    }

    async fn reconcile(&self, cx: &Context, _: &ObjectKey) -> Result<Next, Error> {
        self.inbox.work(cx, |key| (removal(cx, key), Outcome::Done)).await
    }
}

/// Whether a volume is being deleted and waits only for its node.
fn is_due(volume: &Object) -> bool {
    let has = |finalizer: &str| volume.metadata.finalizers.iter().any(|name| name == finalizer);
    volume.metadata.is_deleting() && has(ON_NODE) && !has(IN_USE)
}

fn removal(cx: &Context, key: &ObjectKey) -> Option<Change> {
    let volume = cx.snapshot().object(&PersistentVolume::group_kind(), key)?;
    if !is_due(&volume) {
        return None;
    }
    let mut object = Object::clone(&volume);
    object.metadata.finalizers.retain(|name| name != ON_NODE);
    Some(Change::Update { object, old: Some(Arc::clone(&volume)) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::object::node;
    use quorate_kinds::Node;
    use quorate_reconcile::{Cache, Runtime};
    use quorate_resources::{DeleteOptions, Objects};
    use quorate_seams::Seams;
    use quorate_store::MemoryStore;
    use serde_json::json;
    use std::time::Duration;

    fn volume(name: &str, host: &str) -> Object {
        let here = json!({ "key": "kubernetes.io/hostname", "operator": "In", "values": [host] });
        let terms = json!([{ "matchExpressions": [here] }]);
        let volume = json!({
            "apiVersion": "v1", "kind": "PersistentVolume",
            "metadata": { "name": name, "finalizers": [ON_NODE] },
            "spec": {
                "capacity": { "storage": "1Gi" }, "accessModes": ["ReadWriteOnce"],
                "local": { "path": "volumes/data" },
                "nodeAffinity": { "required": { "nodeSelectorTerms": terms } },
            },
        });
        Object::from_value(volume).unwrap()
    }

    #[tokio::test]
    async fn an_unused_volume_is_deleted_unless_a_real_node_has_it() {
        let seams = Seams::system();
        let store = MemoryStore::new(seams.clock.clone());
        let objects = Objects::new(store, Arc::new(quorate_kinds::registry()), seams);
        let cache = Cache::start(objects.clone()).await.unwrap();
        let volumes: Arc<dyn Reconciler> = Arc::new(Volumes::new(Scope::Labelled));
        let runtime = Runtime::builder(objects.clone(), cache.clone()).reconciler(volumes);
        let _running = runtime.start();
        objects.create(node("simulated-1", 1)).await.unwrap();
        objects.create(Object::new::<Node>(ObjectKey::cluster("real"))).await.unwrap();
        let kind = PersistentVolume::group_kind();
        for (name, host) in [("left", "real"), ("gone", "simulated-1")] {
            objects.create(volume(name, host)).await.unwrap();
            let key = ObjectKey::cluster(name);
            let deleted = objects.delete(&kind, &key, DeleteOptions::default()).await.unwrap();
            assert!(!deleted.is_removed(), "{name} waits for its node");
        }
        let clock = objects.seams().clock.clone();
        let left = cache.until(&clock, Duration::from_secs(30), |snapshot| {
            let names: Vec<String> =
                snapshot.objects(&kind).map(|volume| volume.metadata.name.clone()).collect();
            (names == ["left"]).then_some(())
        });
        assert!(left.await.is_some(), "{cache:?}");
    }
}

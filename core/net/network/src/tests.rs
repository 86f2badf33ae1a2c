//! What the tests of all parts set up.

use quorate_reconcile::{Cache, Feeder};
use quorate_resources::{Object, Objects, Registry};
use quorate_seams::Seams;
use quorate_store::MemoryStore;
use serde_json::{Value, json};
use std::sync::{Arc, LazyLock};

/// An empty store, without admission.
pub(crate) fn in_memory() -> Objects {
    let seams = Seams::system();
    Objects::new(MemoryStore::new(seams.clock.clone()), Arc::new(quorate_kinds::registry()), seams)
}

/// The same with a namespace.
pub(crate) async fn with_namespace(name: &str) -> Objects {
    let objects = in_memory();
    let namespace =
        json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": name } });
    objects.create(Object::from_value(namespace).unwrap()).await.unwrap();
    objects
}

/// The feeder of a cache with these objects.
pub(crate) fn cached(objects: impl IntoIterator<Item = Value>) -> Feeder {
    static REGISTRY: LazyLock<Arc<Registry>> = LazyLock::new(|| quorate_kinds::registry().into());
    let objects = objects.into_iter().map(|object| Object::from_value(object).unwrap());
    Cache::builder().synced(Arc::clone(&REGISTRY), objects).1
}

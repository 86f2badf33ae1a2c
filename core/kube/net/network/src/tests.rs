//! What the tests of all parts set up.

use proptest::test_runner::{Config, RngSeed};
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
    objects.create(object("Namespace", name, json!({}))).await.unwrap();
    objects
}

/// The feeder of a cache with these objects.
pub(crate) fn cached(objects: impl IntoIterator<Item = Value>) -> Feeder {
    static REGISTRY: LazyLock<Arc<Registry>> = LazyLock::new(|| quorate_kinds::registry().into());
    let objects = objects.into_iter().map(|object| Object::from_value(object).unwrap());
    Cache::builder().synced(Arc::clone(&REGISTRY), objects).1
}

/// A manifest with these fields. `key` is `namespace/name`, or only a name.
pub(crate) fn manifest(kind: &str, key: &str, mut fields: Value) -> Value {
    let version = match kind {
        "EndpointSlice" => "discovery.k8s.io/v1",
        "ServiceCIDR" => "networking.k8s.io/v1",
        _ => "v1",
    };
    (fields["apiVersion"], fields["kind"]) = (version.into(), kind.into());
    let (namespace, name) = key.split_once('/').map_or((None, key), |(a, b)| (Some(a), b));
    fields["metadata"]["name"] = name.into();
    fields["metadata"]["namespace"] = json!(namespace);
    fields
}

/// The same as an object.
pub(crate) fn object(kind: &str, key: &str, fields: Value) -> Object {
    Object::from_value(manifest(kind, key, fields)).unwrap()
}

/// An object that has only a `spec`.
pub(crate) fn with_spec(kind: &str, key: &str, spec: Value) -> Object {
    object(kind, key, json!({ "spec": spec }))
}

/// A node with the subnet of its pods, and its own addresses.
pub(crate) fn node(name: &str, subnet: &str, addresses: &[&str]) -> Value {
    let addresses = addresses.iter().map(|it| json!({ "type": "InternalIP", "address": it }));
    let status = json!({ "addresses": addresses.collect::<Value>() });
    manifest("Node", name, json!({ "spec": { "podCIDR": subnet }, "status": status }))
}

/// So many cases of a property, the same in each run.
pub(crate) fn cases(cases: u32) -> Config {
    Config { cases, rng_seed: RngSeed::Fixed(20), failure_persistence: None, ..Config::default() }
}

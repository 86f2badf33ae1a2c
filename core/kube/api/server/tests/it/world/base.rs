//! What the tests of the API and those of the dashboard both build on.

use futures::StreamExt;
use quorate_controllers::ControllerOptions;
use quorate_reconcile::{Cache, Running, Runtime};
use quorate_resources::{DeleteOptions, Error, GroupKind, Object, Objects};
use quorate_seams::{Seams, Task, spawn};
use quorate_server::{Api, Server};
use quorate_store::{EventKind, MemoryStore, WatchRequest};
use serde_json::{Value, json};

/// The built-in kinds in an empty store in memory.
pub(crate) fn empty_objects(seams: Seams) -> Objects {
    Objects::new(MemoryStore::new(seams.clock.clone()), quorate_kinds::registry().into(), seams)
}

/// The same with the admission that controllers need.
pub(crate) fn admitted_objects() -> Objects {
    let plugins = quorate_controllers::admission().into_iter();
    plugins.fold(empty_objects(Seams::system()), Objects::with_admission)
}

pub(crate) async fn create(objects: &Objects, value: Value) -> Object {
    objects.create(Object::from_value(value).unwrap()).await.unwrap()
}

pub(crate) fn namespace(name: &str) -> Value {
    json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": name } })
}

/// A pod in the namespace `default`, with the container `main`.
pub(crate) fn pod(name: &str, image: &str) -> Value {
    let metadata = json!({ "name": name, "namespace": "default" });
    let spec = json!({ "containers": [{ "name": "main", "image": image }] });
    json!({ "apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec })
}

pub(crate) async fn listen(api: Api) -> Server {
    Server::start(api, "127.0.0.1:0").await.unwrap()
}

pub(crate) async fn start_controllers(objects: &Objects, options: ControllerOptions) -> Running {
    let cache = Cache::start(objects.clone()).await.unwrap();
    Runtime::builder(objects.clone(), cache).reconcilers(quorate_controllers::all(options)).start()
}

/// Confirms deletions of pods, and acts on their other changes. After a conflict, the next change triggers this again.
pub(crate) async fn start_agent<F>(objects: Objects, act: fn(Objects, Object) -> F) -> Task<()>
where
    F: Future<Output = Result<(), Error>> + Send + 'static,
{
    let kind = GroupKind::new("", "Pod");
    // It must watch before the first pod is created.
    let range = objects.key_range(&kind, None).unwrap();
    let mut changes = objects.store().watch(WatchRequest::new(range)).await.unwrap();
    spawn(async move {
        while let Some(Ok(batch)) = changes.next().await {
            for event in batch.events.iter().filter(|event| event.kind == EventKind::Put) {
                let pod = quorate_resources::decode_stored(&event.kv).unwrap();
                if pod.metadata.is_deleting() {
                    let now = DeleteOptions { grace_seconds: Some(0), ..DeleteOptions::default() };
                    let _ = objects.delete(&kind, &pod.key(), now).await;
                } else {
                    let _ = act(objects.clone(), pod).await;
                }
            }
        }
    })
}

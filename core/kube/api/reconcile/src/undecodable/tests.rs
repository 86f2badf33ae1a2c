use crate::testing::{LIMIT, Parent, parent, parent_kind, reconciler};
use crate::{Cache, Error, Next, Reconciler, Runtime, Snapshot, Watch};
use quorate_kinds::{Event, Namespace};
use quorate_resources::{DeleteOptions, KindInfo, Object, Objects};
use quorate_seams::Seams;
use quorate_store::{MemoryStore, Txn};
use quorate_types::ObjectKey;
use serde_json::{Value, json};
use std::sync::Arc;
use tokio::sync::mpsc;

/// The name of a parent, and its children if it was found.
type Call = (String, Option<usize>);

/// Waits for a call. All calls before it must have found their object.
async fn until(calls: &mut mpsc::UnboundedReceiver<Call>, name: &str, children: Option<usize>) {
    loop {
        let call = calls.recv().await.unwrap();
        if call.0 == name && call.1 == children {
            return;
        }
        assert!(call.1.is_some(), "{} was taken for deleted", call.0);
    }
}

/// Reports what it finds for each key, as a reconciler that uses [`Snapshot::get`].
fn observer(found: mpsc::UnboundedSender<Call>) -> Arc<dyn Reconciler> {
    reconciler("observer", vec![Watch::own(parent_kind())], move |cx, key| {
        let children = cx.snapshot().get::<Parent>(&key).map(|parent| parent.spec.children);
        let sent = found.send((key.name, children));
        std::future::ready(sent.map(|()| Next::Done).map_err(Error::failed))
    })
}

async fn objects(parents: KindInfo) -> Objects {
    let (mut registry, seams) = (quorate_kinds::registry(), Seams::system());
    registry.register(parents).unwrap();
    let objects = Objects::new(MemoryStore::new(seams.clock.clone()), Arc::new(registry), seams);
    objects.create(Object::new::<Namespace>(ObjectKey::cluster("default"))).await.unwrap();
    objects
}

/// Stores a parent as another release, or a broken disk, would.
async fn store(objects: &Objects, name: &str, value: String) {
    let key = format!("/registry/test/parents/{name}");
    objects.store().txn(Txn::put(key, value)).await.unwrap();
}

fn with_spec(name: &str, spec: &Value) -> String {
    let metadata = json!({ "name": name, "uid": name });
    json!({ "apiVersion": "test/v1", "kind": "Parent", "metadata": metadata, "spec": spec })
        .to_string()
}

#[tokio::test]
async fn cached_objects_get_the_defaults_of_a_new_release() {
    let default = |parent: &mut Object| {
        parent.body["spec"].as_object_mut().unwrap().entry("children").or_insert(json!(2));
    };
    let objects = objects(KindInfo { default, ..KindInfo::of::<Parent>() }).await;
    store(&objects, "listed", with_spec("listed", &json!({}))).await;
    let cache = Cache::start(objects.clone()).await.unwrap();
    store(&objects, "watched", with_spec("watched", &json!({}))).await;
    let snapshot = cache.wait_for(objects.store().status().revision).await;
    let children: Vec<usize> =
        snapshot.list::<Parent>().map(|parent| parent.spec.children).collect();
    assert_eq!(children, [2, 2]);
}

#[tokio::test]
async fn a_reconciler_never_takes_an_undecodable_object_for_deleted() {
    let objects = objects(KindInfo::of::<Parent>()).await;
    store(&objects, "damaged", "{".to_owned()).await;
    store(&objects, "mistyped", with_spec("mistyped", &json!({ "children": "many" }))).await;
    let cache = Cache::start(objects.clone()).await.unwrap();
    let (sender, mut calls) = mpsc::unbounded_channel();
    let _running =
        Runtime::builder(objects.clone(), Arc::clone(&cache)).reconciler(observer(sender)).start();

    let event = |snapshot: &Snapshot| snapshot.list::<Event>().next();
    let event = cache.until(&objects.seams().clock, LIMIT, event).await.unwrap();
    assert_eq!(
        (event.type_.as_deref(), event.reason.as_deref()),
        (Some("Warning"), Some("Undecodable"))
    );
    assert!(event.message.as_ref().unwrap().contains("spec.children"), "{event:?}");
    for name in ["damaged", "mistyped"] {
        let error = cache.snapshot().try_get::<Parent>(&ObjectKey::cluster(name)).unwrap_err();
        assert!(error.to_string().contains(name), "{error}");
    }

    objects.update(parent("mistyped", 3)).await.unwrap();
    until(&mut calls, "mistyped", Some(3)).await;
    store(&objects, "mistyped", "{".to_owned()).await;
    objects.create(parent("sound", 1)).await.unwrap();
    until(&mut calls, "sound", Some(1)).await;

    let key = ObjectKey::cluster("mistyped");
    objects.delete(&parent_kind(), &key, DeleteOptions::default()).await.unwrap();
    until(&mut calls, "mistyped", None).await;
    assert!(cache.snapshot().try_get::<Parent>(&key).unwrap().is_none());
}

//! Releases of an application that share a store.

use quorate_resources::{Api, Error, Kind, KindInfo, Object, ObjectKey, Objects, Registry};
use quorate_seams::Seams;
use quorate_store::{MemoryStore, Txn};
use serde_json::{Value, json};
use std::sync::Arc;

/// A release with one kind, whose object `a` the tests are about.
pub(crate) struct Release {
    pub(crate) objects: Objects,
    info: KindInfo,
}

impl Release {
    pub(crate) fn first(info: KindInfo) -> Self {
        let seams = Seams::system();
        let objects = Objects::new(MemoryStore::new(seams.clock.clone()), Arc::default(), seams);
        Self { objects, info: info.clone() }.beside(info)
    }

    /// Another release on the same store.
    pub(crate) fn beside(&self, info: KindInfo) -> Self {
        let mut registry = Registry::new();
        registry.register(info.clone()).unwrap();
        Self { objects: self.objects.with_registry(Arc::new(registry)), info }
    }

    pub(crate) fn api<K: Kind>(&self) -> Api<K> {
        Api::new(self.objects.clone(), None)
    }

    pub(crate) fn manifest(&self, name: &str, spec: Value) -> Object {
        let (version, kind) = (self.info.api_version(), &self.info.kind);
        let metadata = json!({ "name": name });
        Object::from_value(
            json!({ "apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec }),
        )
        .unwrap()
    }

    pub(crate) async fn create(&self, spec: Value) -> Result<Object, Error> {
        self.objects.create(self.manifest("a", spec)).await
    }

    pub(crate) async fn get(&self) -> Result<Object, Error> {
        self.objects.get(&self.info.group_kind(), &ObjectKey::cluster("a")).await
    }

    pub(crate) async fn spec(&self) -> Value {
        self.get().await.unwrap().body["spec"].clone()
    }

    pub(crate) async fn edit(&self, change: impl FnOnce(&mut Object)) -> Result<Object, Error> {
        let mut object = self.get().await?;
        change(&mut object);
        self.objects.update(object).await
    }

    pub(crate) async fn label(&self, value: &str) -> Object {
        let label = |it: &mut Object| drop(it.metadata.labels.insert("tier".into(), value.into()));
        self.edit(label).await.unwrap()
    }

    /// Deletes the object while it has a finalizer, and then removes that.
    pub(crate) async fn finalize(&self) {
        self.edit(|it| it.metadata.finalizers.push("test.example/a".into())).await.unwrap();
        let (kind, key) = (self.info.group_kind(), ObjectKey::cluster("a"));
        assert!(!self.objects.delete(&kind, &key, Default::default()).await.unwrap().is_removed());
        self.edit(|it| it.metadata.finalizers.clear()).await.unwrap();
        assert!(self.get().await.unwrap_err().is_not_found());
    }

    /// The JSON in the store.
    pub(crate) async fn stored(&self) -> Value {
        let (kind, key) = (self.info.group_kind(), ObjectKey::cluster("a"));
        serde_json::from_slice(&self.objects.get_stored(&kind, &key).await.unwrap().value).unwrap()
    }

    pub(crate) async fn overwrite(&self, name: &str, bytes: String) {
        let key = self.info.storage_key(&ObjectKey::cluster(name));
        self.objects.store().txn(Txn::put(key, bytes)).await.unwrap();
    }
}

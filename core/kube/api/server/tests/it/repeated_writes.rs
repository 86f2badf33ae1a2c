//! Writes whose first transaction fails, and what the controllers' cache has after them.

use crate::client::send;
use crate::world::{create, empty_objects, namespace};
use quorate_macros::async_impl;
use quorate_reconcile::Cache;
use quorate_resources::{
    Admission, Admitted, Change, Claims, Error, GroupKind, Object, ObjectKey, Objects, Operation,
};
use quorate_seams::Seams;
use quorate_server::Api;
use quorate_store::KeyRange;
use serde_json::{Value, json};
use std::sync::Arc;

/// Changes the map with the text `raced` while it is being replaced.
#[derive(Debug)]
struct Rival;

#[async_impl]
impl Admission for Rival {
    fn name(&self) -> &'static str {
        "Rival"
    }

    async fn admit(
        &self,
        objects: &Objects,
        _: Operation,
        _: &mut Object,
        old: Option<&Object>,
    ) -> Result<Claims, Error> {
        if let Some(old) = old.filter(|old| old.body["data"]["text"] == "raced") {
            objects.without_admission().update(map(&old.metadata.name, "rival")).await?;
        }
        Ok(Claims::default())
    }

    async fn admit_all(&self, _: &Objects, all: &[Admitted<'_>]) -> Result<Vec<Change>, Error> {
        assert!(all.iter().all(|it| it.object.body.contains_key("data")), "not whole: {all:?}");
        Ok(Vec::new())
    }
}

fn map(name: &str, text: &str) -> Object {
    let metadata = json!({ "name": name, "namespace": "shop" });
    let map = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": { "text": text } });
    Object::from_value(map).unwrap()
}

async fn start() -> (Objects, Arc<Cache>) {
    let objects = empty_objects(Seams::system());
    create(&objects, namespace("shop")).await;
    let cache = Cache::start(objects.clone()).await.unwrap();
    (cache.write_through(objects.with_admission(Arc::new(Rival))), cache)
}

/// The text of a map, which must be the same object in the cache as in the store.
async fn text(objects: &Objects, cache: &Cache, name: &str) -> Value {
    let (kind, key) = (GroupKind::new("", "ConfigMap"), ObjectKey::namespaced("shop", name));
    let stored = objects.get(&kind, &key).await.unwrap();
    let snapshot = cache.wait_for(objects.store().status().revision).await;
    assert_eq!(snapshot.object(&kind, &key).as_deref(), Some(&stored));
    stored.body["data"]["text"].clone()
}

#[tokio::test]
async fn a_large_replacement_without_a_version_wins_a_race() {
    let ((objects, cache), long) = (start().await, "x".repeat(900_000));
    objects.create(map("a", "raced")).await.unwrap();
    let path = "/api/v1/namespaces/shop/configmaps/a";
    let api = Api::new(objects.clone()).with_cache(cache.clone());
    assert_eq!(send(&api, "PUT", path, &json!(map("a", &long))).await.0, 200);
    assert!(text(&objects, &cache, "a").await == long);
}

#[tokio::test]
async fn the_cache_gets_what_was_written_and_nothing_that_was_refused() {
    let (objects, cache) = start().await;
    objects.create(map("taken", "first")).await.unwrap();
    objects.create(map("a", "raced")).await.unwrap();
    let changes = [
        Change::Create(map("taken", "second")),
        Change::Create(map("new", "created")),
        Change::Update { object: map("a", "updated"), old: None },
    ];
    let results = objects.write_each(changes.map(|it| vec![it]).into()).await.unwrap();
    assert!(matches!(results[..], [Err(Error::AlreadyExists { .. }), Ok(_), Ok(_)]), "{results:?}");
    for (name, expected) in [("taken", "first"), ("new", "created"), ("a", "updated")] {
        assert_eq!(text(&objects, &cache, name).await, expected);
    }
}

#[tokio::test]
async fn a_cache_that_lags_sees_each_version() {
    let (objects, cache) = start().await;
    let mut changes = cache.changes();
    for change in
        [Change::Create(map("a", "1")), Change::Update { object: map("a", "2"), old: None }]
    {
        objects.commit_stored(change).await.unwrap();
    }
    let mut seen = Vec::new();
    while seen.len() < 2 {
        let update = changes.next().await.unwrap();
        seen.extend(
            update.changes.iter().map(|it| it.latest().unwrap().body["data"]["text"].clone()),
        );
    }
    assert_eq!(seen, ["1", "2"]);
}

#[tokio::test]
async fn a_local_read_is_repeated_only_after_its_kind_has_changed() {
    let (objects, _) = start().await;
    let info = objects.registry().by_name("configmaps").unwrap();
    let read =
        async || objects.read_local(info, KeyRange::prefix(info.storage_prefix())).await.unwrap();
    for (count, name) in ["a", "b", "c"].into_iter().enumerate() {
        let first = read().await;
        assert_eq!(first.kvs.len(), count);
        create(&objects.without_admission(), namespace(name)).await;
        assert!(Arc::ptr_eq(&first, &read().await));
        objects.create(map(name, "")).await.unwrap();
    }
}

#[tokio::test]
async fn large_local_reads_are_whole_and_not_kept() {
    for (count, bytes) in [(1, 9000), (101, 0)] {
        let (objects, _) = start().await;
        for number in 0..count {
            objects.create(map(&number.to_string(), &"x".repeat(bytes))).await.unwrap();
        }
        let info = objects.registry().by_name("configmaps").unwrap();
        let read = objects.read_local(info, KeyRange::prefix(info.storage_prefix())).await.unwrap();
        assert_eq!((read.kvs.len(), Arc::strong_count(&read)), (count, 1));
    }
}

#[tokio::test]
async fn local_reads_of_many_keys_evict_earlier_ones() {
    let (objects, _) = start().await;
    let info = objects.registry().by_name("configmaps").unwrap();
    let key = |number| KeyRange::Key(format!("{}{number}", info.storage_prefix()).into());
    let first = objects.read_local(info, key(0)).await.unwrap();
    assert_eq!(Arc::strong_count(&first), 2);
    for number in 1..=1024 {
        objects.read_local(info, key(number)).await.unwrap();
    }
    assert_eq!(Arc::strong_count(&first), 1);
}

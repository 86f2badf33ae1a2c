use super::*;
use crate::CacheChange;
use crate::testing::{LIMIT, Parent, World, child, child_kind, parent, parent_kind};
use futures::StreamExt;
use quorate_macros::async_impl;
use quorate_resources::{Change, KindInfo};
use quorate_seams::sync::Mutex;
use quorate_seams::timeout;
use quorate_store::{
    Error as StoreError, Op, RangeRequest, RangeResponse, SharedStore, Store, Txn, WatchRequest,
    WatchStream,
};
use quorate_types::{GroupKind, ObjectKey};
use serde_json::json;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::sync::Notify;

#[tokio::test]
async fn a_new_cache_contains_all_acknowledged_writes() {
    let world = World::new().await;
    world.create(parent("a", 1)).await;
    let cache = Cache::start(world.objects.clone()).await.unwrap();
    assert!(cache.snapshot().object(&parent_kind(), &ObjectKey::cluster("a")).is_some());
}

#[tokio::test]
async fn wait_for_gives_a_snapshot_with_the_write() {
    let world = World::new().await;
    let created = world.create(parent("a", 3)).await;
    let revision = created.metadata.resource_version.unwrap();
    let snapshot = world.cache.wait_for(revision).await;
    let found = snapshot.get::<Parent>(&ObjectKey::cluster("a")).unwrap();
    assert_eq!(found.spec.children, 3);
    assert_eq!(found.object.metadata.resource_version, Some(revision));
}

#[tokio::test]
async fn wait_for_also_reaches_revisions_that_touch_no_object() {
    let world = World::new().await;
    let answer = world.store.txn(Txn::put("elsewhere", "x")).await.unwrap();
    let snapshot = world.cache.wait_for(answer.revision).await;
    assert_eq!(snapshot.revision(), answer.revision);
}

#[tokio::test]
async fn no_snapshot_shows_half_of_a_transaction() {
    let world = World::new().await;
    let watcher = Arc::clone(&world.cache);
    let seen = spawn(async move {
        let (_, mut changes) = watcher.subscribe();
        let mut revisions = Vec::new();
        while let Some(update) = changes.next().await {
            let count = |kind: GroupKind| update.snapshot.objects(&kind).count();
            assert_eq!(count(parent_kind()), count(child_kind()));
            assert!(update.changes.is_sorted_by_key(|change| change.revision));
            revisions.push(update.snapshot.revision());
            if count(parent_kind()) == 50 {
                break;
            }
        }
        revisions
    });
    tokio::task::yield_now().await;
    for n in 0..50 {
        let pair = vec![
            Change::Create(parent(&format!("p{n}"), 0)),
            Change::Create(child(&format!("c{n}"), None)),
        ];
        world.objects.commit(pair).await.unwrap();
    }
    let revisions = timeout(&*world.real, LIMIT, seen.join()).await.unwrap().unwrap();
    assert!(revisions.is_sorted(), "{revisions:?}");
}

#[tokio::test]
async fn a_subscriber_gets_every_change_after_its_snapshot_once() {
    let world = World::new().await;
    world.create(parent("before", 0)).await;
    let (snapshot, mut changes) = world.cache.subscribe();
    let known = snapshot.len();
    let created = world.create(parent("after", 0)).await;
    world.delete_parent("after").await;
    let mut heard: Vec<CacheChange> = Vec::new();
    while heard.last().is_none_or(|change| change.new.is_some()) {
        let update = timeout(&*world.real, LIMIT, changes.next()).await.unwrap().unwrap();
        heard.extend(update.changes.iter().cloned());
    }
    let steps: Vec<_> = heard
        .iter()
        .filter(|change| change.key.name == "after")
        .map(|change| (change.old.is_some(), change.new.is_some()))
        .collect();
    assert_eq!(steps, [(false, true), (true, false)]);
    assert_eq!(
        heard.len() + known,
        3,
        "`before` is in the snapshot or in the changes, not in both"
    );
    assert_eq!(heard.last().unwrap().old.as_ref().unwrap().metadata.uid, created.metadata.uid);
}

#[tokio::test]
async fn a_subscriber_that_lags_gets_the_difference() {
    let world = World::new().await;
    let (snapshot, mut changes) = world.cache.subscribe();
    assert!(snapshot.is_empty());
    world.create(parent("gone", 0)).await;
    world.delete_parent("gone").await;
    let mut last = Revision::NONE;
    for n in 0..CHANGES_CAPACITY + 10 {
        let created = world.create(parent(&format!("p{n:05}"), 0)).await;
        last = created.metadata.resource_version.unwrap();
        // One batch per write, so that the subscriber falls behind.
        world.cache.wait_for(last).await;
    }
    let update = timeout(&*world.real, LIMIT, changes.next()).await.unwrap().unwrap();
    assert_eq!(update.snapshot.revision(), last);
    assert_eq!(update.changes.len(), CHANGES_CAPACITY + 10);
    assert!(update.changes.iter().all(|change| change.old.is_none() && change.key.name != "gone"));
    let next = world.create(parent("z", 0)).await;
    let update = timeout(&*world.real, LIMIT, changes.next()).await.unwrap().unwrap();
    assert_eq!(update.changes.len(), 1, "and then goes on as usual");
    assert_eq!(Some(update.changes[0].revision), next.metadata.resource_version);
}

#[tokio::test]
async fn an_interrupted_watch_resumes_without_a_gap() {
    let (world, cuts) = with_cuts().await;
    let (_, mut changes) = world.cache.subscribe();
    world.create(parent("a", 0)).await;
    cuts.cut().await;
    world.create(parent("b", 0)).await;
    world.clock.advance(Duration::from_secs(5));
    let mut names = Vec::new();
    while names.len() < 2 {
        let update = next_after_pause(&world, &mut changes).await;
        names.extend(update.changes.iter().map(|change| change.key.name.clone()));
    }
    assert_eq!(names, ["a", "b"]);
}

#[tokio::test]
async fn a_cache_relists_after_compaction() {
    let (world, cuts) = with_cuts().await;
    for name in ["kept", "changed", "deleted"] {
        world.create(parent(name, 1)).await;
    }
    world.until("three parents", |snapshot| (snapshot.len() == 3).then_some(())).await;
    let (_, mut changes) = world.cache.subscribe();
    // While the cache is cut off, objects change and the history is compacted.
    let inner = World::over(|_| world.store.clone()).await;
    cuts.held.send_replace(true);
    cuts.cut().await;
    inner.create(parent("created", 2)).await;
    let key = ObjectKey::cluster("changed");
    let mut changed = inner.objects.get(&parent_kind(), &key).await.unwrap();
    changed.body.insert("spec".into(), serde_json::json!({ "children": 9 }));
    inner.objects.update(changed).await.unwrap();
    assert!(inner.delete_parent("deleted").await.is_removed());
    let now = world.store.status().revision;
    world.store.compact(now).await.unwrap();
    cuts.held.send_replace(false);
    let update = next_after_pause(&world, &mut changes).await;
    let mut steps: Vec<_> = update
        .changes
        .iter()
        .map(|change| (change.key.name.as_str(), change.old.is_some(), change.new.is_some()))
        .collect();
    steps.sort_unstable();
    let expected = [("changed", true, true), ("created", false, true), ("deleted", true, false)];
    assert_eq!(steps, expected);
    let names: Vec<_> =
        update.snapshot.objects(&parent_kind()).map(|p| p.metadata.name.clone()).collect();
    assert_eq!(names, ["changed", "created", "kept"]);
    assert_eq!(update.snapshot.get::<Parent>(&key).unwrap().spec.children, 9);
    assert_eq!(update.snapshot.revision(), now);
}

#[tokio::test]
async fn unused_objects_are_not_kept_decoded() {
    let world = World::new().await;
    world.create(parent("quiet", 1)).await;
    let key = ObjectKey::cluster("quiet");
    let found = world.until("quiet", |snapshot| snapshot.object(&parent_kind(), &key)).await;
    let (whole, copy) = (Arc::downgrade(&found), Object::clone(&found));
    drop(found);
    for n in 0..10 {
        // The cache packs unused objects when something changes.
        world.clock.advance(Duration::from_secs(10));
        let other = world.create(parent(&format!("p{n}"), 0)).await;
        world.cache.wait_for(other.metadata.resource_version.unwrap()).await;
    }
    assert!(whole.upgrade().is_none());
    let (_, mut changes) = world.cache.subscribe();
    assert!(world.delete_parent("quiet").await.is_removed());
    let update = timeout(&*world.real, LIMIT, changes.next()).await.unwrap().unwrap();
    assert_eq!(update.changes[0].old.as_deref(), Some(&copy));
}

#[tokio::test]
async fn until_gives_up_after_its_limit() {
    let world = World::new().await;
    let clock: SharedClock = world.clock.clone();
    let waiting = world.cache.until(&clock, Duration::from_secs(1), |_| None::<()>);
    let mut waiting = std::pin::pin!(waiting);
    assert!(futures::poll!(&mut waiting).is_pending());
    world.clock.advance(Duration::from_secs(1));
    assert_eq!(waiting.await, None);
}

#[tokio::test]
async fn a_listing_reads_every_key_once() {
    let (world, cuts) = with_cuts().await;
    assert!(world.cache.snapshot().is_empty());
    // A store counts all keys of a range, also those beyond the limit.
    assert_eq!(cuts.limited.load(Ordering::Relaxed), 0);
}

#[tokio::test]
async fn a_paginated_list_is_kept_encoded() {
    let (world, _) = with_two_pages().await;
    let cache = Cache::start(world.objects.clone()).await.unwrap();
    let snapshot = cache.snapshot();
    let look = || snapshot.scan(&parent_kind()).collect::<Vec<_>>();
    let (first, second) = (look(), look());
    assert_eq!((first.len(), &first), (3, &second));
    assert!(first.iter().zip(&second).all(|(one, again)| !Arc::ptr_eq(one, again)));
}

#[tokio::test]
async fn a_first_listing_that_a_compaction_overtakes_begins_again() {
    let (world, cuts) = with_two_pages().await;
    cuts.overtake.store(1, Ordering::Relaxed);
    let snapshot = Cache::start(world.objects.clone()).await.unwrap().snapshot();
    let names: Vec<_> = snapshot.scan(&parent_kind()).map(|it| it.metadata.name.clone()).collect();
    assert_eq!(names, ["b", "c"]);
}

/// A large listing is decoded in another way than a small one.
#[tokio::test]
async fn objects_have_the_defaults_that_were_added_to_their_kind_since() {
    let size = json!({ "type": "integer", "default": 2 });
    let spec = json!({ "type": "object", "properties": { "children": size } });
    let schema = json!({ "type": "object", "properties": { "spec": spec } });
    let mut registry = Registry::new();
    registry.register(KindInfo::of::<Parent>().with_schema(schema)).unwrap();
    let registry = Arc::new(registry);
    for count in [1, 600] {
        let world = World::new().await;
        let old = r#"{"apiVersion":"test/v1","kind":"Parent","metadata":{"name":"p"},"spec":{}}"#;
        let put = |number: usize| Op::put(format!("/registry/test/parents/p{number}"), old);
        world.store.txn(Txn::ops((0..count).map(put))).await.unwrap();
        let objects = world.objects.with_registry(Arc::clone(&registry));
        let snapshot = Cache::start(objects).await.unwrap().snapshot();
        let children: usize = snapshot.list::<Parent>().map(|parent| parent.spec.children).sum();
        assert_eq!(children, 2 * count);
    }
}

async fn with_cuts() -> (World, Arc<Cuts>) {
    let cuts = Arc::new(Cuts::default());
    (World::over(|inner| Arc::new(Cut { inner, cuts: cuts.clone() })).await, cuts)
}

async fn with_two_pages() -> (World, Arc<Cuts>) {
    let (world, cuts) = with_cuts().await;
    cuts.page.store(2, Ordering::Relaxed);
    for name in ["a", "b", "c"] {
        world.create(parent(name, 1)).await;
    }
    (world, cuts)
}

/// The next update of a cache that was cut off. The pause before its next attempt is virtual time.
async fn next_after_pause(world: &World, changes: &mut Changes) -> Update {
    let deadline = world.real.now() + LIMIT;
    while world.real.now() < deadline {
        match timeout(&*world.real, Duration::from_millis(20), changes.next()).await {
            Some(update) => return update.unwrap(),
            None => world.clock.advance(Duration::from_secs(5)),
        }
    }
    panic!("the cache does not resume")
}

/// Ends watch streams on request, and delays new ones.
#[derive(Debug, Default)]
struct Cuts {
    /// How many ranges were read up to a limit.
    limited: AtomicUsize,
    /// The most keys of a page, if it is not zero: stores end pages early where values are large.
    page: AtomicUsize,
    /// If not zero, the next page is followed by the deletion of its first key, and by a compaction.
    overtake: AtomicUsize,
    open: Mutex<Vec<Arc<Notify>>>,
    held: watch::Sender<bool>,
}

impl Cuts {
    async fn cut(&self) {
        for cut in self.open.lock().drain(..) {
            cut.notify_one();
        }
        tokio::task::yield_now().await;
    }
}

#[derive(Debug)]
struct Cut {
    inner: SharedStore,
    cuts: Arc<Cuts>,
}

#[async_impl]
impl quorate_store::wrapper::StoreWrapper for Cut {
    fn inner(&self) -> &dyn Store {
        &*self.inner
    }

    async fn range(&self, request: RangeRequest) -> Result<RangeResponse, StoreError> {
        self.cuts.limited.fetch_add(usize::from(request.limit > 0), Ordering::Relaxed);
        self.inner.range(request).await
    }
    async fn page(&self, mut request: RangeRequest) -> Result<RangeResponse, StoreError> {
        match self.cuts.page.load(Ordering::Relaxed) {
            0 => {}
            most => request.limit = request.limit.min(most),
        }
        let page = self.inner.page(request).await?;
        if self.cuts.overtake.swap(0, Ordering::Relaxed) > 0 {
            let delete = Txn::delete(page.kvs[0].key.clone());
            self.inner.compact(self.inner.txn(delete).await?.revision).await?;
        }
        Ok(page)
    }
    async fn watch(&self, request: WatchRequest) -> Result<WatchStream, StoreError> {
        let mut held = self.cuts.held.subscribe();
        held.wait_for(|held| !held).await.map_err(|_| StoreError::Timeout)?;
        let cut = Arc::new(Notify::new());
        self.cuts.open.lock().push(Arc::clone(&cut));
        let stream = self.inner.watch(request).await?;
        let end = Box::pin(async move { cut.notified().await });
        Ok(stream.take_until(end).boxed())
    }
}

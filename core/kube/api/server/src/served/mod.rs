//! The kinds that are served: built-in ones and those of CustomResourceDefinitions.
//!
//! When a definition changes, its kind is replaced, and all others stay with what was compiled for them. Requests in
//! progress keep the former kinds.

pub(crate) mod discovery;
pub(crate) mod openapi;
pub(crate) mod storage;

use crate::served::discovery::Aggregated;
use crate::served::openapi::{DocumentCache, Documents};
use crate::served::storage::{DryRun, WatchCache, WatchIndex};
use futures::StreamExt;
use quorate_reconcile::Cache;
use quorate_resources::custom::definition_kind;
use quorate_resources::derived::{DefinedKinds, Followed};
use quorate_resources::schema::{Schema, Schemas};
use quorate_resources::{Error, KindInfo, ObjectKey, Objects, Registry};
use quorate_seams::{Monotonic, WallTime};
use quorate_store::{KeyRange, WatchRequest};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// Kinds, schemas and documents at one moment. Cloning is cheap.
#[derive(Clone, Debug)]
pub(crate) struct Served(Arc<Parts>);

#[derive(Debug)]
struct Parts {
    objects: Objects,
    dry: Objects,
    kinds: Arc<DefinedKinds>,
    documents: OnceLock<Documents>,
    discovery: Aggregated,
    shared: Arc<SharedState>,
}

/// What outlasts the changes of definitions.
#[derive(Debug)]
struct SharedState {
    base: Objects,
    /// `None` if the registry has no kind for definitions.
    definitions: Option<Followed<DefinedKinds>>,
    schemas: OnceLock<Schemas>,
    documents: DocumentCache,
    cache: Option<Arc<Cache>>,
    watch_cache: WatchCache,
    watch_index: WatchIndex,
    started: (WallTime, Monotonic),
}

impl Served {
    /// The built-in kinds, before any definition is read.
    pub(crate) fn new(base: &Objects, cache: Option<Arc<Cache>>) -> Self {
        let kinds = DefinedKinds::new(Arc::clone(base.registry()));
        let range = base.key_range(&definition_kind(), None).ok();
        let clock = &base.seams().clock;
        let shared = SharedState {
            base: base.clone(),
            definitions: range.map(|range| Followed::new(range, kinds.clone())),
            schemas: OnceLock::new(),
            documents: DocumentCache::default(),
            cache,
            watch_cache: WatchCache::default(),
            watch_index: WatchIndex::default(),
            started: (clock.wall(), clock.now()),
        };
        Self::with(Arc::new(shared), Arc::new(kinds))
    }

    fn with(shared: Arc<SharedState>, kinds: Arc<DefinedKinds>) -> Self {
        let objects = shared.base.with_registry(Arc::clone(kinds.registry()));
        let dry = objects.over(Arc::new(DryRun(objects.store().clone()))).with_write_through(None);
        let objects = match &shared.cache {
            Some(cache) => cache.write_through(objects),
            None => objects,
        };
        let discovery = Aggregated::default();
        Self(Arc::new(Parts { objects, dry, kinds, documents: OnceLock::new(), discovery, shared }))
    }

    /// The kinds to serve from now on; `None` if they have not changed.
    pub(crate) async fn renewed(&self) -> Result<Option<Self>, Error> {
        let shared = &self.0.shared;
        let Some(definitions) = &shared.definitions else { return Ok(None) };
        let kinds = definitions.current(shared.base.store()).await?;
        if Arc::ptr_eq(&kinds, &self.0.kinds) {
            return Ok(None);
        }
        Ok(Some(Self::with(Arc::clone(shared), kinds)))
    }

    /// Waits until the definition of a kind has another spec or is gone, or the store can no longer tell.
    pub(crate) fn replaced(
        &self,
        info: Arc<KindInfo>,
    ) -> impl Future<Output = Result<(), Error>> + Send + use<> {
        let shared = Arc::clone(&self.0.shared);
        async move { shared.replaced(&info).await }
    }

    pub(crate) fn registry(&self) -> &Registry {
        self.0.objects.registry()
    }

    /// When the server started, and how long ago that was.
    pub(crate) fn uptime(&self) -> (WallTime, Duration) {
        let (wall, monotonic) = self.0.shared.started;
        (wall, self.0.objects.seams().clock.now() - monotonic)
    }

    /// Whether the definition of a kind is being deleted.
    pub(crate) fn is_terminating(&self, info: &KindInfo) -> bool {
        info.is_defined() && self.0.kinds.is_terminating(info)
    }

    /// The objects; for a dry run, without writes.
    pub(crate) fn objects(&self, dry_run: bool) -> &Objects {
        if dry_run { &self.0.dry } else { &self.0.objects }
    }

    /// The latest changes, decoded once for all watches.
    pub(crate) fn watch_cache(&self) -> &WatchCache {
        &self.0.shared.watch_cache
    }

    /// The watches that require a value of a field or label.
    pub(crate) fn watch_index(&self) -> &WatchIndex {
        &self.0.shared.watch_index
    }

    /// The cache that the controllers of this process read, if the application has passed it.
    pub(crate) fn cache(&self) -> Option<&Arc<Cache>> {
        self.0.shared.cache.as_ref()
    }

    /// The schemas of all kinds but those of definitions.
    pub(crate) fn schemas(&self) -> &Schemas {
        self.0.shared.schemas.get_or_init(|| openapi::custom::of_types(self.registry()))
    }

    /// The schema by which the objects of a kind are pruned and merged.
    pub(crate) fn schema<'s>(&'s self, info: &'s KindInfo) -> Option<Schema<'s>> {
        if info.is_defined() { info.merge_schema() } else { self.schemas().of(&info.group_kind()) }
    }

    pub(crate) fn discovery(&self) -> &Aggregated {
        &self.0.discovery
    }

    pub(crate) fn documents(&self) -> &Documents {
        let cache = &self.0.shared.documents;
        self.0.documents.get_or_init(|| Documents::new(self.registry(), self.schemas(), cache))
    }
}

impl SharedState {
    async fn replaced(&self, info: &Arc<KindInfo>) -> Result<(), Error> {
        let Self { base, definitions: Some(definitions), .. } = self else {
            return std::future::pending().await;
        };
        let name = ObjectKey::cluster(info.qualified_plural());
        let key = base.registry().require(&definition_kind())?.storage_key(&name);
        let mut changes = base.store().watch(WatchRequest::new(KeyRange::Key(key.into()))).await?;
        let mut revision = base.store().status().revision;
        loop {
            let now = definitions
                .at_least(base.store(), revision)
                .await?
                .registry()
                .shared(&info.group_kind());
            if !now.is_ok_and(|now| Arc::ptr_eq(&now, info)) {
                return Ok(());
            }
            let Some(batch) = changes.next().await else { return Ok(()) };
            revision = batch?.revision;
        }
    }
}

//! The kinds that are served: built-in ones and those of CustomResourceDefinitions.
//!
//! When a definition has changed since the last request, registry, schemas and documents are generated again.
//! Requests in progress keep the former ones.

pub(crate) mod discovery;
pub(crate) mod openapi;
pub(crate) mod storage;

use crate::served::discovery::Aggregated;
use crate::served::openapi::Documents;
use crate::served::storage::{DryRun, RangeVersion, RangeVersionCache, WatchCache, WatchIndex};
use quorate_reconcile::Cache;
use quorate_resources::custom::{definition_kind, extended};
use quorate_resources::schema::Schemas;
use quorate_resources::{Error, Objects, PageRequest, Registry};
use serde_json::Value;
use std::sync::{Arc, OnceLock};

/// Kinds, schemas and documents at one moment. Cloning is cheap.
#[derive(Clone, Debug)]
pub(crate) struct Served(Arc<Parts>);

#[derive(Debug)]
struct Parts {
    objects: Objects,
    dry: Objects,
    version: RangeVersion,
    /// Detects changes of the definitions; `None` if the registry has no kind for them.
    version_cache: Option<Arc<RangeVersionCache>>,
    schemas: OnceLock<Schemas>,
    documents: OnceLock<Documents>,
    discovery: Aggregated,
    cache: Option<Arc<Cache>>,
    watch_cache: WatchCache,
    watch_index: WatchIndex,
}

impl Served {
    /// The built-in kinds, before any definition is read.
    pub(crate) fn new(base: &Objects, cache: Option<Arc<Cache>>) -> Self {
        let definitions = base.key_range(&definition_kind(), None).ok();
        let version_cache = definitions.map(|range| Arc::new(RangeVersionCache::new(range)));
        Self::with(base, Arc::clone(base.registry()), RangeVersion::default(), version_cache, cache)
    }

    fn with(
        base: &Objects,
        registry: Arc<Registry>,
        version: RangeVersion,
        version_cache: Option<Arc<RangeVersionCache>>,
        cache: Option<Arc<Cache>>,
    ) -> Self {
        let objects = base.with_registry(registry);
        let dry = objects.over(Arc::new(DryRun(objects.store().clone()))).with_write_through(None);
        let objects = match &cache {
            Some(cache) => cache.write_through(objects),
            None => objects,
        };
        let (schemas, documents) = (OnceLock::new(), OnceLock::new());
        Self(Arc::new(Parts {
            objects,
            dry,
            version,
            version_cache,
            schemas,
            documents,
            discovery: Aggregated::default(),
            cache,
            watch_cache: WatchCache::default(),
            watch_index: WatchIndex::default(),
        }))
    }

    /// The kinds to serve from now on; `None` if they have not changed.
    pub(crate) async fn renewed(&self, base: &Objects) -> Result<Option<Self>, Error> {
        let Some(version_cache) = &self.0.version_cache else { return Ok(None) };
        let version = version_cache.now(base.store()).await?;
        if version == self.0.version {
            return Ok(None);
        }
        let definitions =
            Box::pin(base.page(PageRequest::new(definition_kind(), None))).await?.items;
        let registry = extended(base.registry(), &definitions);
        let (version_cache, cache) = (Some(Arc::clone(version_cache)), self.0.cache.clone());
        Ok(Some(Self::with(base, Arc::new(registry), version, version_cache, cache)))
    }

    pub(crate) fn registry(&self) -> &Registry {
        self.0.objects.registry()
    }

    /// The objects; for a dry run, without writes.
    pub(crate) fn objects(&self, dry_run: bool) -> &Objects {
        if dry_run { &self.0.dry } else { &self.0.objects }
    }

    /// The latest changes, decoded once for all watches.
    pub(crate) fn watch_cache(&self) -> &WatchCache {
        &self.0.watch_cache
    }

    /// The watches that require a value of a field or label.
    pub(crate) fn watch_index(&self) -> &WatchIndex {
        &self.0.watch_index
    }

    /// The cache that the controllers of this process read, if the application has passed it.
    pub(crate) fn cache(&self) -> Option<&Arc<Cache>> {
        self.0.cache.as_ref()
    }

    pub(crate) fn schemas(&self) -> &Schemas {
        self.0.schemas.get_or_init(|| {
            let mut schemas = quorate_kinds::schemas();
            for info in self.registry().kinds() {
                let Some(custom) = &info.custom else { continue };
                let reversed: Vec<&str> = info.group.rsplit('.').collect();
                let name = format!("{}.{}.{}", reversed.join("."), info.version, info.kind);
                schemas.add(name.clone(), described(&custom.schema, &schemas));
                schemas.root(info.group_kind(), name);
                for version in &custom.versions {
                    let name = format!("{}.{}.{}", reversed.join("."), version.name, info.kind);
                    schemas.add(name, described(&version.schema, &schemas));
                }
            }
            schemas
        })
    }

    pub(crate) fn discovery(&self) -> &Aggregated {
        &self.0.discovery
    }

    pub(crate) fn documents(&self) -> &Documents {
        self.0.documents.get_or_init(|| Documents::new(self.registry(), self.schemas()))
    }
}

/// A schema whose `apiVersion`, `kind` and `metadata` are described like those of the built-in kinds.
fn described(schema: &Value, built_in: &Schemas) -> Value {
    let mut schema = schema.clone();
    let pod = built_in.components().get("io.k8s.api.core.v1.Pod");
    if let (Some(Value::Object(fields)), Some(pod)) = (schema.get_mut("properties"), pod) {
        for name in ["apiVersion", "kind", "metadata"] {
            fields.insert(name.to_owned(), pod["properties"][name].clone());
        }
    }
    schema
}

//! The handle for objects.

use super::admission_chain::AdmissionChain;
use super::memo::Memo;
use super::namespace::Namespaces;
use super::read_cache::ReadCache;
use super::shared::Shared;
use super::writer::Writer;
use crate::{Admission, Guarded, Registry, Request, Term, WriteThrough};
use quorate_seams::Seams;
use quorate_store::SharedStore;
use std::sync::Arc;

/// The objects of all registered kinds in a store, and of those that CustomResourceDefinitions in it define.
/// Cloning is cheap.
///
/// ```
/// # use quorate_resources::*;
/// # async fn example(objects: &Objects) -> Result<(), Box<dyn std::error::Error>> {
/// let map = Object::from_value(serde_json::json!({
///     "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": "web", "namespace": "shop" },
/// }))?;
/// let created = objects.create(map).await?;
/// let read = objects.get(&GroupKind::new("", "ConfigMap"), &created.key()).await?;
/// assert_eq!(read.metadata.uid, created.metadata.uid);
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
pub struct Objects {
    pub(super) inner: Arc<Inner>,
    pub(super) fence: Option<Term>,
    request: Option<Arc<Request>>,
    /// Only set while objects are written.
    pub(super) memo: Option<Arc<Memo>>,
    pub(super) writer: Writer,
}

#[derive(Clone, Debug)]
pub(super) struct Inner {
    pub(super) store: SharedStore,
    pub(super) registry: Arc<Registry>,
    pub(super) seams: Seams,
    pub(super) plugins: Arc<AdmissionChain>,
    pub(super) namespaces: Arc<Namespaces>,
    pub(super) reads: Arc<ReadCache>,
    pub(super) shared: Arc<Shared>,
    pub(super) write_through: Option<Arc<WriteThrough>>,
}

impl Objects {
    /// A handle for the objects of the registered kinds in a store.
    #[must_use]
    pub fn new(store: SharedStore, registry: Arc<Registry>, seams: Seams) -> Self {
        let (plugins, namespaces, reads, shared, write_through) = Default::default();
        let inner =
            Inner { store, registry, seams, plugins, namespaces, reads, shared, write_through };
        Self {
            inner: Arc::new(inner),
            fence: None,
            request: None,
            memo: None,
            writer: Writer::default(),
        }
    }

    /// Adds an admission plugin. Plugins run in the order in which they were added.
    #[must_use]
    pub fn with_admission(self, plugin: Arc<dyn Admission>) -> Self {
        self.with_built_in_admission(Arc::new(Guarded(plugin)))
    }

    /// The same without the guard against panics and hangs, which every write would pay for a dozen times.
    #[doc(hidden)]
    #[must_use]
    pub fn with_built_in_admission(mut self, plugin: Arc<dyn Admission>) -> Self {
        Arc::make_mut(&mut Arc::make_mut(&mut self.inner).plugins).push(plugin);
        self
    }

    /// The same objects, written without admission plugins: for what a server must create before webhooks can run.
    #[must_use]
    pub fn without_admission(&self) -> Self {
        let mut objects = self.clone();
        Arc::make_mut(&mut objects.inner).plugins = Arc::default();
        objects
    }

    /// The same objects, written without the admission plugin of this name; `None` if there is no such plugin.
    #[doc(hidden)]
    #[must_use]
    pub fn without_plugin(&self, name: &str) -> Option<Self> {
        let mut plugins = self.inner.plugins.all.clone();
        plugins.remove(plugins.iter().position(|plugin| plugin.name() == name)?);
        Some(plugins.into_iter().fold(self.without_admission(), Self::with_built_in_admission))
    }

    /// The same objects, with every write fenced by a leader's term: it is rejected once another leader is
    /// elected.
    #[must_use]
    pub fn fenced(&self, term: Option<Term>) -> Self {
        Self { fence: term, ..self.clone() }
    }

    /// The same objects, for one call that writes some of them and remembers what admission reads.
    pub(super) fn remembering(&self) -> Self {
        Self { memo: Some(Arc::default()), ..self.clone() }
    }

    /// The same objects, written on behalf of an API request.
    #[must_use]
    pub fn requested(&self, request: Arc<Request>) -> Self {
        Self { request: Some(request), ..self.clone() }
    }

    /// The API request on whose behalf objects are written; `None` if the control plane writes by itself.
    #[must_use]
    pub fn request(&self) -> Option<&Request> {
        self.request.as_deref()
    }

    /// The same objects, accessed through another handle of the same store, for example one that observes
    /// requests.
    #[must_use]
    pub fn over(&self, store: SharedStore) -> Self {
        let mut objects = self.clone();
        Arc::make_mut(&mut objects.inner).store = store;
        objects
    }

    /// The same objects, with other kinds.
    #[must_use]
    pub fn with_registry(&self, registry: Arc<Registry>) -> Self {
        let mut objects = self.clone();
        Arc::make_mut(&mut objects.inner).registry = registry;
        objects
    }

    /// The same objects, with the cache to which [`Objects::write_each`] passes what it writes.
    #[doc(hidden)]
    #[must_use]
    pub fn with_write_through(mut self, cache: Option<Arc<WriteThrough>>) -> Self {
        Arc::make_mut(&mut self.inner).write_through = cache;
        self
    }

    /// The store.
    #[must_use]
    pub fn store(&self) -> &SharedStore {
        &self.inner.store
    }

    /// The kinds.
    #[must_use]
    pub fn registry(&self) -> &Arc<Registry> {
        &self.inner.registry
    }

    /// Clock, randomness and disk.
    #[must_use]
    pub fn seams(&self) -> &Seams {
        &self.inner.seams
    }
}

//! One version of an object, as an API server reads it from the cache.

use super::cached_object::CachedObject;
use bytes::Bytes;
use quorate_resources::Object;
use quorate_types::{ObjectKey, Revision};
use std::any::Any;
use std::sync::Arc;

/// One version of an object in a cache over a store. Cloning is cheap.
#[derive(Clone, Debug)]
pub struct StoredEntry(pub(super) Arc<CachedObject>);

impl StoredEntry {
    /// Its namespace and name.
    #[must_use]
    pub fn key(&self) -> &Arc<ObjectKey> {
        self.0.shared_key()
    }

    /// The revision at which it was written.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.0.version().unwrap_or_default()
    }

    /// Its value in the store; `None` if the cache has it in another form, such as with newer defaults.
    #[must_use]
    pub fn value(&self) -> Option<Bytes> {
        if self.0.is_renewed() { None } else { Some(self.0.stored()?.value) }
    }

    /// The object, if it is decoded at the moment.
    #[must_use]
    pub fn if_decoded(&self) -> Option<Arc<Object>> {
        self.0.if_decoded()
    }

    /// What was attached last, if it has this type.
    #[must_use]
    pub fn attachment<T: Any + Send + Sync>(&self) -> Option<Arc<T>> {
        self.0.attachment.lock().clone()?.downcast().ok()
    }

    /// Keeps what a reader has derived from this version, for as long as the cache has the version.
    pub fn attach(&self, attachment: Arc<dyn Any + Send + Sync>) {
        *self.0.attachment.lock() = Some(attachment);
    }
}

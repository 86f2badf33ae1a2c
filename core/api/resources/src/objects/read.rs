//! Reads objects.

use super::{ObjectList, Objects};
use crate::{Error, GroupKind, KindInfo, Object, ObjectKey, Selector};
use quorate_store::{KeyValue, RangeRequest};

impl Objects {
    /// Reads one object.
    ///
    /// # Errors
    /// [`Error::NotFound`], [`Error::UnknownKind`], or the store failed.
    pub async fn get(&self, kind: &GroupKind, key: &ObjectKey) -> Result<Object, Error> {
        let objects = self.for_kind(kind).await?;
        let info = objects.registry().require(kind)?;
        self.find(info, key)
            .await?
            .ok_or_else(|| Error::NotFound { kind: kind.clone(), key: key.clone() })
    }

    /// Reads one object in its stored form, which `write_stored` converts to JSON.
    ///
    /// # Errors
    /// As for [`Objects::get`].
    pub async fn get_stored(&self, kind: &GroupKind, key: &ObjectKey) -> Result<KeyValue, Error> {
        let objects = self.for_kind(kind).await?;
        let info = objects.registry().require(kind)?;
        let mut found = self.store().range(RangeRequest::key(info.storage_key(key))).await?;
        found.kvs.pop().ok_or_else(|| Error::NotFound { kind: kind.clone(), key: key.clone() })
    }

    /// Reads all objects of a kind whose labels match, in one namespace or all.
    ///
    /// ```
    /// # use quorate_resources::*;
    /// # async fn example(objects: &Objects) -> Result<(), Error> {
    /// let web = Selector::from_labels([("app", "web")]);
    /// let pods = objects.list(&GroupKind::new("", "Pod"), Some("shop"), &web).await?.items;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// [`Error::UnknownKind`], or the store failed.
    pub async fn list(
        &self,
        kind: &GroupKind,
        namespace: Option<&str>,
        selector: &Selector,
    ) -> Result<ObjectList, Error> {
        let objects = self.for_kind(kind).await?;
        let (info, range) =
            (objects.registry().require(kind)?, objects.key_range(kind, namespace)?);
        let found = self.store().range(RangeRequest::new(range)).await?;
        let decoded = found.kvs.iter().map(|kv| info.decode_stored(kv));
        let mut items = decoded.collect::<Result<Vec<_>, _>>()?;
        items.retain(|object| selector.matches_map(&object.metadata.labels));
        Ok(ObjectList { revision: found.revision, items })
    }

    pub(super) async fn find(
        &self,
        info: &KindInfo,
        key: &ObjectKey,
    ) -> Result<Option<Object>, Error> {
        let found = self.store().range(RangeRequest::key(info.storage_key(key))).await?;
        found.kvs.first().map(|kv| info.decode_stored(kv)).transpose()
    }
}

//! Reads objects.

use super::{ObjectList, Objects};
use crate::{Error, GroupKind, KindInfo, Metadata, Object, ObjectKey, Revision, Selector};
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
        let decoded = found.kvs.iter().filter_map(|kv| info.decode_listed(kv).transpose());
        let mut items = decoded.collect::<Result<Vec<_>, _>>()?;
        items.retain(|object| selector.matches_map(&object.metadata.labels));
        Ok(ObjectList { revision: found.revision, items })
    }

    /// Like [`Objects::list`], with an error for each damaged object. The selector does not apply to these:
    /// their labels are unknown.
    pub(crate) async fn list_each(
        &self,
        kind: &GroupKind,
        namespace: Option<&str>,
        selector: &Selector,
    ) -> Result<(Revision, Vec<Result<Object, Error>>), Error> {
        let objects = self.for_kind(kind).await?;
        let (info, range) =
            (objects.registry().require(kind)?, objects.key_range(kind, namespace)?);
        let found = self.store().range(RangeRequest::new(range)).await?;
        let selected =
            |object: Object| selector.matches_map(&object.metadata.labels).then_some(object);
        let items =
            found.kvs.iter().filter_map(|kv| info.decode_stored(kv).map(selected).transpose());
        Ok((found.revision, items.collect()))
    }

    /// The stored form of an object at one version; `None` if it has changed since.
    pub(super) async fn find_version(
        &self,
        info: &KindInfo,
        object: &Object,
    ) -> Result<Option<KeyValue>, Error> {
        let key = RangeRequest::key(info.storage_key(&object.key()));
        // This member has it, unless it lags behind.
        for request in [key.clone().serializable(), key] {
            let found = self.store().range(request).await?.kvs.pop();
            if found.as_ref().map(|kv| kv.mod_revision) == object.metadata.resource_version {
                return Ok(found);
            }
        }
        Ok(None)
    }

    /// What is known of a damaged object, which is enough to delete it.
    pub(super) async fn find_damaged(
        &self,
        info: &KindInfo,
        key: &ObjectKey,
    ) -> Result<Object, Error> {
        let kv = self.get_stored(&info.group_kind(), key).await?;
        Ok(info.decode_stored(&kv).unwrap_or_else(|_| {
            let metadata = Metadata {
                name: key.name.clone(),
                namespace: key.namespace.clone().filter(|_| info.namespaced),
                resource_version: Some(kv.mod_revision),
                ..Metadata::default()
            };
            Object { metadata, ..info.empty_object() }
        }))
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

//! Kinds whose CustomResourceDefinition was added after the program started, so that the registry
//! does not have them.

use super::{Change, Objects};
use crate::custom::{CLEANUP, definition_kind, extended, served_kind};
use crate::{Error, Excerpt, GroupKind, Object, decode_stored, decode_unmanaged};
use futures::future::BoxFuture;
use quorate_store::RangeRequest;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

impl Objects {
    /// A handle that knows the kind of an object, if the registry or the store has it.
    pub(crate) async fn for_object(&self, object: &Object) -> Result<Self, Error> {
        Ok(self.for_kind(&object.group_kind()).await?.into_owned())
    }

    /// A handle that knows the kind, if the registry or the store has it.
    ///
    /// # Errors
    /// The definitions cannot be read.
    #[doc(hidden)]
    pub async fn for_kind(&self, kind: &GroupKind) -> Result<Cow<'_, Self>, Error> {
        match self.registry().kind(kind) {
            Some(_) => Ok(Cow::Borrowed(self)),
            None => self.with_definitions(BTreeSet::from([kind.clone()])).await,
        }
    }

    /// A handle that knows the kinds of all changes, as far as the registry or the store has them.
    pub(super) async fn for_changes(&self, groups: &[Vec<Change>]) -> Result<Cow<'_, Self>, Error> {
        let kinds = groups.iter().flatten().map(Change::group_kind);
        let unknown: BTreeSet<_> = kinds.filter(|it| self.registry().kind(it).is_none()).collect();
        if unknown.is_empty() {
            return Ok(Cow::Borrowed(self));
        }
        self.with_definitions(unknown).await
    }

    /// Boxed for the same reason as `Objects::settled`.
    fn with_definitions(
        &self,
        kinds: BTreeSet<GroupKind>,
    ) -> BoxFuture<'_, Result<Cow<'_, Self>, Error>> {
        Box::pin(self.read_definitions(kinds))
    }

    /// Of other definitions than those of the wanted kinds, no schema is decoded.
    async fn read_definitions(&self, kinds: BTreeSet<GroupKind>) -> Result<Cow<'_, Self>, Error> {
        const NAMES: Excerpt =
            Excerpt::Fields(&[("spec", Excerpt::Fields(&[("names", Excerpt::Whole)]))]);
        let Some(info) = self.registry().kind(&definition_kind()) else {
            return Ok(Cow::Borrowed(self));
        };
        let found = self.store().range(RangeRequest::prefix(info.storage_prefix())).await?;
        let mut definitions = Vec::new();
        for kind in &kinds {
            let suffix = format!(".{}", kind.group);
            for kv in found.kvs.iter().filter(|kv| kv.key.ends_with(suffix.as_bytes())) {
                let names = decode_unmanaged(kv, NAMES)?;
                if names.pointer("/spec/names/kind").is_some_and(|name| *name == kind.kind) {
                    definitions.push(decode_stored(kv)?);
                }
            }
        }
        let registry = extended(self.registry(), &definitions);
        Ok(Cow::Owned(self.with_registry(Arc::new(registry))))
    }

    /// Keeps a deleted definition for as long as there are objects of its kind. Without it, nobody could
    /// delete them, and they would be back once the kind is defined again.
    pub(super) async fn hold(&self, definition: &mut Object) -> Result<(), Error> {
        let left = match served_kind(self.registry(), definition) {
            Some(info) => {
                let all = RangeRequest::prefix(info.storage_prefix()).count_only();
                self.store().range(all).await?.count
            }
            None => 0,
        };
        let finalizers = &mut definition.metadata.finalizers;
        if left == 0 {
            finalizers.retain(|name| name != CLEANUP);
        } else if !finalizers.iter().any(|name| name == CLEANUP) {
            finalizers.push(CLEANUP.to_owned());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{object, objects_of, site_definition};
    use crate::{DeleteOptions, ObjectKey, PageRequest, Selector};
    use serde_json::json;

    /// A handle whose registry has only the kind CustomResourceDefinition.
    fn objects() -> Objects {
        objects_of("apiextensions.k8s.io/v1", &["CustomResourceDefinition"])
    }

    fn definition() -> Object {
        let size = json!({ "type": "integer", "default": 3 });
        let schema = json!({ "type": "object", "properties": { "size": size } });
        site_definition(&["v1", "v1beta1"], &schema)
    }

    /// The same definition, with `v1beta1` as the version that is stored.
    fn with_other_storage(mut definition: Object) -> Object {
        for (version, storage) in [(0, false), (1, true)] {
            definition.body["spec"]["versions"][version]["storage"] = json!(storage);
        }
        definition
    }

    #[tokio::test]
    async fn an_object_may_be_valid_only_in_the_version_in_which_it_was_sent() {
        let (objects, mut definition) = (objects(), definition());
        definition.body["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["required"] =
            json!(["host"]);
        objects.create(definition).await.unwrap();
        assert_eq!(objects.create(site("v1")).await.unwrap_err().causes()[0].path, "host");
        objects.create(site("v1beta1")).await.unwrap();
        let mut larger = site("v1beta1");
        larger.body.insert("size".to_owned(), json!(4));
        let mut stored = objects.client_side_apply(larger).await.unwrap().object;
        assert_eq!(stored.api_version, "example.com/v1");
        stored.metadata.labels.insert("tier".to_owned(), "a".to_owned());
        objects.update(stored).await.unwrap();
    }

    fn site(version: &str) -> Object {
        object(&format!("example.com/{version}"), "Site", json!({ "metadata": { "name": "a" } }))
    }

    #[tokio::test]
    async fn every_request_knows_the_kinds_that_the_store_defines() {
        let objects = objects();
        let unknown = objects.create(site("v1")).await.unwrap_err();
        assert!(matches!(unknown, Error::UnknownKind { .. }), "{unknown}");
        objects.create(definition()).await.unwrap();
        let mut created = objects.create(site("v1beta1")).await.unwrap();
        assert_eq!(
            (created.api_version.as_str(), &created.body["size"]),
            ("example.com/v1", &json!(3))
        );
        let (kind, key) = (created.group_kind(), ObjectKey::cluster("a"));
        assert_eq!(objects.get(&kind, &key).await.unwrap(), created);
        created.body["size"] = json!(4);
        let updated = objects.update(created).await.unwrap();
        let listed = objects.list(&kind, None, &Selector::default()).await.unwrap().items;
        let page = objects.page(PageRequest::new(kind.clone(), None)).await.unwrap().items;
        assert_eq!((&listed, &page), (&vec![updated.clone()], &vec![updated]));
        assert!(objects.delete(&kind, &key, DeleteOptions::default()).await.unwrap().is_removed());
    }

    #[tokio::test]
    async fn a_definition_stays_as_long_as_there_are_objects_of_its_kind() {
        let objects = objects();
        objects.create(definition()).await.unwrap();
        let site = objects.create(site("v1")).await.unwrap();
        let (kind, key) = (definition_kind(), ObjectKey::cluster("sites.example.com"));
        let kept = objects.delete(&kind, &key, DeleteOptions::default()).await.unwrap();
        assert!(!kept.is_removed() && kept.object().metadata.is_deleting());
        assert_eq!(kept.object().metadata.finalizers, [CLEANUP]);
        let options = DeleteOptions::default();
        objects.delete(&site.group_kind(), &site.key(), options).await.unwrap();
        let gone = objects.delete(&kind, &key, DeleteOptions::default()).await.unwrap();
        assert!(gone.is_removed(), "{gone:?}");
    }

    #[tokio::test]
    async fn objects_follow_when_another_version_is_stored() {
        let objects = objects();
        let definition = objects.create(definition()).await.unwrap();
        objects.create(site("v1")).await.unwrap();
        objects.update(with_other_storage(definition)).await.unwrap();
        let (kind, key) = (GroupKind::new("example.com", "Site"), ObjectKey::cluster("a"));
        let found = objects.get(&kind, &key).await.unwrap();
        let listed = objects.list(&kind, None, &Selector::default()).await.unwrap().items;
        let page = objects.page(PageRequest::new(kind, None)).await.unwrap().items;
        for object in [&found, &listed[0], &page[0]] {
            assert_eq!(object.api_version, "example.com/v1beta1");
        }
        let migrated = objects.update(found).await.unwrap();
        let stored = objects.get_stored(&migrated.group_kind(), &key).await.unwrap();
        assert_eq!(decode_stored(&stored).unwrap().api_version, "example.com/v1beta1");
        assert_eq!(objects.update(migrated.clone()).await.unwrap(), migrated);
    }

    #[tokio::test]
    async fn unconverted_objects_keep_their_stored_version() {
        let objects = objects();
        let mut definition = definition();
        definition.body["spec"]["conversion"] = json!({ "strategy": "Webhook", "webhook": {} });
        let definition = objects.create(definition).await.unwrap();
        let refused = objects.create(site("v1beta1")).await.unwrap_err().to_string();
        assert!(refused.contains("has to be converted to \"example.com/v1\""), "{refused}");
        let mut site = objects.create(site("v1")).await.unwrap();
        objects.update(with_other_storage(definition)).await.unwrap();
        site.metadata.labels.insert("tier".to_owned(), "a".to_owned());
        let updated = objects.update(site).await.unwrap();
        assert_eq!(updated.api_version, "example.com/v1", "it is still in that version");
    }
}

//! Kinds whose CustomResourceDefinition was added after the program started, so that the registry
//! does not have them.

use super::{Change, Objects};
use crate::custom::{CLEANUP, definition_kind, extended, served_kind};
use crate::object::split_api_version;
use crate::{Error, GroupKind, KindInfo, Object, decode_stored};
use futures::future::BoxFuture;
use quorate_store::RangeRequest;
use std::borrow::Cow;
use std::sync::Arc;

impl Objects {
    /// A handle that also knows the kinds that the store defines, and the object in the version in
    /// which its kind is stored, unless it has to be converted.
    pub(crate) async fn resolve_kind(&self, mut object: Object) -> Result<(Self, Object), Error> {
        let kind = object.group_kind();
        let objects = self.for_kind(&kind).await?.into_owned();
        let served = objects.registry().kind(&kind).filter(|info| is_served(info, &object));
        let differs =
            |info: &KindInfo| info.needs_webhook(&object) || info.converts(&object.api_version);
        if let Some(info) = served.filter(|info| !differs(info)) {
            object.api_version = info.api_version();
        }
        Ok((objects, object))
    }

    /// A handle that knows the kind, if the registry or the store has it.
    pub(super) async fn for_kind(&self, kind: &GroupKind) -> Result<Cow<'_, Self>, Error> {
        match self.registry().kind(kind) {
            Some(_) => Ok(Cow::Borrowed(self)),
            None => self.with_definitions().await,
        }
    }

    /// A handle that knows the kinds of all changes, as far as the registry or the store has them.
    pub(super) async fn for_changes(&self, groups: &[Vec<Change>]) -> Result<Cow<'_, Self>, Error> {
        let is_known = |change: &Change| self.registry().kind(&change.group_kind()).is_some();
        if groups.iter().flatten().all(is_known) {
            return Ok(Cow::Borrowed(self));
        }
        self.with_definitions().await
    }

    /// Boxed for the same reason as `Objects::settled`.
    fn with_definitions(&self) -> BoxFuture<'_, Result<Cow<'_, Self>, Error>> {
        Box::pin(self.read_definitions())
    }

    async fn read_definitions(&self) -> Result<Cow<'_, Self>, Error> {
        let Some(info) = self.registry().kind(&definition_kind()) else {
            return Ok(Cow::Borrowed(self));
        };
        let found = self.store().range(RangeRequest::prefix(info.storage_prefix())).await?;
        let definitions = found.kvs.iter().map(decode_stored).collect::<Result<Vec<_>, _>>()?;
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

    /// The kind of an object, which may be in any served version.
    pub(super) fn info_of(&self, object: &Object) -> Result<&KindInfo, Error> {
        let registry = self.registry();
        registry.resolve(&object.api_version, &object.kind).or_else(|unknown| {
            let info = registry.kind(&object.group_kind());
            info.filter(|info| is_served(info, object)).ok_or(unknown)
        })
    }
}

/// Whether the object is in a version that is served but not stored.
fn is_served(info: &KindInfo, object: &Object) -> bool {
    info.is_served_in(split_api_version(&object.api_version).1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{object, objects_of, site_definition};
    use crate::{DeleteOptions, ObjectKey, PageRequest, Selector};
    use serde_json::{Value, json};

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
        let mut request = crate::Request::of(Value::Null);
        request.api_version = "example.com/v1beta1".to_owned();
        objects.requested(Arc::new(request)).create(site("v1")).await.unwrap();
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

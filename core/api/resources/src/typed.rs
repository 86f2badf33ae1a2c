//! Objects of one Rust type.

use crate::{
    DeleteOptions, Deleted, Error, Kind, Metadata, Object, ObjectKey, Objects, Revision, Selector,
};
use std::marker::PhantomData;
use std::ops::Deref;
use std::sync::Arc;

/// A decoded value, with the object that it was decoded from. Cloning is cheap.
#[derive(Clone, Debug)]
pub struct Typed<K> {
    /// The object.
    pub object: Arc<Object>,
    /// The value.
    pub value: Arc<K>,
}

impl<K: Kind> Typed<K> {
    /// Decodes an object.
    ///
    /// # Errors
    /// [`Error::Invalid`] with the field that has another type.
    pub fn decode(object: impl Into<Arc<Object>>) -> Result<Self, Error> {
        let object = object.into();
        let value = Arc::new(object.decode()?);
        Ok(Self { object, value })
    }

    /// The object's metadata.
    #[must_use]
    pub fn metadata(&self) -> &Metadata {
        &self.object.metadata
    }
}

impl<K> Deref for Typed<K> {
    type Target = K;

    fn deref(&self) -> &K {
        &self.value
    }
}

/// The objects of one kind, in one namespace or all.
///
/// ```
/// # use quorate_resources::*;
/// #[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
/// struct Site { metadata: Metadata, domain: String }
/// # impl Kind for Site {
/// #     const GROUP: &'static str = "example.com";
/// #     const VERSION: &'static str = "v1";
/// #     const KIND: &'static str = "Site";
/// #     const PLURAL: &'static str = "sites";
/// #     const NAMESPACED: bool = false;
/// # }
/// # #[tokio::main] async fn main() -> Result<(), Error> {
/// # let (mut registry, seams) = (Registry::new(), quorate_seams::Seams::system());
/// # registry.register(KindInfo::of::<Site>())?;
/// # let objects = Objects::new(quorate_store::MemoryStore::new(seams.clock.clone()), registry.into(), seams);
///
/// let sites = Api::<Site>::new(objects, None);
/// let mut site = Site { metadata: Metadata::default(), domain: "example.com".into() };
/// site.metadata.name = "home".into();
/// sites.create(&site).await?;
/// assert_eq!(sites.get("home").await?.domain, "example.com");
/// sites.delete("home", DeleteOptions::default()).await?;
/// # Ok(()) }
/// ```
#[derive(Debug)]
pub struct Api<K> {
    objects: Objects,
    namespace: Option<String>,
    kind: PhantomData<fn() -> K>,
}

impl<K> Clone for Api<K> {
    fn clone(&self) -> Self {
        Self { objects: self.objects.clone(), namespace: self.namespace.clone(), kind: PhantomData }
    }
}

impl<K: Kind> Api<K> {
    /// The objects of a kind. Without a namespace these are all of them, and names refer to cluster-scoped
    /// objects.
    #[must_use]
    pub fn new(objects: Objects, namespace: Option<&str>) -> Self {
        Self { objects, namespace: namespace.map(str::to_owned), kind: PhantomData }
    }

    fn key(&self, name: &str) -> ObjectKey {
        ObjectKey { namespace: self.namespace.clone(), name: name.to_owned() }
    }

    /// Converts a value to an object in this namespace, unless the value has another one.
    fn object(&self, value: &K) -> Result<Object, Error> {
        let mut object = Object::from_kind(value)?;
        if K::NAMESPACED && object.metadata.namespace.is_none() {
            object.metadata.namespace.clone_from(&self.namespace);
        }
        Ok(object)
    }

    /// Creates an object.
    ///
    /// # Errors
    /// As for [`Objects::create`].
    pub async fn create(&self, value: &K) -> Result<Typed<K>, Error> {
        Typed::decode(self.objects.create(self.object(value)?).await?)
    }

    /// Reads an object.
    ///
    /// # Errors
    /// As for [`Objects::get`].
    pub async fn get(&self, name: &str) -> Result<Typed<K>, Error> {
        Typed::decode(self.objects.get(&K::group_kind(), &self.key(name)).await?)
    }

    /// Reads all objects whose labels match; returns them with the revision of the read. An object that cannot
    /// be decoded is logged and left out: use [`Api::list_each`] before you conclude that one does not exist.
    ///
    /// # Errors
    /// As for [`Objects::list`].
    pub async fn list(&self, selector: &Selector) -> Result<(Revision, Vec<Typed<K>>), Error> {
        let found =
            self.objects.list(&K::group_kind(), self.namespace.as_deref(), selector).await?;
        let log = |error: &Error| tracing::error!(%error, "undecodable object left out of a list");
        let decoded = |object| Typed::decode(object).inspect_err(log).ok();
        Ok((found.revision, found.items.into_iter().filter_map(decoded).collect()))
    }

    /// Like [`Api::list`], with an error that names the object in the place of each one that cannot be decoded.
    ///
    /// # Errors
    /// As for [`Objects::list`].
    pub async fn list_each(
        &self,
        selector: &Selector,
    ) -> Result<(Revision, Vec<Result<Typed<K>, Error>>), Error> {
        let (revision, found) =
            self.objects.list_each(&K::group_kind(), self.namespace.as_deref(), selector).await?;
        Ok((revision, found.into_iter().map(|object| Typed::decode(object?)).collect()))
    }

    /// Replaces an object; status is ignored.
    ///
    /// # Errors
    /// As for [`Objects::update`].
    pub async fn update(&self, value: &K) -> Result<Typed<K>, Error> {
        Typed::decode(self.objects.update(self.object(value)?).await?)
    }

    /// Replaces the status of an object.
    ///
    /// # Errors
    /// As for [`Objects::update_status`].
    pub async fn update_status(&self, value: &K) -> Result<Typed<K>, Error> {
        Typed::decode(self.objects.update_status(self.object(value)?).await?)
    }

    /// Requests the deletion of an object.
    ///
    /// # Errors
    /// As for [`Objects::delete`].
    pub async fn delete(&self, name: &str, options: DeleteOptions) -> Result<Deleted, Error> {
        self.objects.delete(&K::group_kind(), &self.key(name), options).await
    }
}

//! Objects of one Rust type.

mod admission;

pub use admission::{ForKind, TypedAdmission};

use crate::kind::codec::{self, Codec};
use crate::{
    ApplyConfiguration, ApplyOptions, DeleteOptions, Deleted, Error, Kind, Metadata, Object,
    ObjectKey, Objects, PageRequest, Patch, Revision, Selector, canonical,
};
use futures::stream::{BoxStream, StreamExt, TryStreamExt};
use serde::Serialize;
use serde_json::Value;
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

    /// The JSON of a new status, if it would be read back. Not a method, which would hide one of `K`.
    #[doc(hidden)]
    pub fn encode_status(this: &Self, status: &impl Serialize) -> Result<Value, Error> {
        codec::encode_status::<K>(&this.object, status)
    }

    /// The object with a new status; `None` if it has that already.
    #[doc(hidden)]
    #[must_use]
    pub fn with_status(this: &Self, status: Value) -> Option<Object> {
        if canonical::has_status(&this.object, &status) {
            return None;
        }
        let mut new = Object::clone(&this.object);
        new.body.insert("status".to_owned(), status);
        if let Some(codec) = Codec::of::<K>() {
            codec.keep_unchanged(&mut new, &this.object);
        }
        (new.body.get("status") != this.object.body.get("status")).then_some(new)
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
        Self {
            objects: objects.for_type::<K>(),
            namespace: namespace.map(str::to_owned),
            kind: PhantomData,
        }
    }

    fn key(&self, name: &str) -> ObjectKey {
        ObjectKey { namespace: self.namespace.clone(), name: name.to_owned() }
    }

    fn object(&self, value: &K) -> Result<Object, Error> {
        Ok(self.placed(Object::from_kind(value)?))
    }

    /// Puts an object in this namespace, unless it has another one.
    fn placed(&self, mut object: Object) -> Object {
        if K::NAMESPACED && object.metadata.namespace.is_none() {
            object.metadata.namespace.clone_from(&self.namespace);
        }
        object
    }

    fn config(&self, config: impl ApplyConfiguration) -> Result<Object, Error> {
        let object = config.into_object(Some([&K::api_version(), K::KIND]))?;
        if object.group_kind() != K::group_kind() {
            let fault = crate::FieldError::invalid("kind", format!("must be {}", K::group_kind()));
            return Err(Error::invalid(&object, vec![fault]));
        }
        Ok(self.placed(object))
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
        Ok((found.revision, found.items.into_iter().filter_map(decode_listed::<K>).collect()))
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

    /// Reads the objects whose labels match in pages, sorted by namespace and name, and all at the revision of the
    /// first page. Each page is read when the stream is polled for it. `limit` is the number of objects that are read for
    /// a page, or zero for all: with a selector, a page may have fewer, or none. As in [`Api::list`], an object that
    /// cannot be decoded is logged and left out.
    ///
    /// The stream ends after an error, which is one of [`Objects::page`].
    #[must_use]
    pub fn pages(
        &self,
        selector: &Selector,
        limit: usize,
    ) -> BoxStream<'static, Result<Vec<Typed<K>>, Error>> {
        let mut first = PageRequest::new(K::group_kind(), self.namespace.as_deref());
        first.limit = limit;
        let selector = selector.clone();
        let decode = move |mut items: Vec<Object>| -> Vec<Typed<K>> {
            items.retain(|object| selector.matches_map(&object.metadata.labels));
            items.into_iter().filter_map(decode_listed::<K>).collect()
        };
        self.objects.pages(first).map_ok(decode).boxed()
    }

    /// Replaces an object; status is ignored. Wherever the value is unchanged, the stored JSON stays as it is.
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

    /// Makes a [server-side apply](Objects::server_side_apply). JSON may leave out `apiVersion`, `kind` and the namespace.
    ///
    /// # Errors
    /// As for [`Objects::server_side_apply`].
    pub async fn apply(
        &self,
        config: impl ApplyConfiguration,
        options: &ApplyOptions,
    ) -> Result<Typed<K>, Error> {
        Typed::decode(self.objects.server_side_apply(self.config(config)?, options).await?.object)
    }

    /// Like [`Api::apply`], for only the status of an existing object.
    ///
    /// # Errors
    /// As for [`Objects::server_side_apply`].
    pub async fn apply_status(
        &self,
        config: impl ApplyConfiguration,
        options: &ApplyOptions,
    ) -> Result<Typed<K>, Error> {
        Typed::decode(
            self.objects.server_side_apply_status(self.config(config)?, options).await?.object,
        )
    }

    /// [Patches](Objects::patch) the current object; status is ignored.
    ///
    /// # Errors
    /// As for [`Objects::patch`].
    pub async fn patch(&self, name: &str, patch: &Patch) -> Result<Typed<K>, Error> {
        Typed::decode(self.objects.patch(&K::group_kind(), &self.key(name), patch).await?)
    }

    /// Like [`Api::patch`], but only what the patch does to `status` counts.
    ///
    /// # Errors
    /// As for [`Objects::patch`].
    pub async fn patch_status(&self, name: &str, patch: &Patch) -> Result<Typed<K>, Error> {
        Typed::decode(self.objects.patch_status(&K::group_kind(), &self.key(name), patch).await?)
    }

    /// Requests the deletion of an object.
    ///
    /// # Errors
    /// As for [`Objects::delete`].
    pub async fn delete(&self, name: &str, options: DeleteOptions) -> Result<Deleted, Error> {
        self.objects.delete(&K::group_kind(), &self.key(name), options).await
    }
}

/// Decodes an object of a list; `None` if it has to be left out.
fn decode_listed<K: Kind>(object: Object) -> Option<Typed<K>> {
    let log = |error: &Error| tracing::error!(%error, "undecodable object left out of a list");
    Typed::decode(object).inspect_err(log).ok()
}

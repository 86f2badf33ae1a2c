//! Kinds: their Rust types here, and what generic code knows of them in [`KindInfo`].

pub(crate) mod codec;
pub(crate) mod column;
pub(crate) mod complete;
pub mod custom;
pub(crate) mod evolution;
#[cfg(feature = "kubernetes")]
mod kubernetes;
mod merging;
pub(crate) mod registry;
pub(crate) mod validate;

use crate::object::{decode, split_api_version};
use crate::{Error, FieldError, GroupKind, KindInfo, Metadata, Object, ObjectKey};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Map;
use std::fmt::Debug;

/// A Rust type for the objects of one kind.
///
/// Any serde type can be used. Its fields are the object's top-level fields (`metadata`, `spec` and so on, in
/// camel case); fields that are not needed can be left out. `#[derive(Kind)]` of the crate `quorate` implements
/// it with a schema, defaults, validation and columns.
///
/// ```
/// # use quorate_resources::{Kind, Metadata};
/// #[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
/// struct Site {
///     metadata: Metadata,
/// }
///
/// impl Kind for Site {
///     const GROUP: &'static str = "example.com";
///     const VERSION: &'static str = "v1";
///     const KIND: &'static str = "Site";
///     const PLURAL: &'static str = "sites";
///     const NAMESPACED: bool = true;
/// }
/// assert_eq!(Site::api_version(), "example.com/v1");
/// ```
pub trait Kind: Serialize + DeserializeOwned + Clone + Debug + Send + Sync + 'static {
    /// API group; empty for the core group.
    const GROUP: &'static str;
    /// API version: `v1`.
    const VERSION: &'static str;
    /// Kind in camel case: `Deployment`.
    const KIND: &'static str;
    /// Plural in lower case: `deployments`.
    const PLURAL: &'static str;
    /// Whether the kind is namespaced.
    const NAMESPACED: bool;
    /// The versions of the kind that are other Rust types. Their objects are never decoded as this one.
    const OTHER_VERSIONS: &'static [&'static str] = &[];
    /// Whether this is a type of `k8s-openapi`. Their [canonical form](crate::canonical) decides what is stored.
    #[doc(hidden)]
    const IS_KUBERNETES_TYPE: bool = false;

    /// Adds schema, defaults, validation and the like to what [`KindInfo::of`] knows from the constants.
    #[must_use]
    fn extend_info(info: KindInfo) -> KindInfo {
        info
    }

    /// Group and kind.
    #[must_use]
    fn group_kind() -> GroupKind {
        GroupKind::new(Self::GROUP, Self::KIND)
    }

    /// The `apiVersion` of the objects.
    #[must_use]
    fn api_version() -> String {
        api_version(Self::GROUP, Self::VERSION)
    }
}

impl Object {
    /// An object without a body.
    pub fn new<K: Kind>(key: ObjectKey) -> Self {
        let metadata = Metadata { name: key.name, namespace: key.namespace, ..Metadata::default() };
        Self { api_version: K::api_version(), kind: K::KIND.to_owned(), metadata, body: Map::new() }
    }

    /// Converts a typed value.
    ///
    /// # Errors
    /// [`Error::Malformed`] if the value is not serialized as an object with metadata. [`Error::Invalid`] with a field that
    /// would be read back as another value, such as `Some(f64::NAN)`.
    pub fn from_kind<K: Kind>(value: &K) -> Result<Self, Error> {
        codec::encode(value)
    }

    /// Decodes the object into a Rust type. Unknown fields are ignored.
    ///
    /// # Errors
    /// [`Error::Invalid`] with the field that has another type.
    pub fn decode<K: Kind>(&self) -> Result<K, Error> {
        if K::OTHER_VERSIONS.iter().any(|other| *other == split_api_version(&self.api_version).1) {
            let message = format!("{:?} was not converted to {}", self.api_version, K::VERSION);
            return Err(Error::invalid(self, vec![FieldError::invalid("apiVersion", message)]));
        }
        decode::object(self, decode::Fields::AnyAllowed)
            .map_err(|error| Error::invalid(self, vec![error]))
    }
}

/// `group/version`, or only the version for the core group.
pub(crate) fn api_version(group: &str, version: &str) -> String {
    if group.is_empty() { version.to_owned() } else { format!("{group}/{version}") }
}

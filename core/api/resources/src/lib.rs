//! Kinds, and objects over a store: defaults, validation, patches and admission.
//!
//! Kinds are data in a [`Registry`]; the built-in ones come from `quorate-kinds`, and applications add their own.
//!
//! Invariants: every stored object was checked against its kind, and has its defaults set. The resource
//! version is the store's revision. Every change is one transaction with compares, so that no write is based
//! on an outdated object. A write with an unknown outcome is reported and never repeated.
//!
//! ```
//! use quorate_resources::{Kind, KindInfo, Object, ObjectKey, Objects, Registry};
//! use serde::{Deserialize, Serialize};
//! #[derive(Clone, Debug, Serialize, Deserialize)]
//! struct Site { spec: SiteSpec }
//! #[derive(Clone, Debug, Serialize, Deserialize)]
//! struct SiteSpec { domain: String }
//! impl Kind for Site {
//!     const GROUP: &'static str = "example.com";
//!     const VERSION: &'static str = "v1";
//!     const KIND: &'static str = "Site";
//!     const PLURAL: &'static str = "sites";
//!     const NAMESPACED: bool = false;
//! }
//! # futures::executor::block_on(async {
//! let mut registry = Registry::new();
//! registry.register(KindInfo::of::<Site>())?;
//! let seams = quorate_seams::Seams::system();
//! let store = quorate_store::MemoryStore::new(seams.clock.clone());
//! let objects = Objects::new(store, registry.into(), seams);
//! let mut site = Object::new::<Site>(ObjectKey::cluster("home"));
//! site.body.insert("spec".into(), serde_json::json!({ "domain": "example.com" }));
//! let created = objects.create(site).await?;
//! assert_eq!(created.decode::<Site>()?.spec.domain, "example.com");
//! # Ok::<(), quorate_resources::Error>(()) }).unwrap();
//! ```

mod admission;
pub mod canonical;
mod codec;
mod column;
mod configuration;
pub mod confusable;
pub mod custom;
mod decode;
#[doc(hidden)]
pub mod derive;
mod error;
mod evolution;
#[cfg(feature = "rules")]
pub mod expression;
pub mod field;
mod guarded;
mod has_schema;
mod hint;
pub mod incarnation;
mod kind;
#[cfg(feature = "kubernetes")]
mod kubernetes;
mod list_items;
pub mod manifest;
pub mod merge;
mod metadata;
mod nesting;
mod object;
mod objects;
pub mod ownership;
pub mod patch;
pub mod pod;
pub mod policy;
mod range_watcher;
mod registry;
mod request;
pub mod schema;
mod storage;
pub mod timestamp;
mod typed;
mod typed_admission;
mod validate;

pub use admission::{Admission, Admitted, Claims, Operation, PartRequest};
pub use column::{Column, ScalePaths};
pub use configuration::ApplyConfiguration;
pub use error::Error;
pub use field::{FieldError, FieldReason};
pub use has_schema::HasSchema;
pub use kind::Kind;
pub use metadata::{Metadata, OwnerReference};
pub use object::Object;
pub use objects::{
    Action, Applied, ApplyOptions, Change, Committed, DeleteOptions, Deleted, ObjectList,
    ObjectPage, Objects, PageRequest, Propagation, StoredPage,
};
pub use patch::Patch;
pub use quorate_types::{GroupKind, ObjectKey, Revision, Selector, Term, Uid};
pub use registry::{KindInfo, MergeKeys, Registry, check};
pub use request::Request;
pub use storage::{Excerpt, decode_excerpt, decode_stored, decode_unmanaged, write_stored};
pub use typed::{Api, Typed};
pub use typed_admission::{ForKind, TypedAdmission};
#[doc(hidden)]
pub use {
    admission::AdmissionRule, guarded::Guarded, objects::WriteThrough, range_watcher::RangeWatcher,
};

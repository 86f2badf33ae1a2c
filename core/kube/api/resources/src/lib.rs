//! Kinds, and objects over a store: defaults, validation, patches and admission.
//!
//! Kinds are data in a [`Registry`]; the built-in ones come from `quorate-kinds`, and applications add their own.
//!
//! A part uses only those before it in this table:
//!
//! | part | job |
//! |---|---|
//! | `stack` | gives deep recursion a larger stack |
//! | `confusable`, `field` | say what is wrong with a field |
//! | `timestamp`, `expression` | read times and CEL expressions |
//! | `incarnation` | keeps a client from servers from before a restore |
//! | `schema` | describes the fields of JSON documents |
//! | `merge`, `patch`, `ownership` | change JSON documents, and record who has set each field |
//! | `object` | is an object of any kind, with its stored bytes and its errors |
//! | `canonical` | gives built-in objects the form that Kubernetes writes |
//! | `pod` | says what a pod's specification means |
//! | `kind` | decodes, completes, validates and converts objects by the rules of their kind |
//! | `has_schema`, `derive` | make kinds from Rust types |
//! | `policy` | checks the types in admission policies |
//! | `objects` | reads objects from a store, and writes them through admission |
//! | `typed`, `manifest` | do so for Rust values and for YAML files |
//! | `derived` | keeps what is derived from many objects, and replaces only what has changed |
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
//!
//! # Features
//!
//! - `kubernetes`: Implements `Kind` for the types of `k8s-openapi`.
//! - `rules`: Evaluates the CEL rules of kinds that are defined at run time; without it they are ignored.

pub mod canonical;
pub mod confusable;
#[doc(hidden)]
pub mod derive;
#[doc(hidden)]
pub mod derived;
#[cfg(feature = "rules")]
pub mod expression;
pub mod field;
mod has_schema;
pub mod incarnation;
mod kind;
pub mod manifest;
pub mod merge;
mod object;
mod objects;
pub mod ownership;
pub mod patch;
pub mod pod;
pub mod policy;
pub mod schema;
mod stack;
#[cfg(test)]
mod tests;
pub mod timestamp;
mod typed;

pub use field::{FieldError, FieldReason};
pub use has_schema::HasSchema;
pub use kind::column::{Column, ScalePaths};
pub use kind::registry::{KindInfo, Registry, check, check_built_in};
pub use kind::{Kind, custom};
pub use merge::MergeKeys;
pub use object::Object;
pub use object::error::Error;
pub use object::metadata::{Metadata, OwnerReference};
pub use object::storage::{Excerpt, decode_excerpt, decode_stored, decode_unmanaged, write_stored};
pub use objects::admission::{Admission, Admitted, Claims, Operation, PartRequest};
pub use objects::{
    Action, Applied, ApplyConfiguration, ApplyOptions, Change, Committed, DeleteOptions, Deleted,
    ObjectList, ObjectPage, Objects, PageRequest, Propagation, Request, StoredPage,
};
#[doc(hidden)]
pub use objects::{
    Attempts, Converter, RangeWatcher, WriteThrough, admission::AdmissionRule, admission::Guarded,
};
pub use patch::Patch;
pub use quorate_types::{GroupKind, ObjectKey, Revision, Selector, Term, Uid};
pub use typed::{Api, ForKind, Typed, TypedAdmission};

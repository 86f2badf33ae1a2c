//! Objects of built-in kinds and of your own: [`Api`] reads and writes those of one [`Kind`].
//!
//! ```
//! use quorate::kinds::ConfigMap;
//! # #[tokio::main] async fn main() -> quorate::Result<()> {
//! let cluster = quorate::Cluster::builder().start().await?;
//! cluster.load("shop.yaml", "{apiVersion: v1, kind: ConfigMap, metadata: {name: shop}}").await?;
//! let maps = cluster.handle().api::<ConfigMap>(Some("default"));
//! assert_eq!(maps.get("shop").await?.data, None);
//! # cluster.shutdown().await }
//! ```

#[doc(hidden)]
pub use quorate_resources::derive;
#[doc(inline)]
pub use quorate_resources::{
    Action, Admission, Admitted, Api, Applied, ApplyConfiguration, ApplyOptions, Change, Claims,
    Column, Committed, DeleteOptions, Deleted, Error, FieldError, FieldReason, ForKind, GroupKind,
    HasSchema, Kind, KindInfo, MergeKeys, Metadata, Object, ObjectKey, ObjectList, ObjectPage,
    Objects, Operation, OwnerReference, PageRequest, PartRequest, Patch, Propagation, Registry,
    Request, Revision, ScalePaths, Selector, StoredPage, Term, Typed, TypedAdmission, Uid, custom,
    manifest, ownership, patch, pod, schema, timestamp,
};

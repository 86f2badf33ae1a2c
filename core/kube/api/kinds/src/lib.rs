//! The built-in kinds: Kubernetes' types with their defaults and validation.
//!
//! [`registry`] lists the kinds. The types are those of `k8s-openapi`. All other crates import them from here.
//!
//! A part uses only those above it in this table:
//!
//! | part | job |
//! |---|---|
//! | `types`, `usage`, `defined` | name the Rust types of the kinds |
//! | `json`, `address`, `amounts`, `app_armor`, `cron`, `image` | read the values of fields |
//! | `selection`, `node_selector`, `toleration` | match objects with selectors, claims and taints |
//! | `csi`, `failover`, `gate`, `idling`, `restore`, `runtime_class` | state what servers, controllers and nodes agree on |
//! | `default` | sets defaults |
//! | `equivalent`, `stored`, `given`, `template_generation` | compare an object with the one that it replaces |
//! | `validate` | refuses invalid objects |
//! | `column`, `merge` | give the columns of `kubectl get`, and the merge keys of lists |
//! | `info`, `schema` | assemble the registry and the OpenAPI schemas |
//! | `warning_list`, `support`, `warn` | warn of fields without effect, and of probable mistakes |
//!
//! Invariants: defaults are idempotent and never replace what was set; validation errors name the field and
//! say what to do; there is no I/O.
//!
//! ```
//! use quorate_kinds::{Pod, registry};
//! use quorate_resources::{Kind, Object};
//! let registry = registry();
//! let info = registry.by_name("po").expect("pods are built in");
//! let mut pod: Object = serde_json::from_value(serde_json::json!({
//!     "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "web", "namespace": "shop" },
//!     "spec": { "containers": [{ "name": "web", "image": "web:1" }] },
//! }))?;
//! (info.default)(&mut pod);
//! let typed: Pod = pod.decode()?;
//! assert_eq!(typed.spec.unwrap().restart_policy.as_deref(), Some("Always"));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Features
//!
//! - `schemas`: The OpenAPI schemas of the built-in kinds, for servers: texts of several megabytes.

mod address;
mod amounts;
mod app_armor;
mod column;
pub mod cron;
#[doc(hidden)]
pub mod csi;
mod default;
mod defined;
mod equivalent;
pub mod failover;
pub mod gate;
mod given;
pub mod idling;
mod image;
mod info;
mod json;
mod merge;
mod node_selector;
pub mod restore;
pub mod runtime_class;
#[cfg(feature = "schemas")]
mod schema;
mod selection;
mod stored;
#[cfg(feature = "schemas")]
mod support;
mod template_generation;
#[cfg(test)]
mod tests;
mod toleration;
mod types;
mod usage;
mod validate;
#[cfg(feature = "schemas")]
mod warn;
#[cfg(feature = "schemas")]
mod warning_list;

pub use defined::defined;
pub use equivalent::{same_pod_level_resources, same_resources, same_template};
pub use given::keep_given;
pub use info::registry;
pub use k8s_openapi;
pub use node_selector::{meets_node_requirement, selects_node};
#[cfg(feature = "schemas")]
pub use schema::schemas;
pub use selection::{
    claimed_storage, is_volume_free_for, is_volume_reserved, label_selector, storage_class,
    volume_capacity, volume_fits, volume_mismatch, volume_preference,
};
pub use template_generation::count_template_generation;
pub use toleration::tolerates;
pub use types::*;
pub use usage::{ContainerUsage, NodeUsage, PodUsage};
pub use validate::event_faults;
#[cfg(feature = "schemas")]
pub use warn::{custom_warnings, support_warnings, warnings};

/// The minor version of Kubernetes whose API this is, as servers and nodes report it.
pub const KUBERNETES_MINOR: &str = "36";

//! The items that most programs use: `use quorate::prelude::*;`.
//!
//! [`Error`](crate::Error) and [`Result`](crate::Result) are left out, because reconcilers, plugins and executors have
//! error types of their own.

pub use crate::{Cluster, ClusterBuilder, Handle, async_trait, json};
pub use quorate_machine::StateMachine;
pub use quorate_macros::{Kind, Schema};
pub use quorate_reconcile::{Context, Next, Reconciler, Snapshot, Watch};
pub use quorate_resources::{Api, FieldError, Kind, KindInfo, Metadata, Object, Typed};
pub use quorate_scheduler::{
    ClusterState, Filter, NodeInfo, NodeView, Permit, Plugin, PodInfo, PodView, PreFilter, Refusal,
    Score,
};
pub use quorate_types::{GroupKind, ObjectKey};
pub use std::time::Duration;

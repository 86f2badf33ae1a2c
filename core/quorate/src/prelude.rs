//! The items that most programs use: `use quorate::prelude::*;`.
//!
//! [`Error`](crate::Error) and [`Result`](crate::Result) are left out, because reconcilers, plugins and executors have
//! error types of their own.

#[doc(no_inline)]
pub use {
    crate::{Cluster, ClusterBuilder, Handle, async_trait, json},
    quorate_machine::StateMachine,
    quorate_macros::{Kind, Schema},
    quorate_reconcile::{Context, Next, Reconciler, Snapshot, Watch},
    quorate_resources::{Api, FieldError, Kind, KindInfo, Metadata, Object, Typed},
    quorate_scheduler::{ClusterState, NodeView, Permit, Plugin, PodView, Refusal},
    quorate_types::{GroupKind, ObjectKey},
    std::time::Duration,
};

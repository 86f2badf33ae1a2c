//! Where pods run. A [`Plugin`] has the extension points of kube-scheduler's framework: add it with
//! [`ClusterBuilder::plugin`](crate::ClusterBuilder::plugin), or to a [`SchedulerProfile`] that pods choose by name.

#[doc(hidden)]
pub use quorate_scheduler::*;
#[doc(inline)]
pub use quorate_scheduler::{
    BuiltIn, Gang, NodeView, Permit, Plugin, PodView, Refusal, SchedulerProfile, ScoringStrategy,
};

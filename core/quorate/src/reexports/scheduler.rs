//! Where pods run. A [`Plugin`] has the extension points of kube-scheduler's framework: add it with
//! [`ClusterBuilder::plugin`](crate::ClusterBuilder::plugin), or to a [`SchedulerProfile`] that pods choose by name.

#[doc(inline)]
pub use quorate_scheduler::{
    Amounts, BuiltIn, BuiltInState, ClusterState, Error, Explanation, Gang, NodePoints, NodeView,
    Nomination, Permit, Planned, Plugin, PodView, Refusal, Scheduler, SchedulerMetrics,
    SchedulerOptions, SchedulerProfile, ScoringStrategy,
};

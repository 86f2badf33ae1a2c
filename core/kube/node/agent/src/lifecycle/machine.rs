//! The pod state machine: decides the next actions from a pod's specification, its history and its
//! observed tasks.
//!
//! This is the pure core of the agent, which shares it with `quorate-supervisor`. The pod worker calls [`decide`] and
//! writes the returned history to the journal before it carries out the actions. Nothing here performs I/O, reads a
//! clock or waits.

#[expect(deprecated, reason = "the former name stays")]
pub use crate::legacy::Trouble;
#[doc(inline)]
pub use quorate_supervisor::machine::{
    Action, ContainerPlan, ContainerRecord, Decision, Eviction, History, Observation, PastRun,
    PodPlan, PodRecord, RestartBackOff, RestartPolicy, StartFailure, StopRequest, decide,
};
pub(crate) use quorate_supervisor::machine::{
    ContainerRestartPolicies, ContainerRestartPolicy, ExitCodes, Notes, PULL_FAILED, Requirements,
    RestartAction, decide_with, is_done, is_over, succeeded,
};

//! The pod state machine: decides the next actions from a pod's specification, its history and its
//! observed tasks.
//!
//! This is the pure core of the agent and of the supervisor, whose programs are pods with one container. A worker calls [`decide`] and writes the returned
//! history to the journal before it carries out the actions. Nothing here performs I/O, reads a
//! clock or waits.
//!
//! Invariants, checked by property tests:
//! - a run begins only after the previous run is known to have ended and the history contains its
//!   end;
//! - a task that cannot be observed ([`Observed::Unreachable`](quorate_executor::Observed)) is never
//!   restarted, stopped again without need, or declared ended;
//! - a deletion ends with no task left;
//! - deciding again on the result of a decision adds nothing.
//!
//! Unstable: only for Quorate's own crates.

mod backoff;
mod decide;
mod ephemeral;
mod history;
mod notes;
mod plan;
mod requirements;
mod restart_all;
mod restarts;
mod stop;

#[cfg(test)]
mod tests;
#[cfg(test)]
pub(crate) mod world;

pub use backoff::RestartBackOff;
pub use decide::{Action, Decision, Observation, decide};
pub use decide::{is_done, is_over, succeeded};
pub use ephemeral::decide_with;
pub use history::PULL_FAILED;
pub use history::{ContainerRecord, Eviction, History, PastRun, PodRecord, StartFailure};
pub use notes::Notes;
pub use plan::{ContainerPlan, PodPlan, RestartPolicy};
pub use requirements::Requirements;
pub use restarts::{ContainerRestartPolicies, ContainerRestartPolicy, ExitCodes, RestartAction};
pub use stop::StopRequest;

//! The pod worker, one per pod: it observes the pod's containers, decides, writes the journal, acts
//! and reports.
//!
//! The supervisor starts a [`PodWorker`] for each pod that is bound to this node and for each
//! orphan. Only the worker calls the executor for its pod. [`crate::lifecycle::machine`] makes the decisions.
//!
//! | part | what it does |
//! |---|---|
//! | [`PodWorker`] | the loop that connects the other parts |
//! | `DesiredPod` | the pod's specification, and whether it is being deleted |
//! | `ContainerStatuses` | the observed state of the containers |
//! | `Operations` | starts and stops in progress |
//! | `Failover` | the deadline of a pod that asks for failover |
//! | `Resize` | changes of the resources of running containers |
//! | `ProbeManager` | probes of running containers |
//! | `PodVolumes` | volumes and mounts |
//! | `VolumeUpdater` | updates of volumes whose sources have changed |
//! | `TerminationMessages` | termination messages of containers |
//! | `StatusReporter` | whether the pod's status has to be written, and the events that follow from it |
//! | `Redactor` | keeps the values of Secrets out of messages |
//! | `RetryBackoff` | the wait after a failure |
//!
//! Invariants: a decision's record is in the journal before any of its actions begins. While a
//! container may be running, the worker never waits for the API or for a volume driver. After an
//! error of the executor or the disk, the same step is repeated, never skipped.

mod actions;
mod address;
mod admit;
mod containers;
mod deadline;
mod desired;
mod failover;
mod former_runs;
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) mod fuzz;
mod image_access;
mod image_volumes;
mod isolation;
mod managed_files;
mod managers;
mod operations;
mod panic_recovery;
mod plan;
mod pod_volumes;
mod ports;
mod probe_grace;
mod probe_manager;
mod probe_paths;
mod pull;
mod reach;
mod redact;
mod relabel;
mod resize;
mod resources;
mod security;
mod security_modules;
mod set_aside;
mod span;
mod start;
mod start_on_attach;
mod status_reporter;
mod termination;
mod unsupported_fields;
mod volume_updater;
mod withdraw;
mod worker;

pub(crate) use managers::Managers;
pub(crate) use panic_recovery::keep;
pub(crate) use worker::{PodUpdate, WorkerConfig};

use worker::PodWorker;

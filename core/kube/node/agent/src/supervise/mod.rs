//! Decides which pods have a worker: pods that are bound to this node, static pods, and orphans,
//! whose tasks have to end.
//!
//! It follows the shared cache and the executors' events. Nothing else starts pod workers.
//!
//! Invariants: the pods of an executor are left alone until it has listed its tasks ([`adopt`]). A
//! task counts as an orphan only after a linearizable read has shown that its pod is gone, so a
//! stale cache never ends a running pod.

mod adopt;
mod health;
mod restore;
mod static_pods;
mod supervisor;

pub(crate) use supervisor::{DETACH_TIMEOUT, Message, Supervisor};

//! Checks at the end of a run.
//!
//! Invariant: checkers follow the documented behaviour, and do not depend on the implementation.

pub(crate) mod availability;
pub(crate) mod former_members;
pub(crate) mod leadership;
pub(crate) mod leases;
pub(crate) mod members;
pub(crate) mod order;
pub(crate) mod progress;
pub(crate) mod replay;
pub(crate) mod watches;

use crate::cluster::Cluster;
use crate::history::History;

/// Checks everything that clients recorded; returns the number of undecided keys.
pub(crate) fn recorded(cluster: &Cluster, history: &History) -> u64 {
    let recorded = history.lock();
    let model = replay::check(&recorded, &cluster.findings);
    if cluster.findings.any() {
        return 0;
    }
    replay::check_order(&recorded, &cluster.findings);
    drop(model);
    watches::check(&recorded, &cluster.findings);
    leases::check(&recorded, &cluster.findings);
    order::check(&recorded, &cluster.findings)
}

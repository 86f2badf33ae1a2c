//! Which history of which cluster a request is meant for.

use quorate_types::ClusterId;
use std::fmt;

/// One history of one cluster. Revisions, terms and leases mean nothing outside of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Lineage {
    /// The cluster.
    pub cluster: ClusterId,
    /// A number that changes whenever the cluster is restored or forced anew.
    pub incarnation: u64,
}

impl Lineage {
    /// This incarnation of a cluster.
    #[must_use]
    pub const fn new(cluster: ClusterId, incarnation: u64) -> Self {
        Self { cluster, incarnation }
    }
}

impl fmt::Display for Lineage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "incarnation {} of cluster {:x}", self.incarnation, self.cluster.0)
    }
}

//! Heartbeats and timeouts of nodes.

use std::time::Duration;

/// How quickly a lost node is noticed, and its pods replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeTiming {
    /// Interval of the node's heartbeats; 10 s by default, as in Kubernetes.
    pub heartbeat: Duration,
    /// Time without a heartbeat after which a node counts as lost; 40 s by default, as in Kubernetes.
    pub lease: Duration,
    /// Time after that until its pods are evicted and replaced on other nodes; 300 s by default, as in Kubernetes.
    pub evict_after: Duration,
}

impl Default for NodeTiming {
    fn default() -> Self {
        Self {
            heartbeat: Duration::from_secs(10),
            lease: Duration::from_secs(40),
            evict_after: Duration::from_secs(300),
        }
    }
}

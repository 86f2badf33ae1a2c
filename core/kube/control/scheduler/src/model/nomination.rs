//! The node nominated for a pod that fits on no node as things are.

use crate::PodInfo;
use std::sync::Arc;

/// The node nominated for a pod, and the pods to evict from it.
#[derive(Clone, Debug)]
pub struct Nomination {
    /// The node.
    pub node: String,
    /// The pods to evict. Empty if terminating pods already free enough resources.
    pub(crate) victims: Vec<Arc<PodInfo>>,
}

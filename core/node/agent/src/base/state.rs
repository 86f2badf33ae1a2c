//! The state of an agent, as published by its handle.

use std::collections::BTreeSet;

/// State of the node's lease.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LeaseState {
    /// The node has not been registered yet.
    #[default]
    Never,
    /// Renewed in time.
    Held,
    /// Not renewed for its whole duration: the control plane considers the node lost and evicts its
    /// pods. The agent keeps them running, and keeps trying to renew the lease.
    Lost,
}

/// The state of an agent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AgentStatus {
    /// The node's lease.
    pub lease: LeaseState,
    /// Pods on this node, as of the last heartbeat.
    pub pods: usize,
    /// Executors that have listed their tasks. The pods of other executors wait until theirs has
    /// done so.
    pub executors: BTreeSet<&'static str>,
}

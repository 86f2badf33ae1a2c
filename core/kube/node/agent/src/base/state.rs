//! The state of an agent, as published by its handle, and the ways to stop it.

use std::time::Duration;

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

/// What happens to the tasks when an agent stops.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum StopMode {
    /// They keep running; the next agent of this node adopts them.
    #[default]
    LeaveTasks,
    /// They are stopped within the grace period, and the node becomes `NotReady`. A container that
    /// exits with code 0 then has not succeeded, so the next agent restarts it unless its restart
    /// policy is `Never`.
    StopTasks {
        /// Time between SIGTERM and SIGKILL.
        grace: Duration,
    },
    /// For a machine that shuts down. All pods are terminated, so that the control plane replaces
    /// them on other nodes. Critical pods (priority of 2,000,000,000 and above) are terminated
    /// last. Static pods start again with the machine.
    ShutDown {
        /// Grace period of ordinary pods.
        grace: Duration,
        /// Grace period of critical pods, which starts after that of the others.
        critical_grace: Duration,
    },
    /// Like [`StopMode::ShutDown`], for a machine that is expected back. Pods that no controller
    /// would replace on another node stop in the same order, but are not terminated: the next agent
    /// restarts their containers unless their restart policy is `Never`.
    Reboot {
        /// Grace period of ordinary pods.
        grace: Duration,
        /// Grace period of critical pods, which starts after that of the others.
        critical_grace: Duration,
    },
    /// They keep running, but the node becomes `NotReady`, so that Services stop sending to its pods.
    /// For a caller that goes on to [`stop_pods`](crate::stop_pods).
    NotReady,
}

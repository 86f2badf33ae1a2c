//! What a node does for an executor that acts on behalf of its tasks.

use crate::{TaskConfig, TaskId};
use async_trait::async_trait;
use quorate_keyvalue::{Error, Request, Response};
use quorate_types::ObjectKey;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::net::{IpAddr, SocketAddr};

/// The agent, as its executors see it. See [`Executor::set_node`](crate::Executor::set_node).
#[async_trait]
pub trait NodeServices: Debug + Send + Sync + 'static {
    /// Records a warning as an event of the task's pod.
    fn warn(&self, task: &TaskRef, reason: &str, message: &str);

    /// The addresses of the cluster, as far as they are known.
    fn addresses(&self) -> ClusterAddresses;

    /// Whether NetworkPolicies allow something to a task whose sockets are in the node's network,
    /// where the kernel cannot tell them from the node's own.
    async fn allows(&self, task: &TaskRef, traffic: Traffic) -> bool;

    /// Carries out a request on the buckets of the task's namespace.
    async fn key_value(&self, task: &TaskRef, request: Request) -> Result<Response, Error>;
}

/// A task, with the name of its pod.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TaskRef {
    /// The task.
    pub id: TaskId,
    /// Namespace of the pod.
    pub namespace: String,
    /// Name of the pod.
    pub pod_name: String,
}

impl TaskRef {
    /// The key of the pod.
    #[must_use]
    pub fn pod(&self) -> ObjectKey {
        ObjectKey::namespaced(self.namespace.as_str(), self.pod_name.as_str())
    }
}

impl From<&TaskConfig> for TaskRef {
    fn from(task: &TaskConfig) -> Self {
        Self {
            id: task.id.clone(),
            namespace: task.namespace.clone(),
            pod_name: task.pod_name.clone(),
        }
    }
}

/// The addresses of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ClusterAddresses {
    /// The ranges of pods and Services, each with its first and last address.
    pub workloads: Vec<(IpAddr, IpAddr)>,
    /// The ranges among these in which no other node has an address: those of Services and of this node's pods.
    #[serde(default)]
    pub local_workloads: Vec<(IpAddr, IpAddr)>,
    /// The addresses of nodes, including those within these ranges.
    pub nodes: BTreeSet<IpAddr>,
    /// False until the agent has learned of the other nodes.
    pub is_complete: bool,
}

/// A use of the network by a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Traffic {
    /// A TCP connection to this address.
    Connect(SocketAddr),
    /// A UDP datagram to this address.
    Send(SocketAddr),
    /// A TCP connection from this address to this port of the task.
    Accept(IpAddr, u16),
    /// A DNS query.
    Lookup,
}

//! Cluster events that can make an unschedulable pod schedulable.

/// What has changed in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ClusterEvent {
    /// A node was added, or has changed.
    Node,
    /// A node was removed, and with it its pods and its place in topology domains.
    NodeRemoved,
    /// A pod was bound to a node, or has changed there.
    PodAdded,
    /// A pod was removed, which frees its resources.
    PodRemoved,
    /// A claim, volume or storage class.
    Volume,
    /// The labels of a namespace.
    Namespace,
}

impl ClusterEvent {
    /// Its name in metrics.
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Node => "NodeUpdate",
            Self::NodeRemoved => "NodeDelete",
            Self::PodAdded => "AssignedPodAdd",
            Self::PodRemoved => "AssignedPodDelete",
            Self::Volume => "PvUpdate",
            Self::Namespace => "NamespaceUpdate",
        }
    }

    /// Whether the event can change a refusal by this plugin. Plugins of the application may depend
    /// on anything.
    pub(crate) fn can_help(self, plugin: &str) -> bool {
        match plugin {
            "TaintToleration" | "NodeSelector" | "NodeAffinity" | "NodeReady" | "RuntimeClass" => {
                self == Self::Node
            }
            // A removed node may have been nominated for the pod; it has to preempt elsewhere then.
            "NodeResourcesFit" | "NodePorts" => {
                matches!(self, Self::Node | Self::NodeRemoved | Self::PodRemoved)
            }
            "VolumeBinding" => matches!(self, Self::Node | Self::Volume),
            // An incomplete gang is retried when another of its pods is queued.
            "GangScheduling" => false,
            _ => true,
        }
    }
}

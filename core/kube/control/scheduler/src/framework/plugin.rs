//! The trait of scheduler plugins: one method for each extension point.

use super::{NodeView, PodView};
use crate::{ClusterState, Gang, Nomination, Refusal};
use quorate_resources::Change;
use std::fmt;
use std::time::Duration;

/// A plugin of the scheduler, with the extension points of kube-scheduler's framework.
///
/// Each method has a default that changes nothing, so a plugin implements only those it needs. They
/// are called in the order in which they are listed here. A panic affects only the pod at which it happens.
///
/// ```
/// use quorate_scheduler::{NodeView, Plugin, PodView, Refusal};
///
/// /// Pods with the label `disk: fast` run on nodes with the same label.
/// #[derive(Debug)]
/// struct FastDisk;
///
/// impl Plugin for FastDisk {
///     type State = ();
///
///     fn name(&self) -> &'static str {
///         "FastDisk"
///     }
///
///     fn filter(&self, _: &(), pod: PodView<'_>, node: NodeView<'_>) -> Result<(), Refusal> {
///         match pod.label("disk") {
///             Some("fast") if node.label("disk") != Some("fast") => {
///                 Err(Refusal("node(s) had no fast disk".to_owned()))
///             }
///             _ => Ok(()),
///         }
///     }
/// }
/// ```
pub trait Plugin: Send + Sync + fmt::Debug + 'static {
    /// What the plugin remembers between calls for the same pod; `()` for nothing. Each attempt to
    /// schedule a pod starts with the default value.
    type State: Default + Send + 'static;

    /// Name of the plugin, shown in the reasons of unschedulable pods.
    fn name(&self) -> &'static str;

    /// Everything about the pod that the plugin's decisions depend on, as text. Pods of one
    /// controller that return the same text are filtered and placed together, which is many times
    /// faster. `None`, the default, means that any two pods may differ.
    fn sign(&self, _pod: PodView<'_>) -> Option<String> {
        None
    }

    /// The gang of the pod, if its pods run together or not at all. They are planned in one step,
    /// and no node is reserved for some of them unless there is room for enough, so that gangs
    /// cannot deadlock. The first plugin that returns a gang decides.
    fn gang(&self, _pod: PodView<'_>) -> Option<Gang> {
        None
    }

    /// Whether the pod may enter the queue yet. The plugin is asked again when the pod changes.
    ///
    /// # Errors
    /// Why the pod has to wait.
    fn pre_enqueue(&self, _pod: PodView<'_>) -> Result<(), Refusal> {
        Ok(())
    }

    /// A number that replaces the pod's priority in the queue: pods with smaller numbers come
    /// first. The first plugin that returns one decides.
    fn queue_sort(&self, _pod: PodView<'_>) -> Option<i64> {
        None
    }

    /// Looks at the whole cluster for the pod, before [`Plugin::filter`] and before [`Plugin::post_filter`].
    ///
    /// # Errors
    /// Why no node can take the pod.
    fn pre_filter(
        &self,
        _state: &mut Self::State,
        _pod: PodView<'_>,
        _cluster: &ClusterState,
    ) -> Result<(), Refusal> {
        Ok(())
    }

    /// Whether a node can take the pod. Called only for nodes that all built-in filters accept.
    ///
    /// # Errors
    /// Why it cannot.
    fn filter(
        &self,
        _state: &Self::State,
        _pod: PodView<'_>,
        _node: NodeView<'_>,
    ) -> Result<(), Refusal> {
        Ok(())
    }

    /// Makes room if no node can take the pod: returns a node, and the pods to evict from it.
    /// Preemption by priority is tried after all plugins.
    fn post_filter(
        &self,
        _state: &mut Self::State,
        _pod: PodView<'_>,
        _cluster: &ClusterState,
    ) -> Option<Nomination> {
        None
    }

    /// Called once with all nodes that can take the pod, before they are scored.
    fn pre_score(&self, _state: &mut Self::State, _pod: PodView<'_>, _nodes: &[NodeView<'_>]) {}

    /// The score of a node, from 0 (worst) to 100 (best). What lies outside after [`Plugin::normalize`] is clamped.
    fn score(&self, _state: &Self::State, _pod: PodView<'_>, _node: NodeView<'_>) -> i64 {
        0
    }

    /// Scales the scores of all nodes to the range from 0 to 100, if [`Plugin::score`] returns
    /// others.
    fn normalize(&self, _state: &Self::State, _pod: PodView<'_>, _scores: &mut [i64]) {}

    /// Called when a node was chosen for the pod, before the pod is bound.
    ///
    /// # Errors
    /// Why the pod must not run there. [`Plugin::unreserve`] is then called on the plugins that had
    /// already reserved, and the pod is retried with a back-off.
    fn reserve(
        &self,
        _state: &mut Self::State,
        _pod: PodView<'_>,
        _node: &str,
    ) -> Result<(), Refusal> {
        Ok(())
    }

    /// Called when the pod does not run on the chosen node after all.
    fn unreserve(&self, _state: &mut Self::State, _pod: PodView<'_>, _node: &str) {}

    /// Whether the pod may be bound now. While it waits, its resources stay reserved, and the
    /// plugin is asked again whenever something changes. A pod whose own labels or annotations change
    /// is scheduled anew. The pods of a [gang](Plugin::gang) are bound together, or all of them lose
    /// their nodes.
    fn permit(&self, _state: &mut Self::State, _pod: PodView<'_>, _node: &str) -> Permit {
        Permit::Allow
    }

    /// Additional writes, committed in the same transaction as the binding.
    ///
    /// # Errors
    /// Why the pod cannot be bound. It is retried with a back-off.
    fn pre_bind(
        &self,
        _state: &mut Self::State,
        _pod: PodView<'_>,
        _node: &str,
    ) -> Result<Vec<Change>, Refusal> {
        Ok(Vec::new())
    }

    /// Replaces the binding by other writes. `None` leaves it to the next plugin, and finally to
    /// the scheduler, which sets `spec.nodeName`.
    fn bind(
        &self,
        _state: &mut Self::State,
        _pod: PodView<'_>,
        _node: &str,
    ) -> Option<Vec<Change>> {
        None
    }

    /// Called after the pod was bound.
    fn post_bind(&self, _state: &mut Self::State, _pod: PodView<'_>, _node: &str) {}
}

/// Whether a pod may be bound.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Permit {
    /// Now.
    Allow,
    /// Not yet. If it is not allowed within this time, the pod loses its node and is scheduled
    /// again after a back-off; other pods can take the node meanwhile.
    Wait(Duration),
    /// Not on this node.
    Deny(Refusal),
}

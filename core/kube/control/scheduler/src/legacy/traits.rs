//! Plugins with a single extension point. [`Plugin`](crate::Plugin) can do all that they can.

use crate::{ClusterState, NodeInfo, PodInfo, Refusal, SchedulerProfile};
use std::any::{TypeId, type_name};
use std::cell::Cell;
use std::fmt;

/// Decides whether a node can take a pod. Pure.
#[deprecated(note = "implement `Plugin`")]
pub trait Filter: Send + Sync + fmt::Debug {
    /// Name of the plugin.
    fn name(&self) -> &'static str;
    /// Checks one node for one pod.
    ///
    /// # Errors
    /// The reason why the node cannot take the pod.
    fn filter(&self, pod: &PodInfo, node: &NodeInfo) -> Result<(), Refusal>;
    /// Lets a built-in plugin run on the scheduler's indexes. With `false`, it is called for every pod.
    #[doc(hidden)]
    fn enable_in(&self, _profile: &mut SchedulerProfile) -> bool {
        false
    }
    #[deprecated(note = "the scheduler does not call it")]
    #[doc(hidden)]
    fn plugin_type(&self) -> TypeId
    where
        Self: 'static,
    {
        TypeId::of::<Self>()
    }
}

/// A filter that a [`PreFilter`] has prepared for one pod: whether a node can take it.
pub type NodeFilter<'a> = Box<dyn Fn(&NodeInfo) -> Result<(), Refusal> + 'a>;

/// The former name of [`NodeFilter`].
#[deprecated(note = "renamed to NodeFilter")]
pub type Judge<'a> = NodeFilter<'a>;

thread_local! {
    /// The last type that ran the default of [`PreFilter::pre_filter`]. If the default of `look` runs
    /// for the same type, the two would call each other for ever.
    static LACKS_PRE_FILTER: Cell<&'static str> = const { Cell::new("") };
}

/// A filter that needs the state of the whole cluster. It is called once for each pod and returns a filter for
/// single nodes. Pure.
#[deprecated(note = "implement `Plugin`")]
pub trait PreFilter: Send + Sync + fmt::Debug {
    /// Name of the plugin.
    fn name(&self) -> &'static str;
    /// The filter for this pod; `None` if every node passes.
    ///
    /// Every implementation has to provide this method. The default exists only for implementations
    /// of the deprecated `look`.
    ///
    /// # Panics
    /// Neither method is implemented.
    fn pre_filter<'a>(&self, pod: &'a PodInfo, state: &'a ClusterState) -> Option<NodeFilter<'a>> {
        LACKS_PRE_FILTER.set(type_name::<Self>());
        self.look(pod, state)
    }
    /// The former name of [`PreFilter::pre_filter`].
    #[deprecated(note = "renamed to pre_filter")]
    fn look<'a>(&self, pod: &'a PodInfo, state: &'a ClusterState) -> Option<NodeFilter<'a>> {
        let has_neither = LACKS_PRE_FILTER.get() == type_name::<Self>();
        assert!(!has_neither, "plugin {} must implement PreFilter::pre_filter", self.name());
        self.pre_filter(pod, state)
    }
    /// Lets a built-in plugin run on the scheduler's indexes. With `false`, it is called for every pod.
    #[doc(hidden)]
    fn enable_in(&self, _profile: &mut SchedulerProfile) -> bool {
        false
    }
    #[deprecated(note = "the scheduler does not call it")]
    #[doc(hidden)]
    fn plugin_type(&self) -> TypeId
    where
        Self: 'static,
    {
        TypeId::of::<Self>()
    }
}

/// Ranks the nodes that can take a pod. Pure.
#[deprecated(note = "implement `Plugin`")]
pub trait Score: Send + Sync + fmt::Debug {
    /// Name of the plugin.
    fn name(&self) -> &'static str;
    /// A score from 0 (worst) to 100 (best); `feasible` are all nodes that passed the filters.
    fn score(&self, pod: &PodInfo, node: &NodeInfo, feasible: &[&NodeInfo]) -> i64;
    /// Lets a built-in plugin run on the scheduler's indexes. With `false`, it is called for every pod.
    #[doc(hidden)]
    fn enable_in(&self, _profile: &mut SchedulerProfile, _weight: i64) -> bool {
        false
    }
    #[deprecated(note = "the scheduler does not call it")]
    #[doc(hidden)]
    fn plugin_type(&self) -> TypeId
    where
        Self: 'static,
    {
        TypeId::of::<Self>()
    }
}

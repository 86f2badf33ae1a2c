//! Plugins with a single extension point. [`Plugin`](crate::Plugin) can do all that they can.

use crate::{ClusterState, NodeInfo, PodInfo, SchedulerProfile, filters, scores};
use std::any::{TypeId, type_name};
use std::cell::Cell;
use std::fmt;
use std::sync::Arc;

/// Why a node cannot take a pod, as `kubectl describe pod` shows it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Refusal(pub String);

/// Decides whether a node can take a pod. Pure.
///
/// ```
/// use quorate_scheduler::{Filter, NodeInfo, PodInfo, Refusal};
///
/// /// Keeps nodes with the label `spare` empty.
/// #[derive(Debug)]
/// struct NoSpares;
///
/// impl Filter for NoSpares {
///     fn name(&self) -> &'static str {
///         "NoSpares"
///     }
///
///     fn filter(&self, _: &PodInfo, node: &NodeInfo) -> Result<(), Refusal> {
///         let is_spare = node.labels.contains_key("spare");
///         if is_spare { Err(Refusal("node(s) were spares".to_owned())) } else { Ok(()) }
///     }
/// }
/// ```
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
///
/// ```
/// use quorate_scheduler::{ClusterState, NodeFilter, NodeInfo, PodInfo, PreFilter, Refusal};
///
/// /// Accepts only the nodes with the fewest pods.
/// #[derive(Debug)]
/// struct Emptiest;
///
/// impl PreFilter for Emptiest {
///     fn name(&self) -> &'static str {
///         "Emptiest"
///     }
///
///     fn pre_filter<'a>(&self, _: &'a PodInfo, state: &'a ClusterState) -> Option<NodeFilter<'a>> {
///         let fewest = state.nodes.iter().map(|node| node.pods.len()).min()?;
///         Some(Box::new(move |node: &NodeInfo| match node.pods.len() == fewest {
///             true => Ok(()),
///             false => Err(Refusal("node(s) had more pods than others".to_owned())),
///         }))
///     }
/// }
/// ```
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
    #[expect(deprecated, reason = "implementations of the former method stay usable")]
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
///
/// ```
/// use quorate_scheduler::{NodeInfo, PodInfo, Score};
///
/// /// Prefers nodes with the label `spot`.
/// #[derive(Debug)]
/// struct Cheap;
///
/// impl Score for Cheap {
///     fn name(&self) -> &'static str {
///         "Cheap"
///     }
///
///     fn score(&self, _: &PodInfo, node: &NodeInfo, _: &[&NodeInfo]) -> i64 {
///         if node.labels.contains_key("spot") { 100 } else { 0 }
///     }
/// }
/// ```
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

/// The filters and scores of one scheduler; by default the built-in ones. A
/// [`SchedulerProfile`] has all further settings and can be made from
/// this.
#[derive(Clone, Debug)]
pub struct Profile {
    /// A node has to pass all of them.
    pub filters: Vec<Arc<dyn Filter>>,
    /// A node has to pass all of them; they run after the others.
    pub pre_filters: Vec<Arc<dyn PreFilter>>,
    /// The node with the highest weighted sum of scores is chosen.
    pub scores: Vec<(Arc<dyn Score>, i64)>,
}

impl Default for Profile {
    fn default() -> Self {
        Self {
            filters: vec![
                Arc::new(filters::Ready),
                Arc::new(filters::Taints),
                Arc::new(filters::NodeSelector),
                Arc::new(filters::NodeAffinity),
                Arc::new(filters::RuntimeClass),
                Arc::new(filters::Fit),
            ],
            pre_filters: vec![
                Arc::new(filters::Volumes),
                Arc::new(filters::TopologySpread),
                Arc::new(filters::PodAffinity),
            ],
            scores: vec![
                (Arc::new(scores::Spread), 2),
                (Arc::new(scores::PreferredNodes), 2),
                (Arc::new(scores::LeastAllocated), 1),
            ],
        }
    }
}

impl Profile {
    /// Adds a filter after the built-in ones.
    #[must_use]
    pub fn with_filter(mut self, filter: impl Filter + 'static) -> Self {
        self.filters.push(Arc::new(filter));
        self
    }

    /// Adds a filter that needs the state of the whole cluster.
    #[must_use]
    pub fn with_pre_filter(mut self, filter: impl PreFilter + 'static) -> Self {
        self.pre_filters.push(Arc::new(filter));
        self
    }

    /// Adds a score with its weight.
    #[must_use]
    pub fn with_score(mut self, score: impl Score + 'static, weight: i64) -> Self {
        self.scores.push((Arc::new(score), weight));
        self
    }
}

//! Plugins behind a trait object, called for many nodes at a time.

use super::{NodeView, Permit, Plugin, PodView};
use crate::cluster::ClusterState;
use crate::{Gang, Nomination, Refusal, progress};
use quorate_metrics::guard::Call;
use quorate_resources::Change;
use std::any::Any;
use std::fmt;

/// The state that a plugin keeps for one pod.
pub(crate) type CycleState = Box<dyn Any + Send>;

/// Refusals with the positions of the nodes.
pub(crate) type Refused = Vec<(usize, Refusal)>;

/// What a plugin's filter has found.
#[derive(Debug, Default)]
pub(crate) struct Filtered {
    pub(crate) refused: Refused,
    /// Whether the plugin has panicked, which refuses all remaining nodes.
    pub(crate) has_panicked: bool,
}

/// The plugin of this name has panicked.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Panicked(pub(crate) &'static str);

impl From<Panicked> for Refusal {
    fn from(Panicked(plugin): Panicked) -> Self {
        Self(format!("plugin {plugin} panicked"))
    }
}

/// A type-erased [`Plugin`]. One call handles all nodes, so that extension points that a plugin
/// does not implement cost nothing.
pub(crate) trait AnyPlugin: Send + Sync + fmt::Debug {
    fn name(&self) -> &'static str;

    fn begin(&self) -> CycleState;

    fn sign(&self, pod: PodView<'_>) -> Option<String>;

    fn gang(&self, pod: PodView<'_>) -> Result<Option<Gang>, Refusal>;

    fn pre_enqueue(&self, pod: PodView<'_>) -> Result<(), Refusal>;

    fn queue_sort(&self, pod: PodView<'_>) -> Option<i64>;

    /// Removes the nodes that cannot take the pod from the list, and returns their refusals.
    fn filter(
        &self,
        state: &mut CycleState,
        pod: PodView<'_>,
        cluster: &ClusterState,
        nodes: &mut Vec<usize>,
    ) -> Filtered;

    fn post_filter(
        &self,
        state: &mut CycleState,
        pod: PodView<'_>,
        cluster: &ClusterState,
    ) -> Option<Nomination>;

    /// The points of each node, from 0 to 100.
    fn score(
        &self,
        state: &mut CycleState,
        pod: PodView<'_>,
        cluster: &ClusterState,
        nodes: &[usize],
    ) -> Vec<i64>;

    fn reserve(&self, state: &mut CycleState, pod: PodView<'_>, node: &str) -> Result<(), Refusal>;

    fn unreserve(&self, state: &mut CycleState, pod: PodView<'_>, node: &str);

    fn permit(
        &self,
        state: &mut CycleState,
        pod: PodView<'_>,
        node: &str,
    ) -> Result<Permit, Panicked>;

    fn pre_bind(
        &self,
        state: &mut CycleState,
        pod: PodView<'_>,
        node: &str,
    ) -> Result<Result<Vec<Change>, Refusal>, Panicked>;

    fn bind(
        &self,
        state: &mut CycleState,
        pod: PodView<'_>,
        node: &str,
    ) -> Result<Option<Vec<Change>>, Panicked>;

    fn post_bind(&self, state: &mut CycleState, pod: PodView<'_>, node: &str);
}

/// Calls a plugin and catches a panic, which then counts as a refusal of the pod, so that the
/// scheduler keeps running.
fn guarded<T>(
    plugin: &'static str,
    method: &'static str,
    pod: PodView<'_>,
    work: impl FnOnce() -> T,
) -> Result<T, Panicked> {
    let call = Call::new("scheduler plugin", plugin, method);
    let answer = progress::during(call, pod.object, || call.on(&pod.key.name).run(work).ok());
    answer.flatten().ok_or(Panicked(plugin))
}

/// Lets a plugin remove nodes from the list. If it returns an error or panics, all remaining nodes
/// are refused.
fn filtered(
    plugin: &'static str,
    pod: PodView<'_>,
    nodes: &mut Vec<usize>,
    filter: impl FnOnce(&mut Vec<usize>, &mut Refused) -> Result<(), Refusal>,
) -> Filtered {
    let mut refused = Refused::new();
    let outcome = guarded(plugin, "filter", pod, || filter(nodes, &mut refused));
    let has_panicked = outcome.is_err();
    if let Err(why) = outcome.map_err(Refusal::from).flatten() {
        refused.extend(nodes.drain(..).map(|at| (at, why.clone())));
    }
    Filtered { refused, has_panicked }
}

/// Keeps the nodes that pass a test.
fn keep(
    nodes: &mut Vec<usize>,
    refused: &mut Refused,
    mut test: impl FnMut(usize) -> Result<(), Refusal>,
) {
    nodes.retain(|&at| test(at).map_err(|why| refused.push((at, why))).is_ok());
}

fn typed<P: Plugin>(state: &mut CycleState) -> &mut P::State {
    state.downcast_mut().expect("each plugin gets the state that its `begin` has made")
}

impl<P: Plugin> AnyPlugin for P {
    fn name(&self) -> &'static str {
        Plugin::name(self)
    }

    fn begin(&self) -> CycleState {
        Box::new(P::State::default())
    }

    fn sign(&self, pod: PodView<'_>) -> Option<String> {
        guarded(Plugin::name(self), "sign", pod, || Plugin::sign(self, pod)).ok().flatten()
    }

    fn gang(&self, pod: PodView<'_>) -> Result<Option<Gang>, Refusal> {
        guarded(Plugin::name(self), "gang", pod, || Plugin::gang(self, pod)).map_err(Refusal::from)
    }

    fn pre_enqueue(&self, pod: PodView<'_>) -> Result<(), Refusal> {
        guarded(Plugin::name(self), "pre_enqueue", pod, || Plugin::pre_enqueue(self, pod))?
    }

    fn queue_sort(&self, pod: PodView<'_>) -> Option<i64> {
        guarded(Plugin::name(self), "queue_sort", pod, || Plugin::queue_sort(self, pod))
            .ok()
            .flatten()
    }

    fn filter(
        &self,
        state: &mut CycleState,
        pod: PodView<'_>,
        cluster: &ClusterState,
        nodes: &mut Vec<usize>,
    ) -> Filtered {
        let state = typed::<P>(state);
        filtered(Plugin::name(self), pod, nodes, |nodes, refused| {
            Plugin::pre_filter(self, state, pod, cluster)?;
            let state = &*state;
            keep(nodes, refused, |at| Plugin::filter(self, state, pod, NodeView::at(cluster, at)));
            Ok(())
        })
    }

    fn post_filter(
        &self,
        state: &mut CycleState,
        pod: PodView<'_>,
        cluster: &ClusterState,
    ) -> Option<Nomination> {
        let state = typed::<P>(state);
        let found = || {
            // This is a fresh state, not that of the failed attempt, so `pre_filter` has to fill it
            // again.
            drop(Plugin::pre_filter(self, state, pod, cluster));
            Plugin::post_filter(self, state, pod, cluster)
        };
        guarded(Plugin::name(self), "post_filter", pod, found).ok().flatten()
    }

    fn score(
        &self,
        state: &mut CycleState,
        pod: PodView<'_>,
        cluster: &ClusterState,
        nodes: &[usize],
    ) -> Vec<i64> {
        let state = typed::<P>(state);
        let views: Vec<_> = nodes.iter().map(|&at| NodeView::at(cluster, at)).collect();
        let scores = guarded(Plugin::name(self), "score", pod, || {
            Plugin::pre_score(self, state, pod, &views);
            let score = |node: &NodeView<'_>| Plugin::score(self, state, pod, *node);
            let mut scores: Vec<i64> = views.iter().map(score).collect();
            Plugin::normalize(self, state, pod, &mut scores);
            scores
        });
        scores.unwrap_or_else(|_| vec![0; nodes.len()])
    }

    fn reserve(&self, state: &mut CycleState, pod: PodView<'_>, node: &str) -> Result<(), Refusal> {
        let state = typed::<P>(state);
        guarded(Plugin::name(self), "reserve", pod, || Plugin::reserve(self, state, pod, node))?
    }

    fn unreserve(&self, state: &mut CycleState, pod: PodView<'_>, node: &str) {
        let state = typed::<P>(state);
        // A panic is logged; there is nothing left to refuse.
        let _ = guarded(Plugin::name(self), "unreserve", pod, || {
            Plugin::unreserve(self, state, pod, node);
        });
    }

    fn permit(
        &self,
        state: &mut CycleState,
        pod: PodView<'_>,
        node: &str,
    ) -> Result<Permit, Panicked> {
        let state = typed::<P>(state);
        guarded(Plugin::name(self), "permit", pod, || Plugin::permit(self, state, pod, node))
    }

    fn pre_bind(
        &self,
        state: &mut CycleState,
        pod: PodView<'_>,
        node: &str,
    ) -> Result<Result<Vec<Change>, Refusal>, Panicked> {
        let state = typed::<P>(state);
        guarded(Plugin::name(self), "pre_bind", pod, || Plugin::pre_bind(self, state, pod, node))
    }

    fn bind(
        &self,
        state: &mut CycleState,
        pod: PodView<'_>,
        node: &str,
    ) -> Result<Option<Vec<Change>>, Panicked> {
        let state = typed::<P>(state);
        guarded(Plugin::name(self), "bind", pod, || Plugin::bind(self, state, pod, node))
    }

    fn post_bind(&self, state: &mut CycleState, pod: PodView<'_>, node: &str) {
        let state = typed::<P>(state);
        // A panic is logged; the pod is already bound.
        let _ = guarded(Plugin::name(self), "post_bind", pod, || {
            Plugin::post_bind(self, state, pod, node);
        });
    }
}

//! A wrapped built-in plugin decides as the plugin itself does.

use super::random_tests::{nodes, pods, seeded};
use super::*;
use crate::filters::{PodAffinity, TopologySpread};
use crate::{
    BuiltIn, BuiltInState, Decision, NodeInfo, NodeView, Plugin, PodView, PreFilter, Refusal,
    ScoringStrategy,
};
use proptest::prelude::*;
use proptest::sample::subsequence;

/// Passes on scores, and refusals if it `filters`.
#[derive(Debug)]
struct Wrapper {
    inner: BuiltIn,
    filters: bool,
}

impl Plugin for Wrapper {
    type State = BuiltInState;

    fn name(&self) -> &'static str {
        "Wrapper"
    }

    fn filter(
        &self,
        state: &BuiltInState,
        pod: PodView<'_>,
        node: NodeView<'_>,
    ) -> Result<(), Refusal> {
        if self.filters { self.inner.filter(state, pod, node) } else { Ok(()) }
    }

    fn score(&self, state: &BuiltInState, pod: PodView<'_>, node: NodeView<'_>) -> i64 {
        self.inner.score(state, pod, node)
    }
}

fn wrapped(profile: &SchedulerProfile, names: &[&str], filters: bool) -> SchedulerProfile {
    names.iter().fold(profile.clone(), |it, name| it.wrap(name, |inner| Wrapper { inner, filters }))
}

/// A profile with random settings, and the same with some of its plugins wrapped.
fn profiles() -> impl Strategy<Value = [SchedulerProfile; 2]> {
    let all = BuiltIn::NAMES;
    let weights = proptest::collection::vec(0i64..8, all.len());
    (weights, any::<bool>(), subsequence(all, 1..=all.len())).prop_map(
        move |(weights, packs, names)| {
            let mut plain = SchedulerProfile::default();
            if packs {
                plain = plain.scoring_strategy(ScoringStrategy::MostAllocated);
            }
            for (name, weight) in all.iter().zip(weights) {
                plain = plain.weight(name, weight);
            }
            [wrapped(&plain, &names, true), plain]
        },
    )
}

/// For each pod its node, or its nominated node and the victims there.
fn placements(
    profile: &SchedulerProfile,
    state: &mut ClusterState,
    pods: Vec<PodInfo>,
) -> Vec<Vec<String>> {
    let names = |decision| match decision {
        Decision::Bind { node, .. } => vec![node],
        Decision::Unschedulable { room: None, .. } => Vec::new(),
        Decision::Unschedulable { room: Some(room), .. } => {
            room.victims.iter().map(|pod| pod.key.name.clone()).chain([room.node]).collect()
        }
    };
    profile.plan(state, pods).into_iter().map(names).collect()
}

#[test]
#[should_panic(expected = "cannot wrap \"Fit\": the built-in plugins are NodeReady, ")]
fn an_unknown_plugin_cannot_be_wrapped() {
    drop(wrapped(&SchedulerProfile::default(), &["Fit"], true));
}

proptest! {
    #![proptest_config(seeded())]

    #[test]
    fn wrapping_changes_no_placement(nodes in nodes(), pods in pods(), profiles in profiles()) {
        let state = ClusterState { nodes, ..ClusterState::default() };
        let [wrapped, plain] = profiles.map(|it| placements(&it, &mut state.clone(), pods.clone()));
        prop_assert_eq!(wrapped, plain);
    }

    #[test]
    fn wrapping_changes_no_preemption(nodes in nodes(), pods in pods(), profiles in profiles()) {
        let mut state = ClusterState { nodes, ..ClusterState::default() };
        for (number, pod) in (0..).zip(pods) {
            let pod = vec![PodInfo { priority: number % 3, ..pod }];
            let wrapped = placements(&profiles[0], &mut state.clone(), pod.clone());
            prop_assert_eq!(wrapped, placements(&profiles[1], &mut state, pod));
        }
    }

    #[test]
    fn a_wrapper_overrules_its_plugin(nodes in nodes(), pods in pods()) {
        let profile = wrapped(&SchedulerProfile::default(), BuiltIn::NAMES, false);
        let mut state = ClusterState { nodes, ..ClusterState::default() };
        for node in placements(&profile, &mut state, pods) {
            prop_assert_eq!(node.is_empty(), state.nodes.is_empty());
        }
    }

    #[test]
    fn pre_filters_work_outside_the_scheduler(nodes in nodes(), mut pods in pods()) {
        let mut state = ClusterState { nodes, ..ClusterState::default() };
        let pending = pods.split_off(pods.len().saturating_sub(4));
        SchedulerProfile::default().plan(&mut state, pods);
        let unknown = state.nodes.first().map(|it| NodeInfo { name: "new".into(), ..it.clone() });
        for pod in &pending {
            let filters = [PodAffinity.pre_filter(pod, &state), TopologySpread.pre_filter(pod, &state)];
            for node in state.nodes.iter().chain(&unknown) {
                let found = filters.each_ref().map(|it| it.as_ref().is_none_or(|it| it(node).is_ok()));
                let expected = [oracle::meets_affinity(&state, pod, node), oracle::meets_spread(&state, pod, node)];
                prop_assert_eq!(found, expected);
            }
        }
    }
}

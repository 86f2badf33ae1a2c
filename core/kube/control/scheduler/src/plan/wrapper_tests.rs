//! A wrapped built-in plugin decides as the plugin itself does.

use super::random_tests::{nodes, pods, seeded};
use super::support::{cluster_of, plan};
use super::*;
use crate::model::entry::PodEntry;
use crate::{BuiltIn, BuiltInState, NodeInfo, NodeView, Plugin, PodView, Refusal, ScoringStrategy};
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
    nodes: &mut Vec<NodeInfo>,
    pods: Vec<PodInfo>,
) -> Vec<Vec<String>> {
    let names = |placed| match placed {
        Placed::Bound(node) => vec![node],
        Placed::Pending(_, None) | Placed::Reserved => Vec::new(),
        Placed::Pending(_, Some(room)) => {
            room.victims.iter().map(|pod| pod.key.name.clone()).chain([room.node]).collect()
        }
    };
    plan(profile, nodes, pods).into_iter().map(names).collect()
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
        let [wrapped, plain] = profiles.map(|it| placements(&it, &mut nodes.clone(), pods.clone()));
        prop_assert_eq!(wrapped, plain);
    }

    #[test]
    fn wrapping_changes_no_preemption(mut nodes in nodes(), pods in pods(), profiles in profiles()) {
        for (number, pod) in (0..).zip(pods) {
            let pod = vec![PodInfo { priority: number % 3, ..pod }];
            let wrapped = placements(&profiles[0], &mut nodes.clone(), pod.clone());
            prop_assert_eq!(wrapped, placements(&profiles[1], &mut nodes, pod));
        }
    }

    #[test]
    fn a_wrapper_overrules_its_plugin(mut nodes in nodes(), pods in pods()) {
        let profile = wrapped(&SchedulerProfile::default(), BuiltIn::NAMES, false);
        for node in placements(&profile, &mut nodes, pods) {
            prop_assert_eq!(node.is_empty(), nodes.is_empty());
        }
    }

    #[test]
    fn a_built_in_filter_agrees_with_the_definition(mut nodes in nodes(), mut pods in pods()) {
        let profile = SchedulerProfile::default();
        let pending = pods.split_off(pods.len().saturating_sub(4));
        plan(&profile, &mut nodes, pods);
        let cluster = cluster_of(&nodes);
        let plugins = ["InterPodAffinity", "PodTopologySpread"].map(|name| BuiltIn::of(&profile, name));
        for pod in &pending {
            let entry = PodEntry::new(pod.clone());
            for (view, node) in cluster.node_views().zip(&nodes) {
                let passes = |plugin: &BuiltIn| plugin.filter(&BuiltInState::default(), PodView::new(&entry), view).is_ok();
                let expected = [oracle::meets_affinity(&nodes, pod, node), oracle::meets_spread(&nodes, pod, node)];
                prop_assert_eq!(plugins.each_ref().map(passes), expected);
            }
        }
    }
}

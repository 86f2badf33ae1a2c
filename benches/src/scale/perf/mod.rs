//! The scenarios of kube-scheduler's `scheduler_perf`, with the same names and sizes.
//!
//! As in the original, nodes are objects without agents, and only the scheduler runs beside the
//! store. The measured time is from the creation of the measured pods until the last one is bound.

mod churn;
mod nodes;
mod scenarios;
mod templates;
mod volumes;

pub(crate) use scenarios::{SCENARIOS, Scenario};

use super::Bench;
use super::options::Size;
use super::world::{Elapsed, PodTarget, World, is_bound};
use crate::Outcome;
use quorate::json;
use quorate::resources::Object;

/// The namespace of the measured pods.
const MEASURED: &str = "measured";
/// The namespace of the objects that change meanwhile.
const CHURN: &str = "churn";
/// The priority class of pods that preempt others.
const PRIORITY: &str = "high";

pub(crate) async fn measure(bench: &Bench, scenario: &Scenario) -> Outcome<()> {
    let size = bench.options.size(scenario.nodes, scenario.pods);
    let world = World::only_scheduler(bench).await?;
    prepare(&world, scenario, &size).await?;
    let passed = tokio::select! {
        passed = bind(&world, scenario, size.pods) => passed?,
        error = churn::run(&world, scenario.churn) => return Err(error),
    };
    passed.print(&format!("{}, {} pods on {} nodes", scenario.name, passed.pods, size.nodes));
    Ok(())
}

/// Creates the nodes and the initial pods.
async fn prepare(world: &World<'_>, scenario: &Scenario, size: &Size) -> Outcome<()> {
    let share = |usual: u32| share(usual, size.nodes, scenario.nodes);
    let spaces = share(scenario.namespaces).clamp(1, scenario.namespaces);
    let names = (0..spaces).map(before).chain([MEASURED, CHURN].map(str::to_owned));
    let namespaces = names.map(|name| {
        let metadata = json!({ "name": name, "labels": { "team": "devops" } });
        json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": metadata })
    });
    let class = json!({ "apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass",
        "metadata": { "name": PRIORITY }, "value": 10 });
    let first = namespaces.chain([class]).map(Object::from_value).collect::<Result<Vec<_>, _>>()?;
    world.write(first).await?;
    world.bench.say("making nodes");
    nodes::create(world, size.nodes, scenario.zones).await?;
    for (at, (pods, template)) in scenario.before.iter().enumerate() {
        let (pods, like) = (share(*pods), template.pod()?);
        let until = PodTarget { pods, reached: &is_bound, time_limit: None };
        let pod =
            |number: u32| named(&like, &before(number % spaces), format!("before-{at}-{number}"));
        world.measure(until, world.create(0..pods, pod)).await?;
    }
    Ok(())
}

/// Creates the measured pods.
async fn bind(world: &World<'_>, scenario: &Scenario, pods: u32) -> Outcome<Elapsed> {
    let like = scenario.template.pod()?;
    let is_ours =
        |pod: &Object| pod.metadata.namespace.as_deref() == Some(MEASURED) && is_bound(pod);
    let time_limit = Some(world.bench.options.stretched(20));
    let until = PodTarget { pods, reached: &is_ours, time_limit };
    let pod = |number: u32| named(&like, MEASURED, format!("pod-{number}"));
    if scenario.has_volumes {
        world.measure(until, volumes::create(world, 0..pods, pod)).await
    } else {
        world.measure(until, world.create(0..pods, pod)).await
    }
}

/// A namespace of initial pods.
fn before(number: u32) -> String {
    format!("{}{number}", templates::INITIAL_NAMESPACE_PREFIX)
}

fn named(like: &Object, namespace: &str, name: String) -> Object {
    let mut pod = like.clone();
    (pod.metadata.namespace, pod.metadata.name) = (Some(namespace.to_owned()), name);
    pod
}

/// Scales a number with the number of nodes.
fn share(usual: u32, nodes: u32, usual_nodes: u32) -> u32 {
    let share = u64::from(usual) * u64::from(nodes) / u64::from(usual_nodes.max(1));
    u32::try_from(share).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::super::Options;
    use super::*;
    use clap::Parser;
    use quorate::seams::{Seams, timeout};
    use std::time::Duration;

    #[test]
    fn a_smaller_scenario_has_less_of_everything() {
        assert_eq!(share(20_000, 5000, 5000), 20_000);
        assert_eq!(share(20_000, 50, 5000), 200);
        assert_eq!(share(4_000_000_000, 4_000_000_000, 1), u32::MAX);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn every_scenario_can_be_measured_on_a_few_nodes() {
        let bench = Bench::new(Options::parse_from(["scale", "--divide", "1000"]));
        let clock = Seams::system().clock;
        for scenario in SCENARIOS {
            let measured = timeout(&*clock, Duration::from_secs(60), measure(&bench, scenario));
            assert!(matches!(measured.await, Some(Ok(()))), "{}", scenario.name);
        }
    }
}

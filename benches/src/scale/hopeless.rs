//! Very many unschedulable pods, and others beside them.

use super::Bench;
use super::world::{PodTarget, World, is_bound, pod};
use crate::Outcome;
use crate::figure::print;
use quorate::json;
use quorate::resources::Object;

/// Number of applications that the pods belong to. Pods of one application are identical for the
/// scheduler.
const APPS: u32 = 1000;
/// There is one schedulable pod per this many unschedulable ones.
const PER_OTHER: u32 = 100;

/// How soon other pods are bound, and the load that remains once all unschedulable pods have their
/// status.
pub(crate) async fn measure(bench: &Bench) -> Outcome<()> {
    let size = bench.options.size(1000, 100_000);
    let world = World::start(bench, size.nodes).await?;
    let exists = |_: &Object| true;
    let time_limit = Some(bench.options.stretched(30));
    let until = PodTarget { pods: size.pods, reached: &exists, time_limit };
    let waiting = world.measure(until, world.create(0..size.pods, hopeless)).await?.pods;

    // At this point, the scheduler has not yet updated the status of all pods.
    let others = (size.pods / PER_OTHER).max(1);
    let until = PodTarget { pods: others, reached: &is_bound, time_limit: None };
    let writes = world.create(0..others, |number| pod("other", number));
    let seconds = world.measure(until, writes).await?.seconds;
    let hopeless = format!("{waiting} pods that fit nowhere");
    print(
        format!("{others} pods on {} nodes beside {hopeless}, bound", size.nodes),
        "s",
        [seconds],
    );
    world.measure_idle(&hopeless, bench.options.idle_time() / 3).await
}

/// A pod that requests more than any node has.
fn hopeless(number: u32) -> Object {
    let mut pod = pod("hopeless", number);
    pod.metadata.labels.insert("app".to_owned(), format!("hopeless-{}", number % APPS));
    pod.body["spec"]["containers"][0]["resources"]["requests"]["cpu"] = json!("1000");
    pod
}

//! Many pods that are created at once: how long until the scheduler has bound them.

use super::Bench;
use super::world::{PodTarget, World, is_bound, pod};
use crate::Outcome;

pub(crate) async fn measure(bench: &Bench, nodes: u32, pods: u32) -> Outcome<()> {
    let size = bench.options.size(nodes, pods);
    let world = World::start(bench, size.nodes).await?;
    let until = PodTarget { pods: size.pods, reached: &is_bound, time_limit: None };
    let writes = world.create(0..size.pods, |number| pod("burst", number));
    let passed = world.measure(until, writes).await?;
    passed.print(&format!("{} pods on {} nodes, bound", size.pods, size.nodes));
    Ok(())
}

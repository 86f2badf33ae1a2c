//! Many pods that are created at once: how long until the scheduler has bound them.

use super::Bench;
use super::table::{Row, Unit, number};
use super::world::{PodTarget, World, is_bound, pod};
use crate::Outcome;

/// The numbers of nodes and pods, and the target times in seconds.
pub(crate) struct Burst {
    nodes: u32,
    pods: u32,
    bounds: (f64, f64),
}

pub(crate) const SMALL: Burst = Burst { nodes: 100, pods: 1000, bounds: (0.5, 0.1) };
pub(crate) const MEDIUM: Burst = Burst { nodes: 1000, pods: 5000, bounds: (3.0, 0.8) };

pub(crate) async fn measure(bench: &Bench, burst: &Burst) -> Outcome<()> {
    let size = bench.options.size(burst.nodes, burst.pods);
    let world = World::start(bench, size.nodes).await?;
    let until = PodTarget { pods: size.pods, reached: &is_bound, time_limit: None };
    let writes = world.create(0..size.pods, |number| pod("burst", number));
    let passed = world.measure(until, writes).await?;
    let (pods, nodes) = (number(size.pods.into()), number(size.nodes.into()));
    bench.row(&Row {
        bounds: size.is_usual.then_some(burst.bounds),
        cpu: passed.cpu_per_pod(),
        ..Row::new(format!("{pods} pods on {nodes} nodes, bound"), Unit::Seconds, passed.seconds)
    });
    Ok(())
}

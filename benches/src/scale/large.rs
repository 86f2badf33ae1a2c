//! A large cluster: a continuous stream of pods, one more pod, an idle cluster, and a restart.

use super::Bench;
use super::options::Size;
use super::world::{PodTarget, World, is_bound, pod};
use crate::Outcome;
use crate::figure::print;
use quorate::resources::Object;

/// Number of pods that are created one by one to measure the latency, and how many of them fit on a
/// node.
const SINGLE: u32 = 200;
const PER_NODE: u32 = 50;
/// The prefix of their names.
const EXTRA_POD_PREFIX: &str = "more";

/// The cluster with its number of pods, once it is filled.
#[derive(Default)]
pub(crate) struct Large<'b>(Option<(World<'b>, u32)>);

impl<'b> Large<'b> {
    /// Pods bound per second, and the latency of one more pod, here and in a cluster of a tenth of
    /// the size.
    pub(crate) async fn sustained(&mut self, bench: &'b Bench) -> Outcome<()> {
        let size = bench.options.size(5000, 50_000);
        let (nodes, pods) = ((size.nodes / 10).max(1), size.pods / 10);
        let small = World::start(bench, nodes).await?;
        small.fill(0..pods, None).await?;
        one_more(&small, nodes, pods).await?;
        small.cluster.shutdown().await?;

        let world = World::start(bench, size.nodes).await?;
        let time_limit = Some(bench.options.stretched(75));
        let until = PodTarget { pods: size.pods, reached: &is_bound, time_limit };
        let writes = world.create(0..size.pods, |number| pod("sustained", number));
        let passed = world.measure(until, writes).await?;
        passed.print(&format!("{} pods on {} nodes, bound", passed.pods, size.nodes));
        one_more(&world, size.nodes, passed.pods).await?;
        self.0 = Some((world, passed.pods));
        Ok(())
    }

    /// The cluster with all its pods, or with as many as could be created in this many seconds.
    async fn filled(&mut self, bench: &'b Bench, seconds: u32) -> Outcome<(World<'b>, Size)> {
        let mut size = bench.options.size(5000, 150_000);
        let (world, mut pods) = match self.0.take() {
            Some(filled) => filled,
            None => (World::start(bench, size.nodes).await?, 0),
        };
        if pods < size.pods {
            let time_limit = Some(bench.options.stretched(seconds));
            pods += world.fill(pods..size.pods, time_limit).await?;
        }
        size.pods = pods;
        Ok((world, size))
    }

    /// CPU use in percent of a core and resident memory of this process.
    pub(crate) async fn idle(&mut self, bench: &'b Bench) -> Outcome<()> {
        let (world, size) = self.filled(bench, 80).await?;
        world.measure_idle(&name(&size), bench.options.idle_time()).await?;
        self.0 = Some((world, size.pods));
        Ok(())
    }

    /// Seconds until the controllers run again.
    pub(crate) async fn restart(&mut self, bench: &'b Bench) -> Outcome<()> {
        let (world, size) = self.filled(bench, 20).await?;
        bench.say("starting it again");
        let (world, seconds) = world.restart().await?;
        print(format!("{}, restarted until controllers run", name(&size)), "s", [seconds]);
        self.0 = Some((world, size.pods));
        Ok(())
    }
}

fn name(size: &Size) -> String {
    format!("{} nodes and {} pods", size.nodes, size.pods)
}

/// The time from the creation of a single pod until it is bound.
async fn one_more(world: &World<'_>, nodes: u32, pods: u32) -> Outcome<()> {
    world.rest().await?;
    // Ignore other pods, which may still be waiting if there was no time to bind all of them.
    let is_ours = |pod: &Object| pod.metadata.name.starts_with(EXTRA_POD_PREFIX) && is_bound(pod);
    let mut values = Vec::new();
    for single in 0..SINGLE.min(nodes.saturating_mul(PER_NODE)) {
        let until = PodTarget { pods: 1, reached: &is_ours, time_limit: None };
        let created = world.create(single..single + 1, |number| pod(EXTRA_POD_PREFIX, number));
        values.push(world.measure(until, created).await?.seconds * 1000.0);
    }
    print(format!("one more pod beside {pods} on {nodes} nodes, bound"), "ms", values);
    Ok(())
}

//! What the node reports for `kubectl top`.

use crate::world::{NODE, World};
use quorate_kinds::NodeUsage;
use quorate_reconcile::Snapshot;
use quorate_types::ObjectKey;
use std::time::Duration;

/// The machine's memory in MiB.
fn reported(snapshot: &Snapshot) -> Option<u64> {
    let usage = snapshot.get::<NodeUsage>(&ObjectKey::cluster(NODE))?;
    Some(usage.value.machine()?.memory_bytes >> 20)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_reports_what_programs_outside_pods_use_but_not_every_small_change() {
    let (world, _agent) = World::with_options(|it| it.measure_every = Duration::from_secs(1)).await;
    for used in [500, 800] {
        world.used(used);
        let shown = world.until("it is reported", |all| reported(all).filter(|it| *it == used));
        world.passing(shown).await;
    }
    world.used(810);
    world.pass(Duration::from_secs(20)).await;
    assert_eq!(reported(&world.cache.snapshot()), Some(800));
}

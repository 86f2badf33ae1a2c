//! Removes unused images before their disk comes under pressure, at a kubelet's thresholds.

use crate::context::NodeContext;
use quorate_executor::{Error, SharedExecutor};
use quorate_seams::spawn_blocking;
use rustix::fs::statvfs;
use std::time::Duration;

const INTERVAL: Duration = Duration::from_secs(60);
/// The usage of a disk at which images are removed.
const HIGH_THRESHOLD_PERCENT: u64 = 85;
/// The usage down to which they are removed.
const LOW_THRESHOLD_PERCENT: u64 = 80;

/// Runs until the future is dropped.
pub(super) async fn collect_images(node: &NodeContext) {
    loop {
        node.seams.clock.tick(INTERVAL).await;
        for executor in &node.options.executors {
            if let Err(error) = collect(node, executor).await {
                tracing::warn!(executor = executor.kind(), %error, "cannot remove unused images");
            }
        }
    }
}

async fn collect(node: &NodeContext, executor: &SharedExecutor) -> Result<(), Error> {
    let dir = executor.image_filesystem().await?.unwrap_or_else(|| node.options.dir.clone());
    let Some(Ok(disk)) = spawn_blocking(move || statvfs(dir)).await else { return Ok(()) };
    match excess(disk.f_blocks, disk.f_bavail) {
        0 => Ok(()),
        blocks => executor.free_image_space(blocks.saturating_mul(disk.f_frsize)).await,
    }
}

/// How much of a disk has to be freed.
fn excess(all: u64, available: u64) -> u64 {
    let (used, part) = (all.saturating_sub(available), |percent| all.saturating_mul(percent) / 100);
    if used < part(HIGH_THRESHOLD_PERCENT) { 0 } else { used - part(LOW_THRESHOLD_PERCENT) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn from_the_high_threshold_on_a_disk_is_freed_down_to_the_low_one() {
        assert_eq!([1000, 151, 150, 0].map(|available| excess(1000, available)), [0, 0, 50, 200]);
        assert_eq!(excess(0, 0), 0);
    }
}

//! Detects shortages of memory, disk space and process IDs, and reports them as conditions of the
//! node.
//!
//! A condition stays for a while after the last sign of a shortage, so that the node is not filled
//! up again immediately. The module `eviction` reacts to shortages of memory and disk space.

use super::Node;
use super::object::Readiness;
use crate::options::MemoryPressure;
use quorate_seams::{Monotonic, spawn_blocking};
use rustix::fs::statvfs;
use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// How long a node remains under pressure after the last sign of it, as with a kubelet.
const CALM: Duration = Duration::from_secs(300);
/// Minimum percentage of the disk's space that has to be free, as with a kubelet. `LEAST_FILES` is
/// the same for its inodes.
const LEAST_BYTES: u64 = 10;
/// On a large disk, this many free bytes are enough.
const ENOUGH_BYTES: u64 = 1 << 30;
const LEAST_FILES: u64 = 5;
/// Minimum percentage of process IDs that have to be free.
const LEAST_PIDS: u64 = 5;

/// The resources that are short.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Pressure {
    pub(crate) memory: bool,
    pub(crate) disk: bool,
    pub(crate) pids: bool,
}

/// Until when each shortage counts: memory, disk, process IDs.
type Until = [Option<Monotonic>; 3];

impl Node {
    /// Monitors the node's resources until the future is dropped.
    pub(crate) async fn watch_pressure(self: Arc<Self>) {
        let memory = self.options.memory_pressure.clone();
        let MemoryPressure { every, kernel, .. } = memory.clone().unwrap_or_default();
        let (clock, mut until) = (self.seams.clock.clone(), Until::default());
        loop {
            let short_of_memory = match &memory {
                Some(limits) => self.relieve_memory(limits).await,
                None => false,
            };
            let (disk, kernel) = (self.options.dir.clone(), kernel.clone());
            let looked = spawn_blocking(move || (full_disk(&disk), lacks_pids(&kernel))).await;
            let (full, crowded) = looked.unwrap_or_default();
            if let Some(full) = &full {
                self.relieve_disk(full).await;
            }
            for (until, short) in until.iter_mut().zip([short_of_memory, full.is_some(), crowded]) {
                *until = if short { Some(clock.now() + CALM) } else { *until };
            }
            let [memory, disk, pids] =
                until.map(|until| until.is_some_and(|until| clock.now() < until));
            self.tell_pressure(Pressure { memory, disk, pids }).await;
            clock.sleep(every).await;
        }
    }

    async fn tell_pressure(&self, now: Pressure) {
        let changed =
            self.under_pressure.send_if_modified(|was| std::mem::replace(was, now) != now);
        if changed && let Err(error) = self.register(Readiness::Ready).await {
            tracing::info!(%error, "cannot update the node's conditions");
        }
    }
}

/// The size of a directory's disk, and how much of it can be used without causing pressure.
pub(super) fn disk_bytes(directory: &Path) -> (u64, u64) {
    let Ok(disk) = statvfs(directory) else { return (0, 0) };
    let all = disk.f_blocks.saturating_mul(disk.f_frsize);
    (all, all - least_free(all))
}

/// The number of bytes that have to be free on a disk of this size.
fn least_free(all: u64) -> u64 {
    (all / 100 * LEAST_BYTES).min(ENOUGH_BYTES)
}

/// A disk with too little free space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FullDisk {
    /// The free space in bytes.
    pub(super) free: u64,
    /// The required free space in bytes.
    pub(super) least_free: u64,
}

/// Returns the disk of a directory if it is nearly full.
fn full_disk(directory: &Path) -> Option<FullDisk> {
    let disk = statvfs(directory).ok()?;
    // Some file systems have no limit on inodes and report zero.
    let bytes = |blocks: u64| blocks.saturating_mul(disk.f_frsize);
    let (free, least_free) = (bytes(disk.f_bavail), least_free(bytes(disk.f_blocks)));
    let is_full = free < least_free || lacks(disk.f_favail, disk.f_files, LEAST_FILES);
    is_full.then_some(FullDisk { free, least_free })
}

/// Whether the machine has nearly reached its maximum number of processes and threads.
fn lacks_pids(kernel: &Path) -> bool {
    let number = |file: &str| {
        let text = fs::read_to_string(kernel.join("sys/kernel").join(file)).ok()?;
        text.trim().parse::<u64>().ok()
    };
    let load = fs::read_to_string(kernel.join("loadavg")).unwrap_or_default();
    let used =
        load.split(' ').nth(3).and_then(|field| field.split('/').nth(1)?.parse::<u64>().ok());
    let most = number("pid_max").into_iter().chain(number("threads-max")).min();
    let left = used.zip(most).map(|(used, most)| (most.saturating_sub(used), most));
    left.is_some_and(|(left, most)| lacks(left, most, LEAST_PIDS))
}

fn lacks(left: u64, all: u64, least_percent: u64) -> bool {
    u128::from(left) * 100 < u128::from(all) * u128::from(least_percent)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_decide_and_what_has_no_bound_is_never_short() {
        assert!(lacks(9, 100, 10) && !lacks(10, 100, 10) && !lacks(0, 0, 5));
        assert_eq!([0, 1000, 1 << 40].map(least_free), [0, 100, ENOUGH_BYTES]);
        let kernel = tempfile::tempdir().unwrap();
        assert!(!lacks_pids(kernel.path()), "nobody knows");
        fs::create_dir_all(kernel.path().join("sys/kernel")).unwrap();
        fs::write(kernel.path().join("sys/kernel/pid_max"), "32768\n").unwrap();
        for (processes, short) in [(500, false), (32_000, true)] {
            let load = format!("0.5 0.5 0.5 2/{processes} 4711\n");
            fs::write(kernel.path().join("loadavg"), load).unwrap();
            assert_eq!(lacks_pids(kernel.path()), short, "{processes}");
        }
        assert!(!lacks_pids(Path::new("/proc")) && full_disk(Path::new("/proc/none")).is_none());
    }
}

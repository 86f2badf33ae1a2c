//! Eviction signals: detects shortages of disk space, inodes and process IDs.

use crate::capacity::least_free;
use rustix::fs::statvfs;
use std::fs;
use std::path::Path;

/// Minimum percentage of the disk's inodes that have to be free, as with a kubelet.
const MIN_FREE_INODES_PERCENT: u64 = 5;
/// Minimum percentage of process IDs that have to be free.
const MIN_FREE_PIDS_PERCENT: u64 = 5;

/// A disk with too little free space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FullDisk {
    /// The free space in bytes.
    pub(super) free: u64,
    /// The required free space in bytes.
    pub(super) least_free: u64,
}

/// Returns the disk of a directory if it is nearly full.
pub(super) fn full_disk(directory: &Path) -> Option<FullDisk> {
    let disk = statvfs(directory).ok()?;
    // Some file systems have no limit on inodes and report zero.
    let bytes = |blocks: u64| blocks.saturating_mul(disk.f_frsize);
    let (free, least_free) = (bytes(disk.f_bavail), least_free(bytes(disk.f_blocks)));
    let is_full = free < least_free || lacks(disk.f_favail, disk.f_files, MIN_FREE_INODES_PERCENT);
    is_full.then_some(FullDisk { free, least_free })
}

/// Whether the machine has nearly reached its maximum number of processes and threads.
pub(super) fn lacks_pids(kernel: &Path) -> bool {
    let number = |file: &str| {
        let text = fs::read_to_string(kernel.join("sys/kernel").join(file)).ok()?;
        text.trim().parse::<u64>().ok()
    };
    let load = fs::read_to_string(kernel.join("loadavg")).unwrap_or_default();
    let used =
        load.split(' ').nth(3).and_then(|field| field.split('/').nth(1)?.parse::<u64>().ok());
    let most = number("pid_max").into_iter().chain(number("threads-max")).min();
    let left = used.zip(most).map(|(used, most)| (most.saturating_sub(used), most));
    left.is_some_and(|(left, most)| lacks(left, most, MIN_FREE_PIDS_PERCENT))
}

fn lacks(left: u64, all: u64, least_percent: u64) -> bool {
    u128::from(left) * 100 < u128::from(all) * u128::from(least_percent)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thresholds_are_percentages_and_ignore_unlimited_resources() {
        assert!(lacks(9, 100, 10) && !lacks(10, 100, 10) && !lacks(0, 0, 5));
        assert_eq!([0, 1000, 1 << 40].map(least_free), [0, 100, 1 << 30]);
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

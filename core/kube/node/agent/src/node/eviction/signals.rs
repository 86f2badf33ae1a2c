//! Eviction signals: how much memory, disk space, inodes and process IDs are left.
//!
//! In a container, `/proc` describes the whole machine. The container's own limits are in the root
//! of its cgroup file system, and count as well.

use crate::base::capacity::least_free;
use crate::context::options::MemoryPressure;
use quorate_executor::cgroup::Cgroup;
use rustix::fs::statvfs;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// Minimum percentage of the disk's inodes that have to be free, as with a kubelet.
const MIN_FREE_INODES_PERCENT: u64 = 5;
/// Minimum percentage of process IDs that have to be free.
const MIN_FREE_PIDS_PERCENT: u64 = 5;

/// An amount that is below its threshold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Shortage {
    pub(super) available: u64,
    pub(super) threshold: u64,
}

impl Shortage {
    fn of(available: u64, threshold: u64) -> Option<Self> {
        (available < threshold).then_some(Self { available, threshold })
    }
}

/// A file system, and what it lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Disk {
    pub(super) device: u64,
    pub(super) bytes: Option<Shortage>,
    pub(super) inodes: Option<Shortage>,
}

impl Disk {
    /// The file system of a directory.
    pub(super) fn read(directory: &Path) -> Option<Self> {
        let disk = statvfs(directory).ok()?;
        let bytes = |blocks: u64| blocks.saturating_mul(disk.f_frsize);
        Some(Self {
            device: fs::metadata(directory).ok()?.dev(),
            bytes: Shortage::of(bytes(disk.f_bavail), least_free(bytes(disk.f_blocks))),
            // Some file systems have no limit on inodes and report zero.
            inodes: Shortage::of(disk.f_favail, percent(disk.f_files, MIN_FREE_INODES_PERCENT)),
        })
    }

    pub(super) fn is_short(&self) -> bool {
        self.bytes.or(self.inodes).is_some()
    }
}

/// The kernel's statistics.
#[derive(Clone, Debug)]
pub(super) struct Kernel {
    proc: PathBuf,
    cgroups: PathBuf,
}

impl Kernel {
    /// With `/proc` at this path, and `/sys` beside it.
    pub(super) fn at(proc: &Path) -> Self {
        Self { proc: proc.to_owned(), cgroups: proc.with_file_name("sys/fs/cgroup") }
    }

    /// Describes the shortage of memory, if there is one.
    pub(super) fn memory(&self, limits: &MemoryPressure) -> Option<String> {
        let available = self.machine_memory().into_iter().chain(self.container_memory()).min()?;
        if available < limits.least_available_bytes {
            let (there, least) = (available / 1024, limits.least_available_bytes / 1024);
            return Some(format!("Threshold quantity: {least}Ki, available: {there}Ki"));
        }
        // Without pressure stall information, tasks count as never stalled.
        let stalls = fs::read_to_string(self.proc.join("pressure/memory")).ok()?;
        let full = stalls.lines().find_map(|line| line.strip_prefix("full avg10="))?;
        let stalled: f64 = full.split(' ').next()?.parse().ok()?;
        (stalled > f64::from(limits.most_stalled_percent))
            .then(|| format!("All processes waited for memory during {stalled} % of the time"))
    }

    fn machine_memory(&self) -> Option<u64> {
        let memory = fs::read_to_string(self.proc.join("meminfo")).ok()?;
        let available = memory.lines().find_map(|line| line.strip_prefix("MemAvailable:"))?;
        available.trim().strip_suffix(" kB")?.parse::<u64>().ok()?.checked_mul(1024)
    }

    fn container_memory(&self) -> Option<u64> {
        let available = |dir, unified| Cgroup { dir, unified }.available_memory();
        available(self.cgroups.clone(), true)
            .or_else(|| available(self.cgroups.join("memory"), false))
    }

    /// The shortage of process IDs, of which each thread takes one.
    pub(super) fn pids(&self) -> Option<Shortage> {
        let machine = || {
            let load = fs::read_to_string(self.proc.join("loadavg")).ok()?;
            let used = load.split(' ').nth(3)?.split('/').nth(1)?.parse::<u64>().ok()?;
            let limit = |file: &str| number(&self.proc.join("sys/kernel").join(file));
            Some((used, limit("pid_max").into_iter().chain(limit("threads-max")).min()?))
        };
        let container = ["", "pids"].map(|hierarchy| {
            let group = self.cgroups.join(hierarchy);
            number(&group.join("pids.current")).zip(number(&group.join("pids.max")))
        });
        machine().into_iter().chain(container.into_iter().flatten()).find_map(|(used, limit)| {
            Shortage::of(limit.saturating_sub(used), percent(limit, MIN_FREE_PIDS_PERCENT))
        })
    }
}

/// The number in a file; `None` also for `max`.
fn number(file: &Path) -> Option<u64> {
    fs::read_to_string(file).ok()?.trim().parse().ok()
}

fn percent(all: u64, percent: u64) -> u64 {
    all.saturating_mul(percent) / 100
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What a kernel with these files lacks.
    fn lacks(files: &[(&str, &str)]) -> (Option<String>, Option<Shortage>) {
        let root = tempfile::tempdir().unwrap();
        let usual = [
            ("proc/meminfo", "MemAvailable:   4000000 kB\n"),
            ("proc/sys/kernel/pid_max", "32768\n"),
            ("proc/loadavg", "0.5 0.5 0.5 2/500 4711\n"),
        ];
        for (file, text) in usual.iter().chain(files) {
            fs::create_dir_all(root.path().join(file).parent().unwrap()).unwrap();
            fs::write(root.path().join(file), text).unwrap();
        }
        let kernel = Kernel::at(&root.path().join("proc"));
        (kernel.memory(&MemoryPressure::default()), kernel.pids())
    }

    #[test]
    fn signals_of_the_machine_are_read_from_proc() {
        assert_eq!(lacks(&[]), (None, None));
        let memory = |file, text| lacks(&[(file, text)]).0.unwrap();
        assert!(memory("proc/meminfo", "MemAvailable: 1024 kB\n").ends_with("available: 1024Ki"));
        assert!(memory("proc/pressure/memory", "full avg10=99.5 avg60=1\n").contains("99.5 %"));
        let crowded = lacks(&[("proc/loadavg", "0.5 0.5 0.5 2/32000 4711\n")]);
        assert_eq!(crowded.1, Some(Shortage { available: 768, threshold: 1638 }));
        assert!(Kernel::at(Path::new("/proc")).machine_memory().is_some());
    }

    #[test]
    fn the_limits_of_a_container_count_but_not_its_caches() {
        let container = |stat| {
            lacks(&[
                ("sys/fs/cgroup/memory.max", "1073741824\n"),
                ("sys/fs/cgroup/memory.current", "1072693248\n"),
                ("sys/fs/cgroup/memory.stat", stat),
                ("sys/fs/cgroup/pids.max", "100\n"),
                ("sys/fs/cgroup/pids.current", "99\n"),
            ])
        };
        let (memory, pids) = container("anon 1072693248\nactive_file 0\n");
        assert!(memory.unwrap().ends_with("available: 1024Ki"));
        assert_eq!(pids, Some(Shortage { available: 1, threshold: 5 }));
        assert_eq!(container("anon 1\nactive_file 500000000\n").0, None);
    }

    #[test]
    fn a_file_system_without_limits_lacks_nothing() {
        assert_eq!([0, 1000, 1 << 40].map(least_free), [0, 100, 1 << 30]);
        assert!(!Disk::read(Path::new("/proc")).unwrap().is_short());
        assert_eq!(Disk::read(Path::new("/proc/none")), None);
    }
}

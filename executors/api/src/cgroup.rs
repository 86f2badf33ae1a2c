//! The control group of a pod, for Quorate's own executors. All calls block.
//!
//! It has no processes of its own, only the groups of the pod's tasks. The memory that those leave
//! behind stays charged to it. Both cgroup versions are supported, even mixed on one machine.

use crate::PodResources;
use quorate_seams::OsDisk;
use quorate_types::io_context;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// The period of CPU quotas in microseconds; the same as the kernel's default.
pub const PERIOD_US: u64 = 100_000;
/// The smallest quota that the kernel accepts.
const MIN_QUOTA_US: u64 = 1_000;
/// A pod also pays for its sandbox and for starting its tasks.
const MIN_MEMORY_BYTES: u64 = 16 << 20;

/// The quota for a limit in thousandths of a core.
#[must_use]
pub fn quota_us(milli: u64) -> u64 {
    (milli.saturating_mul(PERIOD_US) / 1000).max(MIN_QUOTA_US)
}

/// A group in the hierarchy of one controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cgroup {
    /// Its directory, which may not exist.
    pub dir: PathBuf,
    /// Whether this is version 2, in which all controllers share one hierarchy.
    pub unified: bool,
}

impl Cgroup {
    /// The group at a path from where a controller is mounted, according to the text of
    /// `/proc/self/mounts`. If both versions have the controller, version 1 is used.
    #[must_use]
    pub fn mounted(mounts: &str, controller: &str, path: &Path) -> Option<Self> {
        let has = |list: &str| list.split([',', ' ', '\n']).any(|it| it == controller);
        let first = hierarchies(mounts).find(|(root, options)| !root.unified && has(options));
        let second = || hierarchies(mounts).find(|(root, _)| has(&root.read("cgroup.controllers")));
        Some(first.or_else(second)?.0.child(path))
    }

    /// A group below this one.
    #[must_use]
    pub fn child(&self, name: impl AsRef<Path>) -> Self {
        Self { dir: self.dir.join(name), unified: self.unified }
    }

    /// Creates the group unless it exists, and enables a controller for it and its children.
    pub fn create(&self, controller: &str) -> io::Result<()> {
        OsDisk::create_public_dir(&self.dir)?;
        if !self.unified {
            return Ok(rustix::fs::access(&self.dir, rustix::fs::Access::WRITE_OK)?);
        }
        let enable = |group: &Self| group.write("cgroup.subtree_control", format!("+{controller}"));
        enable(&self.child("..")).and_then(|()| enable(self))
    }

    /// The file and the value for a weight among sibling groups, given in `cpu.shares`. 1024 shares
    /// correspond to a weight of 100 in version 2.
    #[must_use]
    pub fn weight(&self, shares: u64) -> (&'static str, u64) {
        match self.unified {
            true => ("cpu.weight", (shares.saturating_mul(100) / 1024).clamp(1, 10_000)),
            false => ("cpu.shares", shares),
        }
    }

    /// Like [`Self::weight`] for a task within its pod. In version 2 it has the value that runc and crun give: the curve
    /// through the least, the default and the greatest values of both versions.
    #[must_use]
    pub fn task_weight(&self, shares: u64) -> (&'static str, u64) {
        if !self.unified {
            return self.weight(shares);
        }
        let log = f64::from(u32::try_from(shares.max(2)).unwrap_or(u32::MAX)).log2();
        let exact = 10_f64.powf((log * log + 125.0 * log) / 612.0 - 7.0 / 34.0);
        let rounded_up = (1..10_000_u32).find(|weight| f64::from(*weight) >= exact);
        ("cpu.weight", rounded_up.map_or(10_000, u64::from))
    }

    /// The file with the memory usage in bytes.
    #[must_use]
    pub fn memory_usage_file(&self) -> &'static str {
        if self.unified { "memory.current" } else { "memory.usage_in_bytes" }
    }

    /// The prefix of those counts in `memory.stat` that include the groups below.
    #[must_use]
    pub fn memory_stat_prefix(&self) -> &'static str {
        if self.unified { "" } else { "total_" }
    }

    /// A count of `memory.stat`, with the groups below.
    #[must_use]
    pub fn memory_stat(&self, name: &str) -> u64 {
        self.memory_stats(&[name]).unwrap_or(0)
    }

    /// The memory usage without inactive file cache, which the kubelet calls the working set.
    #[must_use]
    pub fn working_set(&self) -> Option<u64> {
        let usage = self.number(self.memory_usage_file())?;
        Some(usage.saturating_sub(self.memory_stat("inactive_file")))
    }

    /// What is left below the memory limit, if there is one. As in `MemAvailable`, caches count as available.
    #[must_use]
    pub fn available_memory(&self) -> Option<u64> {
        let (limit, usage) = (self.memory_max()?, self.number(self.memory_usage_file())?);
        let cached = self.memory_stats(&["active_file", "inactive_file", "slab_reclaimable"])?;
        Some(limit.saturating_sub(usage.saturating_sub(cached)))
    }

    /// Creates a pod's group unless it exists, and sets what one controller enforces.
    pub fn limit(&self, controller: &str, pod: &PodResources) -> io::Result<()> {
        self.create(controller)?;
        match controller {
            "cpu" => self.limit_cpu(pod),
            "memory" => self.limit_memory(pod),
            _ => Ok(()),
        }
    }

    /// The memory limit for a pod's group. Fails if it is lowered so far that the kernel would kill
    /// a task.
    pub fn memory_limit(&self, pod: &PodResources) -> io::Result<Option<u64>> {
        let Some(limit) = pod.limits.effective().memory_bytes else { return Ok(None) };
        let limit = limit.max(MIN_MEMORY_BYTES);
        let used = self.working_set().unwrap_or(0).saturating_sub(self.memory_stat("active_file"));
        if used >= limit && self.memory_max().is_none_or(|before| before > limit) {
            return Err(io::Error::new(
                io::ErrorKind::OutOfMemory,
                format!(
                    "attempting to set pod memory limit ({limit}) below current usage ({used})"
                ),
            ));
        }
        Ok(Some(limit))
    }

    /// Removes the group and its children, as far as they have no processes.
    pub fn remove(&self) {
        for Self { dir, .. } in self.children().chain([self.clone()]) {
            if let Err(error) = fs::remove_dir(&dir)
                && error.kind() != io::ErrorKind::NotFound
            {
                // An empty group uses hardly any resources.
                tracing::debug!(group = %dir.display(), %error, "cannot remove a control group");
            }
        }
    }

    /// The groups directly below this one.
    pub fn children(&self) -> impl Iterator<Item = Self> {
        let entries = fs::read_dir(&self.dir).into_iter().flatten().flatten();
        let groups = entries.filter(|entry| entry.file_type().is_ok_and(|it| it.is_dir()));
        groups.map(|entry| self.child(entry.file_name()))
    }

    fn memory_max(&self) -> Option<u64> {
        self.number(if self.unified { "memory.max" } else { "memory.limit_in_bytes" })
    }

    /// The sum of counts of `memory.stat` at one moment.
    fn memory_stats(&self, names: &[&str]) -> Option<u64> {
        let text = fs::read_to_string(self.dir.join("memory.stat")).ok()?;
        let counts = text.lines().filter_map(|line| line.strip_prefix(self.memory_stat_prefix()));
        let named = counts.filter_map(|it| it.split_once(' ')).filter(|it| names.contains(&it.0));
        Some(named.filter_map(|(_, bytes)| bytes.parse::<u64>().ok()).sum())
    }

    fn limit_cpu(&self, pod: &PodResources) -> io::Result<()> {
        let (file, weight) = self.weight(pod.cpu_shares());
        self.write(file, weight)?;
        let file = if self.unified { "cpu.max" } else { "cpu.cfs_quota_us" };
        let Some(quota) = pod.limits.effective().cpu_milli.map(quota_us) else {
            return self.set(file, None);
        };
        // In version 1, no group can have a higher quota than its parent: not even that of an ended
        // task.
        let has_more = |group: &Self| group.number("cpu.cfs_quota_us") > Some(quota);
        self.children().filter(has_more).try_for_each(|task| task.set(file, Some(quota)))?;
        match self.set(file, Some(quota)) {
            // It is more than the node has.
            Err(error) if error.kind() == io::ErrorKind::InvalidInput && !has_more(self) => {
                self.set(file, None)
            }
            set => set,
        }
    }

    fn limit_memory(&self, pod: &PodResources) -> io::Result<()> {
        let limit = self.memory_limit(pod)?;
        if self.unified {
            self.set("memory.swap.max", limit.map(|_| 0))?;
            return self.set("memory.max", limit);
        }
        // Before Linux 5.11, a group may leave out its children.
        self.set("memory.use_hierarchy", Some(1))?;
        // The limit of memory can never exceed that of memory and swap together, so this one has to
        // be raised first and lowered last.
        let _ = self.set("memory.memsw.limit_in_bytes", limit);
        self.set("memory.limit_in_bytes", limit)?;
        self.set("memory.memsw.limit_in_bytes", limit)
    }

    /// Sets or lifts a limit, if the kernel has it.
    fn set(&self, file: &str, limit: Option<u64>) -> io::Result<()> {
        match limit {
            _ if !self.dir.join(file).exists() => Ok(()),
            Some(limit) => self.write(file, limit),
            None => self.write(file, if self.unified { "max" } else { "-1" }),
        }
    }

    fn write(&self, file: &str, value: impl Display) -> io::Result<()> {
        let file = self.dir.join(file);
        fs::write(&file, value.to_string()).map_err(|error| io_context(file.display(), error))
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.dir.join(file)).unwrap_or_default()
    }

    fn number(&self, file: &str) -> Option<u64> {
        self.read(file).trim().parse().ok()
    }
}

/// The roots of all hierarchies in the text of `/proc/self/mounts`, with their mount options.
pub fn hierarchies(mounts: &str) -> impl Iterator<Item = (Cgroup, &str)> {
    mounts.lines().filter_map(|line| {
        let mut words = line.split(' ').skip(1);
        let (dir, kind, options) = (words.next()?.into(), words.next()?, words.next()?);
        let root = Cgroup { dir, unified: kind == "cgroup2" };
        (root.unified || kind == "cgroup").then_some((root, options))
    })
}

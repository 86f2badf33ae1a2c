//! The control groups of pods and tasks, and their settings.
//!
//! The agent determines which controllers are available and the settings of a task's groups. The
//! shim creates the groups, and the task's processes join them. The groups are removed together
//! with the task's records, and at the latest with its pod.
//!
//! They lie in the group of their pod, which the agent creates. Shims and reapers stay outside it,
//! where no limit of the pod can reach them.
//!
//! Both cgroup versions are supported, even mixed on one machine: each controller is used where it
//! is mounted. A task only gets groups for the limits that it has, because moving a process into a
//! group can take milliseconds.

use crate::os::context::Context;
use crate::procfs::descendants;
use quorate_executor::cgroup::{Cgroup, PERIOD_US, hierarchies, quota_us};
use quorate_executor::{PodResources, Resources, TaskId};
use quorate_types::Uid;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// The controllers that enforce limits.
pub(super) const CONTROLLERS: [&str; 3] = ["cpu", "memory", "pids"];

/// How often to look for processes that a task has forked while it was being moved into a group.
const MAX_MOVE_PASSES: usize = 16;

/// The available controllers, each by the group that contains those of pods.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Controllers {
    pub(crate) cpu: Option<Cgroup>,
    pub(crate) memory: Option<Cgroup>,
    pub(crate) pids: Option<Cgroup>,
}

impl Controllers {
    /// Finds the controllers, and creates the group `parent` in each of their hierarchies.
    pub(super) fn find(mounts: &str, parent: &Path) -> Self {
        let find = |name| {
            let controller = Cgroup::mounted(mounts, name, parent)?;
            match prepare(&controller, name) {
                Ok(()) => Some(controller),
                Err(error) => {
                    let group = controller.dir.display();
                    tracing::info!(controller = name, %group, %error, "cannot use a cgroup controller, limits are not enforced");
                    None
                }
            }
        };
        Self { cpu: find("cpu"), memory: find("memory"), pids: find("pids") }
    }

    fn all(&self) -> impl Iterator<Item = (&'static str, &Cgroup)> {
        let all = CONTROLLERS.into_iter().zip([&self.cpu, &self.memory, &self.pids]);
        all.filter_map(|(name, controller)| Some((name, controller.as_ref()?)))
    }

    /// Creates the parent groups again if they were removed.
    pub(super) fn restore(&self) {
        // Collected first, because controllers may share a group.
        let removed: Vec<_> =
            self.all().filter(|(_, controller)| !controller.dir.exists()).collect();
        for (name, controller) in removed {
            // A task that needs the group reports the error.
            let _ = prepare(controller, name);
        }
    }

    /// Whether the CPU can be limited. Some kernels only support weights.
    pub(crate) fn limit_cpu(&self) -> bool {
        let file = |unified| if unified { "cpu.max" } else { "cpu.cfs_quota_us" };
        let cpu = self.cpu.as_ref();
        cpu.is_some_and(|cpu| cpu.dir.join(file(cpu.unified)).exists())
    }

    /// Creates or changes the groups of a pod.
    pub(crate) fn limit_pod(&self, pod: &Uid, resources: &PodResources) -> io::Result<()> {
        self.all().try_for_each(|(name, parent)| of_pod(parent, pod).limit(name, resources))
    }

    /// The groups of a task with these limits and this weight (`cpu.shares`). A limit of zero means
    /// no limit.
    pub(crate) fn groups(
        &self,
        task: &TaskId,
        limits: Resources,
        shares: Option<u64>,
    ) -> Vec<Group> {
        let limits = limits.effective();
        let mut groups = Vec::new();
        if let (Some(shares), Some(controller)) = (shares, &self.cpu) {
            let (file, weight) = controller.task_weight(shares);
            settle(&mut groups, controller, task).settings.push(Setting::new(file, weight));
        }
        if let (Some(milli), Some(controller)) = (limits.cpu_milli, &self.cpu) {
            let quota = quota_us(milli);
            // The kernel rejects a quota that exceeds that of a parent group. Such a quota would
            // have no effect anyway.
            let settings = match controller.unified {
                true => vec![Setting::new("cpu.max", format!("{quota} {PERIOD_US}")).if_taken()],
                false => vec![
                    Setting::new("cpu.cfs_period_us", PERIOD_US).if_taken(),
                    Setting::new("cpu.cfs_quota_us", quota).if_taken(),
                ],
            };
            settle(&mut groups, controller, task).settings.extend(settings);
        }
        if let (Some(bytes), Some(controller)) = (limits.memory_bytes, &self.memory) {
            let limit = |file| Setting::new(file, bytes);
            let settings = match controller.unified {
                true => vec![
                    limit("memory.max"),
                    Setting::new("memory.swap.max", 0).if_there(),
                    Setting::new("memory.oom.group", 1).if_there(),
                ],
                false => vec![
                    limit("memory.limit_in_bytes"),
                    limit("memory.memsw.limit_in_bytes").if_there(),
                ],
            };
            let kills = if controller.unified { "memory.events" } else { "memory.oom_control" };
            let group = settle(&mut groups, controller, task);
            group.settings.extend(settings);
            group.memory = Some(Memory { kills: kills.to_owned(), limit_bytes: bytes });
        }
        if let (Some(count), Some(controller)) = (limits.pids, &self.pids) {
            settle(&mut groups, controller, task).settings.push(Setting::new("pids.max", count));
        }
        groups
    }

    /// Removes the remaining groups of a pod that has no tasks any more. They are found by name,
    /// because a damaged record does not say where they are.
    pub(crate) fn remove_groups(&self, pod: &Uid) {
        let prefix = format!("{pod}_");
        let is_of_pod = |group: &Cgroup| {
            group.dir.file_name().is_some_and(|name| name.to_string_lossy().starts_with(&prefix))
        };
        for (_, parent) in self.all() {
            parent.children().filter(is_of_pod).for_each(|group| group.remove());
        }
    }

    /// Removes the groups that an OCI runtime has added for a task that has ended, or for a whole pod.
    pub(crate) fn remove_runtime_groups(&self, pod: &Uid, task: Option<&TaskId>) {
        let Some(own) = self.pids.as_ref().filter(|own| !own.unified) else { return };
        for parent in in_all_hierarchies(&own.dir) {
            match task {
                Some(task) => of_task(&parent, task).remove(),
                None => Self { pids: Some(parent), ..Self::default() }.remove_groups(pod),
            }
        }
    }

    /// The shared memory that is charged to a pod.
    pub(crate) fn shared_memory(&self, pod: &Uid) -> u64 {
        self.memory.as_ref().map_or(0, |parent| of_pod(parent, pod).memory_stat("shmem"))
    }

    /// The working set of a task; `None` if it has no memory group.
    pub(crate) fn working_set(&self, task: &TaskId) -> Option<u64> {
        of_task(self.memory.as_ref()?, task).working_set()
    }
}

/// The mount points of all cgroup hierarchies.
fn roots() -> Vec<PathBuf> {
    let mounts = fs::read("/proc/self/mounts").unwrap_or_default();
    hierarchies(&String::from_utf8_lossy(&mounts)).map(|(root, _)| root.dir).collect()
}

/// The path of a group below the root of its hierarchy.
pub(crate) fn cgroup_path(dir: &Path) -> Option<&Path> {
    roots().iter().find_map(|root| dir.strip_prefix(root).ok())
}

/// The groups with the same path in all hierarchies. With version 1, a runtime creates each of them.
fn in_all_hierarchies(dir: &Path) -> Vec<Cgroup> {
    let Some(path) = cgroup_path(dir) else { return Vec::new() };
    roots().iter().map(|root| Cgroup { dir: root.join(path), unified: false }).collect()
}

fn of_pod(parent: &Cgroup, pod: &Uid) -> Cgroup {
    parent.child(format!("{pod}_pod"))
}

/// A task that has started before its pod had a group stays outside.
fn of_task(parent: &Cgroup, task: &TaskId) -> Cgroup {
    let (pod, outside) = (of_pod(parent, &task.pod), parent.child(name_of(task)));
    if pod.dir.exists() && !outside.dir.exists() { pod.child(name_of(task)) } else { outside }
}

/// The name of a task's groups.
fn name_of(task: &TaskId) -> String {
    format!("{}_{}_{}", task.pod, task.name, task.attempt)
}

/// Enables a controller for groups below the parent.
fn prepare(parent: &Cgroup, name: &str) -> io::Result<()> {
    let new = !parent.dir.exists();
    parent.create(name)?;
    if new && name == "cpu" {
        // The weight of all pods together corresponds to the number of CPUs. With the default
        // weight, the services of the machine would take precedence.
        let cores = std::thread::available_parallelism().map_or(1, |cores| cores.get() as u64);
        let (file, weight) = parent.weight(cores.saturating_mul(1024));
        fs::write(parent.dir.join(file), weight.to_string())?;
    }
    Ok(())
}

/// The task's group in a controller's hierarchy, which several controllers may share.
fn settle<'g>(groups: &'g mut Vec<Group>, controller: &Cgroup, task: &TaskId) -> &'g mut Group {
    let dir = of_task(controller, task).dir;
    let at = groups.iter().position(|group| group.dir == dir).unwrap_or_else(|| {
        groups.push(Group { dir, settings: Vec::new(), memory: None });
        groups.len() - 1
    });
    &mut groups[at]
}

/// A task's group in one hierarchy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Group {
    dir: PathBuf,
    settings: Vec<Setting>,
    memory: Option<Memory>,
}

/// A file of a group, and its value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Setting {
    file: String,
    value: String,
    /// Whether to skip the file if the kernel does not have it.
    optional: bool,
    /// Whether to ignore that the kernel rejects the value.
    #[serde(default)]
    lenient: bool,
}

/// A memory limit, and the file that counts the processes that were killed because of it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Memory {
    kills: String,
    limit_bytes: u64,
}

impl Setting {
    fn new(file: &str, value: impl ToString) -> Self {
        Self { file: file.to_owned(), value: value.to_string(), optional: false, lenient: false }
    }

    fn if_taken(self) -> Self {
        Self { lenient: true, ..self }
    }

    fn if_there(self) -> Self {
        Self { optional: true, ..self }
    }
}

impl Group {
    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Creates the group unless it exists, and writes its settings.
    pub(crate) fn make(&self) -> io::Result<()> {
        // Programs of any user read their limits there, whatever the umask.
        let created = DirBuilder::new().mode(0o755).create(&self.dir);
        match created
            .and_then(|()| fs::set_permissions(&self.dir, PermissionsExt::from_mode(0o755)))
        {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
                return Err(error).context(self.dir.display());
            }
            _ => {}
        }
        for Setting { file, value, optional, lenient } in &self.settings {
            let file = self.dir.join(file);
            if *optional && !file.exists() {
                continue;
            }
            match fs::write(&file, value) {
                Err(error) if *lenient && error.kind() == io::ErrorKind::InvalidInput => {}
                written => written.context(file.display())?,
            }
        }
        Ok(())
    }

    /// Gives a running task this group: changes it if it is among its `groups`, and otherwise moves
    /// the descendants of its reaper into it.
    pub(crate) fn resize(self, groups: &mut Vec<Self>, reaper: i32) -> io::Result<()> {
        // In version 1, the limit of memory can never exceed that of memory and swap together. One of
        // the two orders suits a higher limit, and the other a lower one.
        for Setting { file, value, .. } in self.settings.iter().rev() {
            let _ = fs::write(self.dir.join(file), value);
        }
        self.make()?;
        if let Some(known) = groups.iter_mut().find(|known| known.dir == self.dir) {
            *known = Self { memory: self.memory.or(known.memory.take()), ..self };
            return Ok(());
        }
        self.take_descendants(reaper)?;
        groups.push(self);
        Ok(())
    }

    fn take_descendants(&self, root: i32) -> io::Result<()> {
        let mut moved = BTreeSet::new();
        for _ in 0..MAX_MOVE_PASSES {
            let before = moved.len();
            for process in descendants(root, &[]).iter().filter(|it| moved.insert(it.pid)) {
                match fs::write(self.dir.join("cgroup.procs"), process.pid.to_string()) {
                    // The process has exited meanwhile.
                    Err(error) if error.raw_os_error() == Some(libc::ESRCH) => {}
                    written => written?,
                }
            }
            if moved.len() == before {
                break;
            }
        }
        Ok(())
    }

    /// Opens the file through which a process joins the group, by writing a zero.
    pub(crate) fn open_procs(&self) -> io::Result<File> {
        OpenOptions::new().write(true).open(self.dir.join("cgroup.procs"))
    }

    /// The IDs of the processes in the group.
    pub(crate) fn processes(&self) -> Vec<i32> {
        let procs = fs::read_to_string(self.dir.join("cgroup.procs")).unwrap_or_default();
        procs.lines().filter_map(|pid| pid.parse().ok()).collect()
    }

    /// The memory limit, if a process has been killed because of it.
    pub(crate) fn oom_kill_limit(&self) -> Option<u64> {
        let memory = self.memory.as_ref()?;
        let counts = fs::read_to_string(self.dir.join(&memory.kills)).ok()?;
        let kills = counts.lines().find_map(|line| line.strip_prefix("oom_kill "))?;
        (kills.trim() != "0").then_some(memory.limit_bytes)
    }

    /// Removes the group, which has no processes any more.
    pub(crate) fn remove(&self) {
        // Otherwise it is removed with its pod.
        let _ = fs::remove_dir(&self.dir);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MOUNTS: &str = "proc /proc proc rw 0 0\n\
        cgroup /sys/fs/cgroup/cpu cgroup rw,relatime,cpu 0 0\n\
        cgroup /sys/fs/cgroup/cpuacct cgroup rw,relatime,cpuacct 0 0\n\
        cgroup /sys/fs/cgroup/memory cgroup rw,relatime,memory 0 0\n";

    #[test]
    fn a_controller_is_found_by_its_whole_name() {
        let find = |name| Cgroup::mounted(MOUNTS, name, Path::new("quorate"));
        let parent = PathBuf::from("/sys/fs/cgroup/cpu/quorate");
        assert_eq!(find("cpu"), Some(Cgroup { dir: parent, unified: false }));
        assert_eq!(find("pids"), None);
    }

    fn groups(unified: bool, limits: Resources) -> Vec<Group> {
        let at = |name: &str| {
            let parent = if unified { "/c/q".into() } else { format!("/c/{name}/q").into() };
            Some(Cgroup { dir: parent, unified })
        };
        let controllers = Controllers { cpu: at("cpu"), memory: at("memory"), pids: at("pids") };
        let task = TaskId { pod: Uid::from_stored("u"), name: "web".to_owned(), attempt: 2 };
        controllers.groups(&task, limits, None)
    }

    #[test]
    fn limits_become_groups_in_the_hierarchies_that_they_need() {
        let all = Resources { cpu_milli: Some(250), memory_bytes: Some(4096), pids: Some(7) };
        let dirs = |groups: &[Group]| -> Vec<String> {
            groups.iter().map(|group| group.dir.display().to_string()).collect()
        };
        let one = groups(true, all);
        assert_eq!(dirs(&one), ["/c/q/u_web_2"]);
        let values: Vec<&str> = one[0].settings.iter().map(|it| it.value.as_str()).collect();
        assert_eq!(values, ["25000 100000", "4096", "0", "1", "7"]);
        let three = groups(false, all);
        assert_eq!(dirs(&three), ["/c/cpu/q/u_web_2", "/c/memory/q/u_web_2", "/c/pids/q/u_web_2"]);
        assert_eq!(groups(false, Resources::default()), []);
        let little = Resources { cpu_milli: Some(1), ..Resources::default() };
        assert_eq!(groups(false, little)[0].settings[1].value, "1000", "the kernel's least");
        let none = Resources { cpu_milli: Some(0), memory_bytes: Some(0), pids: Some(0) };
        assert_eq!(groups(true, none), [], "a limit of zero is none");
    }

    #[test]
    fn a_request_is_a_weight_in_the_terms_of_each_version() {
        let setting = |unified, shares| {
            let (file, value) = Cgroup { dir: "/c".into(), unified }.weight(shares);
            format!("{file}={value}")
        };
        assert_eq!(setting(false, 256), "cpu.shares=256");
        assert_eq!(setting(true, 1024), "cpu.weight=100");
        assert_eq!(setting(true, 2), "cpu.weight=1");
        assert_eq!(setting(true, 262_144), "cpu.weight=10000");
        let of_task = |shares| Cgroup { dir: "/c".into(), unified: true }.task_weight(shares).1;
        assert_eq!([2, 25, 102, 1024, 262_144].map(of_task), [1, 6, 17, 100, 10_000]);
    }

    #[test]
    fn the_working_set_excludes_inactive_file_cache() {
        let task = TaskId { pod: Uid::from_stored("u"), name: "web".to_owned(), attempt: 2 };
        for (unified, usage, stat) in [
            (true, "memory.current", "anon 1\ninactive_file 2000\n"),
            (false, "memory.usage_in_bytes", "inactive_file 9\ntotal_inactive_file 2000\n"),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let memory = Some(Cgroup { dir: dir.path().to_owned(), unified });
            let controllers = Controllers { memory, ..Controllers::default() };
            assert_eq!(controllers.working_set(&task), None, "it has no group");
            let group = dir.path().join(name_of(&task));
            fs::create_dir(&group).unwrap();
            fs::write(group.join(usage), "5000\n").unwrap();
            fs::write(group.join("memory.stat"), stat).unwrap();
            assert_eq!(controllers.working_set(&task), Some(3000), "version 2: {unified}");
        }
    }
}

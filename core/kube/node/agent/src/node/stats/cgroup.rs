//! Reads what the kernel counts for a container, in either version of cgroups. Blocks.

use crate::context::pod_manager::RunningContainer;
use quorate_executor::cgroup::{Cgroup, hierarchies};
use quorate_seams::sync::Mutex;
use rustix::process::{Resource, getrlimit};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::path::Path;

/// The usage of a container, a pod or the machine. Times are in microseconds, and memory in bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Figures {
    pub(super) at_ms: i64,
    /// When the CPU time was measured, if that was before the other figures.
    pub(super) cpu_at_ms: Option<i64>,
    pub(super) cpu_us: Option<u64>,
    pub(super) nano_cores: Option<u64>,
    pub(super) periods: Option<u64>,
    pub(super) throttled_periods: Option<u64>,
    pub(super) throttled_us: Option<u64>,
    pub(super) memory: Option<u64>,
    pub(super) working_set: Option<u64>,
    pub(super) rss: Option<u64>,
    pub(super) cache: Option<u64>,
    pub(super) swap: Option<u64>,
    pub(super) page_faults: Option<u64>,
    pub(super) major_page_faults: Option<u64>,
    pub(super) threads: Option<u64>,
    /// By the path of a disk: bytes read and written, and the numbers of reads and writes.
    pub(super) disks: BTreeMap<String, [u64; 4]>,
}

impl Figures {
    pub(super) fn cpu_at_ms(&self) -> i64 {
        self.cpu_at_ms.unwrap_or(self.at_ms)
    }

    pub(super) fn is_complete(&self) -> bool {
        self.cpu_us.is_some() && self.working_set.is_some()
    }
}

/// The groups that a container has to itself, by controller.
#[derive(Debug, Default)]
pub(super) struct Groups {
    /// The container's ID, and the path of a group: cAdvisor's labels `name` and `id`.
    pub(super) name: String,
    pub(super) path: String,
    cpu: Option<Group>,
    cpuacct: Option<Group>,
    memory: Option<Group>,
    blkio: Option<Group>,
}

/// A control group whose files stay open between scrapes: opening them costs more than reading them.
#[derive(Debug)]
struct Group {
    cgroup: Cgroup,
    open: Mutex<Vec<(&'static str, File)>>,
}

impl Group {
    fn new(cgroup: Cgroup) -> Self {
        Self { cgroup, open: Mutex::default() }
    }

    /// The kernel returns all of a file in one read.
    fn read(&self, name: &'static str, buffer: &mut [u8]) -> std::io::Result<usize> {
        let mut open = self.open.lock();
        if let Some((_, file)) = open.iter().find(|(known, _)| *known == name) {
            return file.read_at(buffer, 0).inspect_err(|_| open.clear());
        }
        let file = File::open(self.cgroup.dir.join(name))?;
        let length = file.read_at(buffer, 0)?;
        // A file gets the lowest free number, so all nodes of a process together stay within a 16th of its limit.
        let number = u64::from(file.as_raw_fd().unsigned_abs());
        if getrlimit(Resource::Nofile).current.is_none_or(|limit| number < limit / 16) {
            open.push((name, file));
        }
        Ok(length)
    }
}

/// What one scrape shares among all containers.
#[derive(Debug, Default)]
pub(super) struct Reader {
    buffer: Vec<u8>,
    mounts: Option<String>,
    /// The paths of disks by `MAJOR:MINOR`.
    disks: BTreeMap<String, String>,
}

impl Reader {
    /// Finds the groups of a container's main process that are named after the container. Others contain more.
    pub(super) fn find(
        &mut self,
        RunningContainer { task, started, .. }: &RunningContainer,
        name: String,
    ) -> Groups {
        let own = format!("{}_{}_{}", task.pod, task.name, task.attempt);
        let listed =
            started.pid.and_then(|pid| fs::read_to_string(format!("/proc/{pid}/cgroup")).ok());
        let mounts = self
            .mounts
            .get_or_insert_with(|| fs::read_to_string("/proc/self/mounts").unwrap_or_default());
        let mut groups = Groups { path: format!("/{own}"), name, ..Groups::default() };
        for line in listed.as_deref().unwrap_or_default().lines() {
            let [_, controllers, path] = line.splitn(3, ':').collect::<Vec<_>>()[..] else {
                continue;
            };
            let Some(at) = path.find(&own).or_else(|| path.find(&groups.name)) else { continue };
            // The container may have made groups below its own.
            let path = &path[..path[at..].find('/').map_or(path.len(), |end| at + end)];
            path.clone_into(&mut groups.path);
            let Groups { cpu, cpuacct, memory, blkio, .. } = &mut groups;
            for (name, group) in
                [("cpu", cpu), ("cpuacct", cpuacct), ("memory", memory), ("blkio", blkio)]
            {
                let has = |list: &str| list.split(',').any(|it| it == name);
                let is_meant = |(root, options): &(Cgroup, &str)| match controllers {
                    "" => root.unified && group.is_none(),
                    _ => has(controllers) && has(options),
                };
                if let Some((root, _)) = hierarchies(mounts).find(is_meant) {
                    *group = Some(Group::new(root.child(path.trim_start_matches('/'))));
                }
            }
        }
        groups
    }

    /// CPU and memory; with `is_detailed` also throttling and disks.
    pub(super) fn read(&mut self, groups: &Groups, is_detailed: bool) -> Figures {
        let mut figures = Figures::default();
        if let Some(group) = groups.cpu.as_ref().filter(|it| it.cgroup.unified || is_detailed) {
            let names =
                ["usage_usec", "nr_periods", "nr_throttled", "throttled_usec", "throttled_time"];
            let [used, periods, throttled, micros, nanos] =
                counts(self.text(group, "cpu.stat"), "", names);
            figures.cpu_us = used;
            // There are periods only under a limit.
            if periods > Some(0) {
                (figures.periods, figures.throttled_periods) = (periods, throttled);
                figures.throttled_us = micros.or(nanos.map(|it| it / 1000));
            }
        }
        if let Some(group) = groups.cpuacct.as_ref().filter(|it| !it.cgroup.unified) {
            figures.cpu_us = self.number(group, "cpuacct.usage").map(|nanos| nanos / 1000);
        }
        if let Some(group) = &groups.memory {
            self.read_memory(group, &mut figures);
        }
        if let Some(group) = groups.blkio.as_ref().filter(|_| is_detailed) {
            figures.disks = self
                .read_disks(group)
                .into_iter()
                .map(|(number, it)| (self.disk(number), it))
                .collect();
        }
        figures
    }

    fn read_memory(&mut self, group: &Group, figures: &mut Figures) {
        let (file, prefix) = (group.cgroup.memory_usage_file(), group.cgroup.memory_stat_prefix());
        let (rss, cache) = if group.cgroup.unified { ("anon", "file") } else { ("rss", "cache") };
        let names = ["inactive_file", rss, cache, "swap", "pgfault", "pgmajfault"];
        let inactive;
        [
            inactive,
            figures.rss,
            figures.cache,
            figures.swap,
            figures.page_faults,
            figures.major_page_faults,
        ] = counts(self.text(group, "memory.stat"), prefix, names);
        figures.memory = self.number(group, file);
        figures.working_set = figures.memory.map(|all| all.saturating_sub(inactive.unwrap_or(0)));
        if group.cgroup.unified {
            figures.swap = self.number(group, "memory.swap.current");
        }
    }

    fn read_disks(&mut self, group: &Group) -> BTreeMap<String, [u64; 4]> {
        let files: &[(&str, [&str; 4])] = match group.cgroup.unified {
            true => &[("io.stat", ["rbytes", "wbytes", "rios", "wios"])],
            false => &[
                ("blkio.throttle.io_service_bytes", ["Read", "Write", "", ""]),
                ("blkio.throttle.io_serviced", ["", "", "Read", "Write"]),
            ],
        };
        let mut disks = BTreeMap::<String, [u64; 4]>::new();
        for (file, names) in files {
            // Lines are like `8:0 rbytes=1 wbytes=2` or `8:0 Read 1`.
            for (disk, rest) in
                self.text(group, file).lines().filter_map(|line| line.split_once(' '))
            {
                let mut words = rest.split([' ', '=']);
                while let Some((name, Ok(count))) = words.next().zip(words.next().map(str::parse)) {
                    if let Some(at) = names.iter().position(|it| *it == name) {
                        disks.entry(disk.to_owned()).or_default()[at] = count;
                    }
                }
            }
            if disks.is_empty() {
                break;
            }
        }
        disks
    }

    fn disk(&mut self, number: String) -> String {
        let named = self.disks.entry(number).or_insert_with_key(|number| {
            let device =
                fs::read_link(Path::new("/sys/dev/block").join(number)).unwrap_or_default();
            device
                .file_name()
                .map_or_else(|| number.clone(), |name| format!("/dev/{}", name.display()))
        });
        named.clone()
    }

    /// The text of a file; empty if there is none.
    fn text(&mut self, group: &Group, file: &'static str) -> &str {
        self.buffer.resize(16 << 10, 0);
        let length = group.read(file, &mut self.buffer);
        str::from_utf8(&self.buffer[..length.unwrap_or(0)]).unwrap_or_default()
    }

    fn number(&mut self, group: &Group, file: &'static str) -> Option<u64> {
        self.text(group, file).trim().parse().ok()
    }
}

/// The numbers in the lines that begin with a prefix and one of these names.
pub(super) fn counts<const N: usize>(
    text: &str,
    prefix: &str,
    names: [&str; N],
) -> [Option<u64>; N] {
    let mut found = [None; N];
    for (name, rest) in text.lines().filter_map(|line| line.strip_prefix(prefix)?.split_once(' ')) {
        if let Some(at) = names.iter().position(|it| *it == name) {
            found[at] = rest.split_ascii_whitespace().next().and_then(|it| it.parse().ok());
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(unified: bool, files: &[(&str, &str)]) -> Figures {
        let dir = tempfile::tempdir().unwrap();
        files.iter().for_each(|(name, text)| fs::write(dir.path().join(name), text).unwrap());
        let [cpu, cpuacct, memory, blkio] =
            [(); 4].map(|()| Some(Group::new(Cgroup { dir: dir.path().into(), unified })));
        Reader::default().read(&Groups { cpu, cpuacct, memory, blkio, ..Groups::default() }, true)
    }

    #[test]
    fn each_scrape_reads_an_open_file_anew() {
        let dir = tempfile::tempdir().unwrap();
        let (group, mut reader) =
            (Group::new(Cgroup { dir: dir.path().into(), unified: true }), Reader::default());
        assert_eq!(reader.number(&group, "memory.current"), None);
        for bytes in [1000, 7] {
            fs::write(dir.path().join("memory.current"), bytes.to_string()).unwrap();
            assert_eq!(reader.number(&group, "memory.current"), Some(bytes));
        }
    }

    #[test]
    fn both_versions_give_the_same_figures() {
        let first = read(
            false,
            &[
                ("cpuacct.usage", "7000\n"),
                ("cpu.stat", "nr_periods 3\nnr_throttled 2\nthrottled_time 5000\n"),
                ("memory.usage_in_bytes", "100\n"),
                (
                    "memory.stat",
                    "rss 1\ntotal_cache 40\ntotal_rss 50\ntotal_swap 6\ntotal_inactive_file 30\n",
                ),
                (
                    "blkio.throttle.io_service_bytes",
                    "0:9 Read 10\n0:9 Write 20\n0:9 Total 30\nTotal 30\n",
                ),
                ("blkio.throttle.io_serviced", "0:9 Read 1\n0:9 Write 2\nTotal 3\n"),
            ],
        );
        let second = read(
            true,
            &[
                ("cpu.stat", "usage_usec 7\nnr_periods 3\nnr_throttled 2\nthrottled_usec 5\n"),
                ("memory.current", "100\n"),
                ("memory.swap.current", "6\n"),
                ("memory.stat", "anon 50\nfile 40\nfile_mapped 9\ninactive_file 30\n"),
                ("io.stat", "0:9 rbytes=10 wbytes=20 rios=1 wios=2 dbytes=0\n0:8 \n"),
            ],
        );
        assert_eq!(first, second);
        assert_eq!(
            (first.cpu_us, first.working_set, first.throttled_us),
            (Some(7), Some(70), Some(5))
        );
        assert_eq!(first.disks["0:9"], [10, 20, 1, 2]);
        assert_eq!(read(true, &[]), Figures::default());
    }
}

//! The memory that this machine has for programs. Blocks.

use std::fs;
use std::path::Path;

/// The mount point of the cgroup file systems.
const CGROUP_ROOT: &str = "/sys/fs/cgroup";

/// The memory of the whole machine in bytes.
#[must_use]
pub fn total_memory() -> Option<i64> {
    let info = fs::read_to_string("/proc/meminfo").ok()?;
    let total = info.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    total.trim().strip_suffix(" kB")?.parse::<i64>().ok()?.checked_mul(1024)
}

/// The memory in bytes that this process may use.
#[must_use]
pub fn usable_memory() -> Option<i64> {
    let total = total_memory()?;
    let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    Some(limit(Path::new(CGROUP_ROOT), &groups).map_or(total, |limit| limit.min(total)))
}

/// The lowest memory limit of all cgroups that contain a process, for cgroup v1 and v2.
fn limit(root: &Path, groups: &str) -> Option<i64> {
    let mut files = Vec::new();
    for line in groups.lines() {
        let mut fields = line.splitn(3, ':').skip(1);
        let (controllers, group) =
            (fields.next().unwrap_or_default(), fields.next().unwrap_or("/"));
        let (hierarchy, file) = if controllers.is_empty() {
            (root.to_owned(), "memory.max")
        } else if controllers.split(',').any(|name| name == "memory") {
            (root.join("memory"), "memory.limit_in_bytes")
        } else {
            continue;
        };
        // In a container, the path of the cgroup may not exist, because the container sees its own
        // cgroup as the root.
        let ancestors = Path::new(group.trim_start_matches('/')).ancestors();
        files.extend(ancestors.map(|group| hierarchy.join(group).join(file)));
    }
    files.iter().filter_map(|file| fs::read_to_string(file).ok()?.trim().parse().ok()).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tightest_cgroup_limits_memory() {
        let dir = tempfile::tempdir().unwrap();
        let write = |path: &str, text: &str| {
            let path = dir.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        write("shop.slice/memory.max", "3000\n");
        write("shop.slice/web.service/memory.max", "max\n");
        assert_eq!(limit(dir.path(), "0::/shop.slice/web.service\n"), Some(3000));
        assert_eq!(limit(dir.path(), "0::/other\n"), None);
        write("memory/memory.limit_in_bytes", "9223372036854771712\n");
        write("memory/docker/a/memory.limit_in_bytes", "500\n");
        assert_eq!(limit(dir.path(), "5:cpu:/x\n4:memory:/docker/a\n0::/\n"), Some(500));
        assert_eq!(limit(dir.path(), "4:memory:/gone\n"), Some(9_223_372_036_854_771_712));
    }
}

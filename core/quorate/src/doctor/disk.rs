//! The file system of the data directory: permissions, room, and how long a sync takes.

use crate::doctor::{Check, Finding};
use quorate_seams::Clock;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::time::Duration;

/// The store acknowledges no write before it is synced. This is etcd's guideline for the 99th percentile.
const MAX_SYNC: Duration = Duration::from_millis(10);
/// The measurement ends after this many syncs, or after this time.
const SYNCS: usize = 200;
const MEASURE_FOR: Duration = Duration::from_secs(2);
const MIN_FREE_BYTES: u64 = 256 << 20;
/// With less than both of these, a node is under disk pressure.
const PRESSURE_PERCENT: u64 = 10;
const PRESSURE_BYTES: u64 = 1 << 30;
/// Types of file systems, from `linux/magic.h`.
const TMPFS: u32 = 0x0102_1994;
const NFS: u32 = 0x6969;
const OVERLAYFS: u32 = 0x794c_7630;

/// Only a server depends on quick syncs.
pub(crate) fn check(data_dir: &Path, is_server: bool, clock: &dyn Clock) -> Vec<Finding> {
    let data_dir = std::path::absolute(data_dir).unwrap_or_else(|_| data_dir.to_owned());
    // The data directory would be created in it.
    let dir = data_dir.ancestors().find(|dir| dir.exists()).unwrap_or(&data_dir);
    let mut findings: Vec<Finding> = [room(dir), kind(dir)].into_iter().flatten().collect();
    findings.push(match sync_times(dir, clock) {
        Ok(times) => latency(dir, times, is_server),
        Err(error) => Check::Disk.failure(
            format!("cannot write in {}: {error}", dir.display()),
            "choose a data directory that this user may write, on a disk with room",
        ),
    });
    findings
}

/// Whether this user may not write in the directory, or not even look for it.
pub(crate) fn is_closed(data_dir: &Path) -> bool {
    rustix::fs::access(data_dir, rustix::fs::Access::WRITE_OK) == Err(rustix::io::Errno::ACCESS)
}

fn room(dir: &Path) -> Option<Finding> {
    let found = rustix::fs::statvfs(dir).ok().filter(|found| found.f_blocks > 0)?;
    let (bytes, percent) = (found.f_bavail * found.f_frsize, found.f_bavail * 100 / found.f_blocks);
    let free = format!("{} has {} MiB free ({percent}%)", dir.display(), bytes >> 20);
    let remedy = "make room, or choose a data directory on another disk";
    Some(if bytes < MIN_FREE_BYTES {
        Check::Disk.failure(format!("{free}, too little for the store and for logs"), remedy)
    } else if percent < PRESSURE_PERCENT && bytes < PRESSURE_BYTES {
        Check::Disk.warning(format!("{free}: a node may evict pods for disk pressure"), remedy)
    } else {
        Check::Disk.ok(free)
    })
}

fn kind(dir: &Path) -> Option<Finding> {
    // The type of this field depends on the architecture.
    let cause = match u32::try_from(i128::from(rustix::fs::statfs(dir).ok()?.f_type)).ok()? {
        TMPFS => "is in memory (tmpfs): all data is lost when the machine restarts",
        NFS => "is on NFS, where locks and syncs fail with the network",
        OVERLAYFS => "is on overlayfs: each container of crun or runc needs a copy of its image",
        _ => return None,
    };
    let remedy = "choose a data directory on a local disk";
    Some(Check::Disk.warning(format!("{} {cause}", dir.display()), remedy))
}

/// Appends to a file and syncs it, as the Raft log does.
fn sync_times(dir: &Path, clock: &dyn Clock) -> io::Result<Vec<Duration>> {
    let name = format!(".quorate-doctor-{}-{}", std::process::id(), clock.wall().0.as_nanos());
    let mut file = File::create_new(dir.join(&name))?;
    fs::remove_file(dir.join(name))?;
    let (end, mut times) = (clock.now() + MEASURE_FOR, Vec::new());
    while times.is_empty() || (times.len() < SYNCS && clock.now() < end) {
        file.write_all(&[0x5a; 2048])?;
        let begun = clock.now();
        file.sync_data()?;
        times.push(clock.now() - begun);
    }
    Ok(times)
}

fn latency(dir: &Path, mut times: Vec<Duration>, is_server: bool) -> Finding {
    times.sort();
    let percentile = |percent: usize| times[(times.len() * percent).div_ceil(100) - 1];
    let (median, slow) = (percentile(50), percentile(99));
    let took = format!("fsync in {} takes {median:.1?}, 99% within {slow:.1?}", dir.display());
    if !is_server || slow <= MAX_SYNC {
        return Check::Disk.ok(took);
    }
    Check::Disk.warning(
        format!("{took}: above {MAX_SYNC:?}, writes are slow and servers may lose their leader"),
        "put the data directory on an SSD that nothing else keeps busy",
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::doctor::Severity;

    #[test]
    fn a_server_is_warned_if_more_than_one_sync_in_a_hundred_is_slow() {
        let severity = |slow: usize, fast: usize, is_server| {
            let times = [vec![MAX_SYNC * 5; slow], vec![MAX_SYNC / 5; fast]].concat();
            latency(Path::new("/data"), times, is_server).severity
        };
        assert_eq!(severity(2, 198, true), Severity::Ok);
        assert_eq!(severity(3, 197, true), Severity::Warning);
        assert_eq!(severity(1, 0, true), Severity::Warning);
        assert_eq!(severity(1, 0, false), Severity::Ok);
    }
}

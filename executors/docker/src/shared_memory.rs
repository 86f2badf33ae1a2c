//! Measures what a pod's containers have left in the IPC namespace and the `/dev/shm` of its sandbox.

use crate::executor::Shared;
use crate::names;
use quorate_executor::Error;
use quorate_seams::spawn_blocking;
use quorate_types::Uid;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use std::fs::{self, File};
use std::io;
use std::os::fd::AsFd;

/// Columns of the tables in `/proc/sysvipc`, and about the bytes that one unit of each takes.
const COLUMNS: [(&str, &str, u64); 5] = [
    ("shm", "rss", 1),
    ("shm", "swap", 1),
    ("msg", "cbytes", 1),
    ("msg", "qnum", 64),
    ("sem", "nsems", 64),
];
/// About what the kernel needs for an empty file.
const INODE_BYTES: u64 = 1024;

impl Shared {
    pub(crate) async fn shared_memory(&self, pod: &Uid) -> Result<u64, Error> {
        let name = names::sandbox(pod);
        let doing = format!("measuring the shared memory of sandbox {name}");
        let found = self.calls.inspect(&name, &doing).await?;
        let Some(pid) = found.and_then(|sandbox| sandbox.pid) else { return Ok(0) };
        // A thread of its own, because it stays in that namespace.
        let measured = spawn_blocking(move || std::thread::spawn(move || measure(pid)).join().ok());
        let measured =
            measured.await.flatten().unwrap_or_else(|| Err(io::Error::other("panicked")));
        measured.map_err(|error| Error::io(doing, error))
    }
}

fn measure(pid: u32) -> io::Result<u64> {
    // Seen from another PID namespace than the engine's, the number is that of some other process.
    if !fs::read(format!("/proc/{pid}/cmdline"))?.starts_with(crate::pause::PROGRAM.as_bytes()) {
        return Ok(0);
    }
    let files = rustix::fs::statvfs(format!("/proc/{pid}/root/dev/shm"))?;
    let mut bytes = files.f_blocks.saturating_sub(files.f_bfree) * files.f_frsize
        + files.f_files.saturating_sub(files.f_ffree) * INODE_BYTES;
    let namespace = File::open(format!("/proc/{pid}/ns/ipc"))?;
    move_into_link_name_space(
        namespace.as_fd(),
        Some(LinkNameSpaceType::InterProcessCommunication),
    )?;
    for (table, column, unit) in COLUMNS {
        bytes += unit * sum(&fs::read_to_string(format!("/proc/sysvipc/{table}"))?, column);
    }
    Ok(bytes)
}

fn sum(table: &str, column: &str) -> u64 {
    let mut rows = table.lines().map(str::split_whitespace);
    let at = rows.next().and_then(|mut names| names.position(|name| name == column));
    rows.filter_map(|mut row| row.nth(at?)?.parse::<u64>().ok()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_column_is_found_by_its_name() {
        let table = "  key  size   rss\n    0  9000  4096\n   -7  9000  8192\n";
        assert_eq!((sum(table, "rss"), sum(table, "swap"), sum("", "rss")), (12_288, 0, 0));
    }
}

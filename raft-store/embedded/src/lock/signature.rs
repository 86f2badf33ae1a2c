//! What a process writes into its lock file, so that the next holder can tell that it has ended.
//!
//! The kernel releases a lock when its process ends, in whatever pid namespace that is. A process that
//! releases the lock earlier erases its signature first. So a signature in a file that could be locked
//! is that of an ended process, provided that this kernel had it lock this very file.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::time::UNIX_EPOCH;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Signature {
    /// The kernel's boot id, and the device, inode and time of birth of the lock file.
    place: String,
    process: Process,
    pub(super) succession: u64,
}

/// A process as `/proc` shows it.
#[derive(Debug, PartialEq, Eq)]
struct Process {
    id: u32,
    /// In ticks since the boot.
    started: u64,
}

impl Signature {
    /// That of this process. `None` where `/proc` does not tell the boot.
    pub(super) fn new(lock: &File, succession: u64) -> Option<Self> {
        let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
        let boot = boot.split_whitespace().next()?;
        let file = lock.metadata().ok()?;
        let born = file.created().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        let born = born.unwrap_or_default().as_nanos();
        let place = format!("{boot}/{}/{}/{born}", file.dev(), file.ino());
        Some(Self { place, process: Process::running("self")?, succession })
    }

    pub(super) fn parse(line: &str) -> Option<Self> {
        let words: Vec<&str> = line.strip_suffix('\n')?.split(' ').collect();
        let [place, id, started, succession] = words[..] else { return None };
        let process = Process { id: id.parse().ok()?, started: started.parse().ok()? };
        Some(Self { place: place.to_owned(), process, succession: succession.parse().ok()? })
    }

    pub(super) fn to_line(&self) -> String {
        let Self { place, process, succession } = self;
        format!("{place} {} {} {succession}\n", process.id, process.started)
    }

    /// Whether the process that wrote `former` has ended. That `/proc` lacks it is no proof. The look
    /// there only exposes a signature that was copied back into the file after it had been erased.
    pub(super) fn succeeds(&self, former: &Self) -> bool {
        let running = Process::running(&former.process.id.to_string());
        former.place == self.place && running.is_none_or(|running| running != former.process)
    }
}

impl Process {
    /// `None` if it cannot be seen, or is a zombie.
    fn running(name: &str) -> Option<Self> {
        let stat = fs::read_to_string(format!("/proc/{name}/stat")).ok()?;
        let id = stat.split(' ').next()?.parse().ok()?;
        // The command's name may contain anything. The state is field 3, and the start field 22.
        let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
        fields.next().filter(|state| !["Z", "X"].contains(state))?;
        Some(Self { id, started: fields.nth(18)?.parse().ok()? })
    }
}

//! The `process_*` metrics: what the operating system knows about this process.

use crate::{Page, Type};
use std::path::Path;

/// Clock ticks per second in `/proc`; the same on every Linux.
const TICKS_PER_SECOND: u64 = 100;

/// Facts about this process. On a system without `/proc` every field is `None`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Process {
    /// CPU time used, in hundredths of a second.
    pub cpu_ticks: Option<u64>,
    /// Start time in seconds since the Unix epoch.
    pub started: Option<u64>,
    /// Open file descriptors.
    pub open_files: Option<u64>,
    /// Limit of open file descriptors.
    pub max_files: Option<u64>,
    /// Resident memory in bytes.
    pub resident: Option<u64>,
    /// Virtual memory in bytes.
    pub virtual_memory: Option<u64>,
}

impl Process {
    /// Reads the facts.
    #[must_use]
    pub fn read() -> Self {
        let text = |path: &str| std::fs::read_to_string(path).unwrap_or_default();
        let (stat, status) = (text("/proc/self/stat"), text("/proc/self/status"));
        let ticks = ticks(&stat);
        let booted = number(&text("/proc/stat"), "btime");
        Self {
            cpu_ticks: ticks.map(|(used, _)| used),
            started: ticks.zip(booted).map(|((_, at), boot)| boot + at / TICKS_PER_SECOND),
            open_files: open_files(),
            max_files: number(&text("/proc/self/limits"), "Max open files"),
            resident: number(&status, "VmRSS:").map(|kib| kib * 1024),
            virtual_memory: number(&status, "VmSize:").map(|kib| kib * 1024),
        }
    }

    /// Writes the facts under the names that Prometheus' client libraries and dashboards use.
    pub fn write(&self, page: &mut Page) {
        if let Some(ticks) = self.cpu_ticks {
            let (whole, rest) = (ticks / TICKS_PER_SECOND, ticks % TICKS_PER_SECOND);
            let seconds = format!("{whole}.{rest:02}");
            page.one("process_cpu_seconds_total", Type::Counter, "Processor time used.", seconds);
        }
        for (name, help, value) in [
            ("process_start_time_seconds", "When the process began.", self.started),
            ("process_open_fds", "File descriptors in use.", self.open_files),
            ("process_max_fds", "File descriptors allowed.", self.max_files),
            ("process_resident_memory_bytes", "Resident memory in bytes.", self.resident),
            ("process_virtual_memory_bytes", "Virtual memory in bytes.", self.virtual_memory),
        ] {
            if let Some(value) = value {
                page.one(name, Type::Gauge, help, value);
            }
        }
    }
}

/// The number of open file descriptors. Since Linux 6.2 it is the size of this directory; counting the entries takes
/// milliseconds if there are thousands, and delays other threads.
fn open_files() -> Option<u64> {
    let files = Path::new("/proc/self/fd");
    let size = files.metadata().map_or(0, |files| files.len());
    if size > 0 {
        return Some(size);
    }
    u64::try_from(files.read_dir().ok()?.count()).ok()
}

/// The first number in the line that starts with this text.
fn number(text: &str, line: &str) -> Option<u64> {
    let rest = text.lines().find_map(|whole| whole.strip_prefix(line))?;
    rest.split_whitespace().next()?.parse().ok()
}

/// CPU time used, and start time since boot, both in ticks. The program's name may contain spaces
/// and brackets, so the fields are counted from the bracket that closes it.
fn ticks(stat: &str) -> Option<(u64, u64)> {
    let (_, rest) = stat.rsplit_once(')')?;
    let fields: Vec<&str> = rest.split_whitespace().collect();
    let at = |index: usize| fields.get(index)?.parse::<u64>().ok();
    Some((at(11)? + at(12)?, at(19)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proc_files_are_parsed() {
        let limits = "Max processes  10 20 processes\nMax open files   1024  4096   files\n";
        assert_eq!(number(limits, "Max open files"), Some(1024));
        assert_eq!(number("Name:\tx\nVmRSS:\t   2048 kB\n", "VmRSS:"), Some(2048));
        assert_eq!(number("Name:\tx\n", "VmRSS:"), None);
        let stat = "7 (a) b) S 1 7 7 0 -1 4194560 100 0 0 0 250 50 0 0 20 0 9 0 12345 1 2 3";
        assert_eq!(ticks(stat), Some((300, 12_345)));
    }

    #[test]
    fn the_current_process_is_read() {
        if !Path::new("/proc/self/stat").exists() {
            return;
        }
        let files = [(); 100].map(|()| std::fs::File::open("/proc/self/stat").unwrap());
        let process = Process::read();
        assert!(process.open_files.is_some_and(|open| open > 100 && open < 1000));
        drop(files);
        assert!(process.resident.is_some_and(|bytes| bytes > 1 << 16));
        assert!(process.started.is_some_and(|at| at > 1_000_000_000));
        let mut page = Page::default();
        process.write(&mut page);
        assert!(page.into_text().contains("\nprocess_cpu_seconds_total "));
    }
}

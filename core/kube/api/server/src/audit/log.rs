//! A log file with rotation.

use quorate_resources::timestamp;
use quorate_seams::WallTime;
use quorate_seams::sync::Mutex;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

/// The default of Kubernetes.
const MAX_BYTES: u64 = 100 << 20;

/// The file for audit events, one on each line. The path `-` is the standard output.
///
/// When the file is full, it gets a timestamp in its name, such as `audit-2026-11-24T00-05-34.123.log`, and a new one
/// begins. Only the owner can read the files.
#[derive(Debug)]
pub struct AuditLog {
    path: PathBuf,
    max_bytes: u64,
    max_backups: usize,
    max_age: Option<Duration>,
    open: Mutex<Option<Open>>,
}

#[derive(Debug)]
struct Open {
    file: File,
    bytes: u64,
}

impl AuditLog {
    /// A log with files of 100 MB, all of which are kept.
    #[must_use]
    pub fn new(path: impl Into<PathBuf>) -> Self {
        let (max_backups, max_age) = (0, None);
        Self {
            path: path.into(),
            max_bytes: MAX_BYTES,
            max_backups,
            max_age,
            open: Mutex::default(),
        }
    }

    /// Sets the maximum size of a file.
    #[must_use]
    pub fn max_bytes(mut self, bytes: u64) -> Self {
        self.max_bytes = bytes.max(1);
        self
    }

    /// Sets how many full files are kept; zero for all.
    #[must_use]
    pub fn max_backups(mut self, files: usize) -> Self {
        self.max_backups = files;
        self
    }

    /// Sets how long full files are kept; zero for ever.
    #[must_use]
    pub fn max_age(mut self, age: Duration) -> Self {
        self.max_age = Some(age).filter(|age| !age.is_zero());
        self
    }

    /// Opens the file, so that an error shows before the first event.
    ///
    /// # Errors
    /// The operating system's error.
    pub fn check(&self) -> io::Result<()> {
        if !self.is_stdout() {
            *self.open.lock() = Some(self.begin()?);
        }
        Ok(())
    }

    fn is_stdout(&self) -> bool {
        self.path.as_os_str() == "-"
    }

    fn begin(&self) -> io::Result<Open> {
        let file = File::options().create(true).append(true).mode(0o600).open(&self.path)?;
        let bytes = file.metadata()?.len();
        Ok(Open { file, bytes })
    }

    /// Writes a line.
    pub(super) fn write(&self, line: &[u8], now: WallTime) {
        if let Err(error) = self.try_write(line, now) {
            tracing::error!(path = %self.path.display(), %error, "cannot write to the audit log");
        }
    }

    fn try_write(&self, line: &[u8], now: WallTime) -> io::Result<()> {
        if self.is_stdout() {
            return io::stdout().lock().write_all(line);
        }
        let mut place = self.open.lock();
        let full = |open: &Open| open.bytes > 0 && open.bytes + line.len() as u64 > self.max_bytes;
        if place.as_ref().is_some_and(full) {
            *place = None;
            self.rotate(now)?;
        }
        let open = match &mut *place {
            Some(open) => open,
            none => none.insert(self.begin()?),
        };
        open.bytes += line.len() as u64;
        // A single write keeps lines of two processes apart.
        open.file.write_all(line)
    }

    fn rotate(&self, now: WallTime) -> io::Result<()> {
        let time = timestamp::format(now).trim_end_matches('Z').replace(':', "-");
        let (begin, end) = self.name();
        let aside = format!("{begin}{time}.{:03}{end}", now.0.subsec_millis());
        fs::rename(&self.path, self.path.with_file_name(aside))?;
        self.remove_old(now)
    }

    /// The parts of a full file's name before and after its timestamp.
    fn name(&self) -> (String, String) {
        let text = |part: Option<&std::ffi::OsStr>| {
            part.unwrap_or_default().to_string_lossy().into_owned()
        };
        let end = self.path.extension().map(|end| format!(".{}", end.to_string_lossy()));
        (format!("{}-", text(self.path.file_stem())), end.unwrap_or_default())
    }

    fn remove_old(&self, now: WallTime) -> io::Result<()> {
        let (begin, end) = self.name();
        let dir = self.path.parent().filter(|dir| !dir.as_os_str().is_empty());
        let mut full = Vec::new();
        for entry in fs::read_dir(dir.unwrap_or(Path::new(".")))? {
            let path = entry?.path();
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            let time = name.strip_prefix(&begin).and_then(|name| name.strip_suffix(&end));
            // All timestamps have the same length, so their text order is their order in time.
            if time.is_some_and(|time| time.len() == "2026-11-24T00-05-34.123".len()) {
                full.push(path);
            }
        }
        full.sort_unstable();
        let surplus = match self.max_backups {
            0 => 0,
            most => full.len().saturating_sub(most),
        };
        for (at, path) in full.iter().enumerate() {
            let written = fs::metadata(path)?.modified()?.duration_since(UNIX_EPOCH);
            let age = now.0.saturating_sub(written.unwrap_or_default());
            if at < surplus || self.max_age.is_some_and(|most| age > most) {
                fs::remove_file(path)?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_files_are_rotated_and_the_oldest_deleted() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("audit.log");
        let log = AuditLog::new(&path).max_bytes(10).max_backups(2);
        log.check().unwrap();
        for number in 0..7u64 {
            log.write(format!("line {number}\n").as_bytes(), WallTime(Duration::from_secs(number)));
        }
        let mut names: Vec<String> = fs::read_dir(dir.path())
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort_unstable();
        let expected =
            ["audit-1970-01-01T00-00-05.000.log", "audit-1970-01-01T00-00-06.000.log", "audit.log"];
        assert_eq!(names, expected);
        assert_eq!(fs::read_to_string(&path).unwrap(), "line 6\n");
        assert_eq!(fs::read_to_string(dir.path().join(&names[1])).unwrap(), "line 5\n");
        assert!(AuditLog::new(dir.path().join("none/audit.log")).check().is_err());
    }
}

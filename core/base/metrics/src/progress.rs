//! Counts the progress of long-running work.
//!
//! The code that does the work only counts, which costs next to nothing. The program decides
//! whether progress is shown: see [`Progress::running`].

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};

static RUNNING: Mutex<Vec<Weak<Work>>> = Mutex::new(Vec::new());

/// Work in progress; it ends when this is dropped.
///
/// ```
/// let pulling = quorate_metrics::Progress::new("pulling web:1");
/// pulling.set_total(4096);
/// pulling.add(1024);
/// ```
#[derive(Debug)]
pub struct Progress(Arc<Work>);

/// How far a piece of work has come.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ProgressStatus {
    /// What is being done, such as `pulling web:1`.
    pub name: String,
    /// The number of finished bytes.
    pub done: u64,
    /// The total number of bytes; 0 if it is unknown.
    pub total: u64,
    /// The time since the work has begun.
    pub elapsed: Duration,
}

#[derive(Debug)]
struct Work {
    name: Mutex<String>,
    /// The file that the work reads. Its read position is the progress.
    file: Option<PathBuf>,
    done: AtomicU64,
    total: AtomicU64,
    begun: Instant,
}

impl Progress {
    /// Work such as `measuring`. Only its duration is shown, unless bytes are counted with [`Progress::add`].
    #[must_use]
    pub fn new(name: impl Into<String>) -> Self {
        Self::begin(name.into(), None)
    }

    /// Work that reads a local file from start to end. The progress is the file's read position in
    /// this process, so the code that reads need not count.
    #[must_use]
    pub fn reading(name: impl Into<String>, file: &Path) -> Self {
        Self::begin(name.into(), file.canonicalize().ok())
    }

    #[allow(clippy::disallowed_methods, reason = "WebAssembly guests use this crate: no seams")]
    fn begin(name: String, file: Option<PathBuf>) -> Self {
        let size = file.as_ref().and_then(|file| file.metadata().ok()).map_or(0, |it| it.len());
        let (name, done, total) = (Mutex::new(name), AtomicU64::new(0), AtomicU64::new(size));
        let work = Arc::new(Work { name, file, done, total, begun: Instant::now() });
        if let Ok(mut all) = RUNNING.lock() {
            all.retain(|one| one.strong_count() > 0);
            all.push(Arc::downgrade(&work));
        }
        Self(work)
    }

    /// All work of this process that is in progress, the oldest first.
    #[must_use]
    pub fn running() -> Vec<ProgressStatus> {
        let all = RUNNING.lock().map(|all| all.clone()).unwrap_or_default();
        all.iter().filter_map(Weak::upgrade).map(|work| work.status()).collect()
    }

    /// Replaces the name, for work that has several steps.
    pub fn set_name(&self, name: impl Into<String>) {
        if let Ok(mut current) = self.0.name.lock() {
            *current = name.into();
        }
    }

    /// Sets the total number of bytes.
    pub fn set_total(&self, bytes: u64) {
        self.0.total.store(bytes, Ordering::Relaxed);
    }

    /// Adds to the number of finished bytes.
    pub fn add(&self, bytes: u64) {
        self.0.done.fetch_add(bytes, Ordering::Relaxed);
    }
}

impl Work {
    fn status(&self) -> ProgressStatus {
        let read = self.file.as_deref().and_then(position);
        ProgressStatus {
            name: self.name.lock().map(|name| name.clone()).unwrap_or_default(),
            done: read.unwrap_or_else(|| self.done.load(Ordering::Relaxed)),
            total: self.total.load(Ordering::Relaxed),
            elapsed: self.begun.elapsed(),
        }
    }
}

/// How far this process has read a file.
fn position(file: &Path) -> Option<u64> {
    let open = std::fs::read_dir("/proc/self/fd").ok()?.flatten();
    let same = open.filter(|one| std::fs::read_link(one.path()).is_ok_and(|to| to == file));
    let positions = same.filter_map(|one| {
        let info = Path::new("/proc/self/fdinfo").join(one.file_name());
        let text = std::fs::read_to_string(info).ok()?;
        text.lines().find_map(|line| line.strip_prefix("pos:"))?.trim().parse().ok()
    });
    positions.max()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Read;

    fn running() -> Vec<String> {
        let line = |it: ProgressStatus| format!("{}: {} of {}", it.name, it.done, it.total);
        Progress::running().into_iter().map(line).collect()
    }

    /// A single test, because all work of a process is in one list.
    #[test]
    fn work_is_listed_until_it_is_dropped() {
        assert!(running().is_empty());
        let pulling = Progress::new("pulling");
        pulling.add(1000);
        assert_eq!(running(), ["pulling: 1000 of 0"]);
        pulling.set_name("unpacking");
        pulling.set_total(4000);
        pulling.add(2000);

        let path = std::env::temp_dir().join(format!("quorate-progress-{}", std::process::id()));
        std::fs::write(&path, [7; 5000]).unwrap();
        let mut file = std::fs::File::open(&path).unwrap();
        let reading = Progress::reading("reading", &path);
        file.read_exact(&mut [0; 2500]).unwrap();
        assert_eq!(running(), ["unpacking: 3000 of 4000", "reading: 2500 of 5000"]);
        drop(reading);
        assert_eq!(running(), ["unpacking: 3000 of 4000"]);
        drop(pulling);
        assert!(running().is_empty());
        std::fs::remove_file(path).unwrap();
    }
}

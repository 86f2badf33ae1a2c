//! Progress of long-running work, shown in a terminal.
//!
//! The code that does the work only counts, which costs next to nothing. The program decides
//! whether progress is shown: see [`show_progress`].

#![allow(
    clippy::disallowed_methods,
    reason = "WebAssembly guests use this crate, so it has no seams"
)]

use std::fmt::Write as _;
use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// Interval between two updates of the line.
const PERIOD: Duration = Duration::from_millis(250);
/// Updates per second.
const PER_SECOND: u32 = 4;
/// Work is shown only after this many updates: a line for shorter work would flicker.
const SHORT: u32 = 2;
/// Longest line in characters, so that no terminal wraps it.
const WIDTH: usize = 78;

static UNDER_WAY: Mutex<Vec<Weak<Work>>> = Mutex::new(Vec::new());

/// Work in progress; it ends when this is dropped.
///
/// ```
/// let pulling = quorate_metrics::Progress::new("pulling web:1");
/// pulling.set_total(4096);
/// pulling.add(1024);
/// ```
#[derive(Debug)]
pub struct Progress(Arc<Work>);

#[derive(Debug)]
struct Work {
    name: String,
    /// The file that the work reads. Its read position is the progress.
    file: Option<PathBuf>,
    done: AtomicU64,
    total: AtomicU64,
    /// Number of updates so far.
    looks: AtomicU32,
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

    fn begin(name: String, file: Option<PathBuf>) -> Self {
        let size = file.as_ref().and_then(|file| file.metadata().ok()).map_or(0, |it| it.len());
        let (done, total, looks) = (AtomicU64::new(0), AtomicU64::new(size), AtomicU32::new(0));
        let work = Arc::new(Work { name, file, done, total, looks });
        let mut all = UNDER_WAY.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|one| one.strong_count() > 0);
        all.push(Arc::downgrade(&work));
        Self(work)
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
    /// The line for this work; `None` as long as the work may be over in a moment.
    fn line(&self) -> Option<String> {
        let looks = self.looks.fetch_add(1, Ordering::Relaxed);
        if looks < SHORT {
            return None;
        }
        let read = self.file.as_deref().and_then(position);
        let done = read.unwrap_or_else(|| self.done.load(Ordering::Relaxed));
        let total = self.total.load(Ordering::Relaxed);
        let mut text = String::new();
        if total > 0 {
            let share = 100 * u128::from(done.min(total)) / u128::from(total);
            let _ = write!(text, ": {} of {}, {share} %", size(done), size(total));
        } else if done > 0 {
            let _ = write!(text, ": {}", size(done));
        }
        let _ = write!(text, ", {} s", looks / PER_SECOND);
        let room = WIDTH.saturating_sub(text.chars().count());
        Some(self.name.chars().take(room).chain(text.chars()).collect())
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

/// Formats a number of bytes: `2.1 MB`.
#[allow(clippy::cast_precision_loss, reason = "rounded to few digits in any case")]
fn size(bytes: u64) -> String {
    let mut value = bytes as f64;
    for unit in ["B", "kB", "MB", "GB"] {
        if value < 999.5 {
            return if unit == "B" || value >= 99.95 {
                format!("{value:.0} {unit}")
            } else {
                format!("{value:.1} {unit}")
            };
        }
        value /= 1000.0;
    }
    format!("{value:.1} TB")
}

/// Shows progress until it is dropped.
#[derive(Debug)]
#[must_use = "it is shown until this is dropped"]
pub struct ShownProgress {
    over: Arc<AtomicBool>,
    painter: Option<JoinHandle<()>>,
}

/// Shows the work of this process in the last line of the terminal that standard error goes to. If
/// it goes to a file or a pipe, nothing is written.
pub fn show_progress() -> ShownProgress {
    let over = Arc::new(AtomicBool::new(false));
    let ended = Arc::clone(&over);
    let painter = io::stderr().is_terminal().then(|| {
        thread::spawn(move || {
            paint(&mut io::stderr(), &mut || {
                thread::park_timeout(PERIOD);
                !ended.load(Ordering::Relaxed)
            });
        })
    });
    ShownProgress { over, painter }
}

impl Drop for ShownProgress {
    fn drop(&mut self) {
        self.over.store(true, Ordering::Relaxed);
        if let Some(painter) = self.painter.take() {
            painter.thread().unpark();
            // The thread clears its line before it ends.
            let _ = painter.join();
        }
    }
}

/// Rewrites one line for as long as `next` returns true, and clears it at the end. The cursor stays
/// at the start of the line, so that other output overwrites it.
fn paint(terminal: &mut impl Write, next: &mut dyn FnMut() -> bool) {
    let mut shown = false;
    while next() {
        let works: Vec<_> = {
            let all = UNDER_WAY.lock().unwrap_or_else(PoisonError::into_inner);
            all.iter().filter_map(Weak::upgrade).collect()
        };
        // The user waits for the work that started last.
        let line = works.iter().rev().find_map(|work| work.line());
        if line.is_none() && !shown {
            continue;
        }
        shown = line.is_some();
        // If the line cannot be written, nothing is lost.
        let _ = write!(terminal, "\r\x1b[K{}\r", line.unwrap_or_default());
        let _ = terminal.flush();
    }
    if shown {
        let _ = write!(terminal, "\r\x1b[K");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{Read, Seek, SeekFrom};

    /// The output after this many updates.
    fn painted(looks: u32) -> String {
        let (mut terminal, mut left) = (Vec::new(), looks);
        paint(&mut terminal, &mut || {
            left = left.wrapping_sub(1);
            left != u32::MAX
        });
        String::from_utf8(terminal).unwrap()
    }

    /// A single test, because all work of a process shares one line.
    #[test]
    fn work_is_shown_while_it_lasts() {
        assert_eq!(painted(9), "");
        let pulling = Progress::new("pulling web:1");
        assert_eq!(painted(2), "", "it may be over in a moment");
        pulling.add(1_000_000);
        let text = painted(1);
        assert_eq!(text, "\r\x1b[Kpulling web:1: 1.0 MB, 0 s\r\r\x1b[K");
        pulling.set_total(4_000_000);
        pulling.add(2_000_000);
        assert!(painted(2).contains("pulling web:1: 3.0 MB of 4.0 MB, 75 %, 1 s"));

        let mut file = tempfile(&[7; 5000]);
        let reading = Progress::reading("x".repeat(200), &file.1);
        file.0.seek(SeekFrom::Start(0)).unwrap();
        file.0.read_exact(&mut [0; 2500]).unwrap();
        let text = painted(5);
        let wanted = "xxx: 2.5 kB of 5.0 kB, 50 %, 1 s\r";
        assert!(text.contains(wanted) || !Path::new("/proc/self/fdinfo").exists(), "{text:?}");
        assert!(text.split('\r').all(|line| line.chars().count() <= WIDTH + 3), "{text:?}");
        drop(reading);
        assert!(painted(1).contains("pulling"));
        drop(pulling);
        assert_eq!(painted(3), "");
        std::fs::remove_file(file.1).unwrap();
    }

    fn tempfile(content: &[u8]) -> (std::fs::File, PathBuf) {
        let path = std::env::temp_dir().join(format!("quorate-progress-{}", std::process::id()));
        std::fs::write(&path, content).unwrap();
        (std::fs::File::open(&path).unwrap(), path.canonicalize().unwrap())
    }

    #[test]
    fn sizes_have_few_digits() {
        let sizes = [0, 999, 1000, 12_345, 123_456, 999_999, 2_113_536, 5_000_000_000_000];
        let texts = ["0 B", "999 B", "1.0 kB", "12.3 kB", "123 kB", "1.0 MB", "2.1 MB", "5.0 TB"];
        assert_eq!(sizes.map(size), texts);
    }

    #[test]
    fn a_pipe_stays_quiet() {
        // The standard error of a test is usually a pipe.
        if !io::stderr().is_terminal() {
            assert!(show_progress().painter.is_none());
        }
    }
}

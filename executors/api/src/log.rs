//! A task's log file, for executors that read the output from pipes or streams.
//!
//! The log is rotated: a full file gets the suffix `.1`, the one before it `.2` and so on, and the
//! oldest is deleted. So the log of a task that never stops writing stays bounded.

use crate::CriLines;
use quorate_seams::OsDisk;
use quorate_seams::sync::Mutex;
use rustix::fs::{Mode, OFlags};
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// Size at which a log file is rotated, the default of a kubelet.
const FILE_BYTES: u64 = 10 << 20;
/// Files per log, including the current one.
const FILES: usize = 5;

/// A log file that several streams of one task write to, always whole lines.
#[derive(Debug)]
pub struct LogFile {
    path: PathBuf,
    open: Mutex<Open>,
}

/// The current file.
#[derive(Debug)]
struct Open {
    file: File,
    length: u64,
}

impl Open {
    fn at(path: &Path) -> io::Result<Self> {
        // Programs print secrets, too.
        let mode = Mode::RUSR | Mode::WUSR;
        // A link or a FIFO in the place of the log must not redirect the output, or hold it up.
        let safely = OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::APPEND | safely;
        let file = File::from(rustix::fs::open(path, flags, mode)?);
        Ok(Self { length: file.metadata()?.len(), file })
    }

    /// Whether somebody has deleted the file, to free disk space for example.
    fn is_deleted(&self) -> bool {
        self.file.metadata().is_ok_and(|file| file.nlink() == 0)
    }
}

impl LogFile {
    /// Opens a log for appending. Creates its directory if necessary.
    ///
    /// # Errors
    /// The file cannot be opened.
    pub fn open(path: &Path) -> io::Result<Self> {
        let open = match (Open::at(path), path.parent()) {
            (Err(error), Some(parent)) if error.kind() == io::ErrorKind::NotFound => {
                OsDisk::create_dir_unsynced(parent)?;
                Open::at(path)?
            }
            (opened, _) => opened?,
        };
        Ok(Self { path: path.to_owned(), open: Mutex::new(open) })
    }

    /// The existing files of a log, oldest first. Includes a file whose existence cannot be
    /// checked, so that reading it reports the error.
    #[must_use]
    pub fn parts(path: &Path) -> Vec<PathBuf> {
        let aside = (1..FILES).rev().map(|number| aside(path, number));
        aside.chain([path.to_owned()]).filter(|part| part.try_exists().unwrap_or(true)).collect()
    }

    /// The names that the files of a log can have, newest first. A rotation moves each file to the next of them.
    #[doc(hidden)]
    pub fn names(path: &Path) -> impl Iterator<Item = PathBuf> {
        std::iter::once(path.to_owned()).chain((1..FILES).map(|number| aside(path, number)))
    }

    /// Appends formatted lines: all of them or none.
    ///
    /// # Errors
    /// They cannot be written.
    pub fn append(&self, lines: &[u8]) -> io::Result<()> {
        let mut open = self.open.lock();
        let more = u64::try_from(lines.len()).unwrap_or(u64::MAX);
        let is_full = open.length > 0 && open.length.saturating_add(more) > FILE_BYTES;
        let next = match open.is_deleted() {
            true => Some(Open::at(&self.path)),
            false => is_full.then(|| put_aside(&self.path)),
        };
        // If that fails, keep writing to the same file, beyond its size limit.
        if let Some(Ok(next)) = next {
            *open = next;
        }
        if let Err(error) = open.file.write_all(lines) {
            // A full disk may accept a part of the lines. Remove it, so that the next line starts
            // on its own.
            open.file.set_len(open.length)?;
            return Err(error);
        }
        open.length = open.length.saturating_add(more);
        Ok(())
    }

    /// Copies a stream (`stdout` or `stderr`) into the log until it ends. Blocks. `stamp` returns
    /// the time stamp of a line ([`crate::rfc3339`]). Output that cannot be written is lost,
    /// because a full disk must not stop a task.
    pub fn pump(&self, mut stream: impl Read, name: &'static str, stamp: impl Fn() -> String) {
        let (mut lines, mut buffer) = (CriLines::new(name), [0; 16 * 1024]);
        loop {
            let length = match stream.read(&mut buffer) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                read => read.unwrap_or(0),
            };
            let (stamp, mut out) = (stamp(), Vec::new());
            lines.push(&buffer[..length], &stamp, &mut out);
            if length == 0 {
                lines.finish(&stamp, &mut out);
            }
            // See above: a full disk must not stop a task.
            let _ = self.append(&out);
            if length == 0 {
                return;
            }
        }
    }
}

/// The name of a file after `number` rotations.
fn aside(path: &Path, number: usize) -> PathBuf {
    path.with_added_extension(number.to_string())
}

/// Rotates the files and starts a new one. Readers that have the previous file open can go on
/// reading it.
fn put_aside(path: &Path) -> io::Result<Open> {
    // Somebody has moved it away, or an earlier attempt could not create the next file.
    if !path.try_exists()? {
        return Open::at(path);
    }
    for number in (1..FILES - 1).rev() {
        match fs::rename(aside(path, number), aside(path, number + 1)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    fs::rename(path, aside(path, 1))?;
    Open::at(path)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn a_log_is_rotated_and_keeps_the_latest_files() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("pod/main-0.log");
        let log = LogFile::open(&path).unwrap();
        let half = FILE_BYTES / 2;
        let piece = |number: u8| vec![b'a' + number; usize::try_from(half).unwrap()];
        for number in 0..12 {
            log.append(&piece(number)).unwrap();
        }
        let parts = LogFile::parts(&path);
        let names = ["main-0.log.4", "main-0.log.3", "main-0.log.2", "main-0.log.1", "main-0.log"];
        assert_eq!(parts, names.map(|name| dir.path().join("pod").join(name)));
        let first = |part: &PathBuf| fs::read(part).unwrap()[0];
        assert_eq!(parts.iter().map(first).collect::<Vec<_>>(), b"cegik");
        for part in &parts {
            let found = part.metadata().unwrap();
            assert_eq!(found.len(), FILE_BYTES);
            assert_eq!(found.permissions().mode() & 0o077, 0, "others can read it");
        }
        // A file whose existence cannot be checked is listed: reading it reports why.
        let loops = dir.path().join("loops");
        std::os::unix::fs::symlink(&loops, &loops).unwrap();
        assert_eq!(LogFile::parts(&loops), [loops]);
        // Another agent continues the same file.
        drop(log);
        let log = LogFile::open(&path).unwrap();
        log.append(b"next").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"next");
        // A log that somebody deletes or moves away starts again.
        fs::remove_file(&path).unwrap();
        log.append(b"after").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"after");
        fs::rename(&path, dir.path().join("moved")).unwrap();
        log.append(&piece(0)).unwrap();
        log.append(&piece(1)).unwrap();
        assert_eq!(LogFile::parts(&path).iter().map(first).collect::<Vec<_>>(), b"egikb");
    }

    #[test]
    fn a_log_is_not_written_through_a_link() {
        let dir = tempfile::tempdir().unwrap();
        let (log, other) = (dir.path().join("log"), dir.path().join("other"));
        std::os::unix::fs::symlink(&other, &log).unwrap();
        assert!(LogFile::open(&log).is_err() && !other.exists());
    }
}

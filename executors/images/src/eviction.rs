//! Limits the size of directories by deleting the least recently used files.
//!
//! The modification time records when a file was last used, so it survives the process.

use rustix::fs::{AtFlags, CWD, Timespec, Timestamps, UTIME_NOW, utimensat};
use std::cmp::Reverse;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Marks a file as used. If this fails, the file may be deleted too early.
pub fn mark_used(path: &Path) {
    let now = Timespec { tv_sec: 0, tv_nsec: UTIME_NOW };
    let times = Timestamps { last_access: now, last_modification: now };
    let _ = utimensat(CWD, path, &times, AtFlags::empty());
}

/// Deletes files until those for which `may_go` returns true have at most `limit` bytes in total.
pub fn make_room(dir: &Path, limit: u64, may_go: impl Fn(&Path) -> bool) {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let mut files: Vec<_> = entries
        .filter_map(|entry| Some((entry.path(), entry.metadata().ok()?)))
        .filter(|(path, _)| may_go(path))
        .collect();
    files.sort_by_key(|(_, meta)| Reverse((meta.mtime(), meta.mtime_nsec())));
    let mut total = 0;
    for (path, meta) in files {
        total += meta.len();
        if total > limit {
            // If this fails, the next call tries again.
            let _ = fs::remove_file(path);
        }
    }
}

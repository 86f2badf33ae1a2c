//! The scrub of a RocksDB database, which must not take a cached copy for what is on the device.
//!
//! A second, read-only instance verifies the checksums, because the open one keeps blocks, indexes
//! and its `MANIFEST` in memory. That instance reads through the page cache, so each file is also
//! compared with the device. Where they differ, the cached copy is written back.
//!
//! Invariant: only a copy that RocksDB has verified is written back.

use super::inspect;
use super::rocks::failed;
use crate::Error;
use crate::db::ScrubPosition;
use quorate_seams::disk::{Open, is_bad_block, sync_file};
use quorate_seams::{Disk, OsDisk};
use rocksdb::DB;
use std::fs::File;
use std::io::ErrorKind;
use std::os::unix::fs::FileExt;
use std::path::Path;

/// The lowest limit of open files that RocksDB accepts; it keeps half as many tables open.
const OPEN_FILES: i32 = 20;

/// Holds the read-only instance for the length of one pass.
#[derive(Default)]
pub(super) struct Scrubber(Option<DB>);

impl Scrubber {
    /// As [`crate::StateDb::scrub`].
    pub(super) fn step(
        &mut self,
        db: &DB,
        mut at: ScrubPosition,
        bytes: usize,
    ) -> Result<Option<ScrubPosition>, Error> {
        let has_files = compare_files(db, &mut at, bytes)?;
        let has_keys = confirmed(db, || {
            let reader = match self.0.take() {
                Some(reader) => reader,
                None => inspect::open(db.path(), inspect::options(OPEN_FILES))?.0,
            };
            let has_keys = at.read_keys(bytes, |family, start, visit| {
                inspect::read(&reader, family.name(), start, visit)
            })?;
            self.0 = (has_keys || has_files).then_some(reader);
            Ok(has_keys)
        })?;
        Ok((has_keys || has_files).then_some(at))
    }
}

/// Runs a read of the files of an open database, which may delete one under the reader. So a failure
/// counts only if it repeats while deletions are off.
fn confirmed<T>(db: &DB, mut read: impl FnMut() -> Result<T, Error>) -> Result<T, Error> {
    if let Ok(found) = read() {
        return Ok(found);
    }
    db.disable_file_deletions().map_err(failed("keep its files"))?;
    // A deletion that was already scheduled can still disturb one attempt.
    let found = read().or_else(|_| read());
    db.enable_file_deletions().map_err(failed("release its files"))?;
    found
}

/// Compares this many bytes with the device. Returns whether there are more.
fn compare_files(db: &DB, at: &mut ScrubPosition, bytes: usize) -> Result<bool, Error> {
    let tables = db.live_files().map_err(failed("list its files"))?;
    let mut names = OsDisk.list(db.path()).map_err(Error::io("list the directory", db.path()))?;
    names.retain(|name| name.starts_with("MANIFEST-"));
    names.extend(tables.iter().map(|table| table.name.trim_start_matches('/').to_owned()));
    names.retain(|name| *name >= at.file);
    names.sort();
    let mut left = bytes.max(1);
    for name in names {
        let path = db.path().join(&name);
        if name != at.file {
            at.file = name;
            at.offset = 0;
        }
        let compared = match compare(db, &path, at.offset, left) {
            // A compaction has replaced it. If it is missing instead, reading the keys tells.
            Err(Error::Io { source, .. }) if source.kind() == ErrorKind::NotFound => 0,
            compared => compared?,
        };
        at.offset += compared as u64;
        left -= compared;
        if left == 0 {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Compares and heals a part of a file. Returns its length, which is less at the end of the file.
fn compare(db: &DB, path: &Path, offset: u64, most: usize) -> Result<usize, Error> {
    let corrupt = |what: &str| Error::Corrupt {
        reason: format!("{} {what}, from offset {offset} on", path.display()),
    };
    let file = OsDisk.open(path, Open::Read).map_err(Error::io("open", path))?;
    let length = file.len().map_err(Error::io("read", path))?.saturating_sub(offset);
    let mut cached = vec![0; most.min(usize::try_from(length).unwrap_or(most))];
    match file.read_at(offset, &mut cached) {
        Ok(read) => cached.truncate(read),
        Err(error) if is_bad_block(&error) => return Err(corrupt("has an unreadable sector")),
        Err(error) => return Err(Error::io("read", path)(error)),
    }
    let is_on_device = || {
        let mut stored = vec![0; cached.len()];
        match OsDisk.open_uncached(path).and_then(|device| device.read_at(offset, &mut stored)) {
            Ok(read) => Ok(stored[..read] == cached),
            Err(error) if is_bad_block(&error) => Ok(false),
            Err(error) => Err(Error::io("read", path)(error)),
        }
    };
    if cached.is_empty() || is_on_device()? {
        return Ok(cached.len());
    }
    // It may just as well be the memory that has failed.
    confirmed(db, || inspect::verify(db.path()))?;
    let written = File::options().write(true).open(path).and_then(|file| {
        file.write_all_at(&cached, offset)?;
        sync_file(&file)
    });
    written.map_err(|error| corrupt(&format!("is damaged and cannot be written ({error})")))?;
    if !is_on_device()? {
        return Err(corrupt("does not keep what is written to it"));
    }
    tracing::warn!(
        "{} was damaged on the device, and has been written again from memory; check the disk",
        path.display()
    );
    Ok(cached.len())
}

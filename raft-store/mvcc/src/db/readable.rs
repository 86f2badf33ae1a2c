//! Reads all that can be read of a damaged RocksDB database, from a copy.
//!
//! An iterator ends at a bad block, so reading resumes at the first key to which a seek succeeds.
//! Other files may have keys in that gap. They come from a second instance, which RocksDB's repair
//! has made of the intact files. That one also stands in if the `MANIFEST` is lost.
//!
//! Invariants: the original is not changed; no row has failed its checksum.

use super::inspect;
use super::rocks::{RocksOptions, failed, failed_to_read};
use super::state_dir::{StateDir, derive_current};
use crate::Error;
use crate::db::Family;
use crate::layout::{Change, parse_rev_key, put_key, rev_key};
use quorate_seams::{Disk, OsDisk, disk};
use quorate_types::{LogIndex, Revision};
use rocksdb::{BlockBasedOptions, DB};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

/// Bytes that are given up where the device cannot be read.
const SECTOR_BYTES: usize = 4096;
/// Most revisions that are looked up one by one between two readable changes.
const MAX_LOOKUPS: usize = 1 << 20;

/// What [`Readable::rows`] finds, in the order of the keys.
pub(crate) enum Found<'a> {
    /// A key and its value.
    Row(&'a [u8], &'a [u8]),
    /// Rows may be missing here.
    Gap,
}

type Receive<'a> = dyn FnMut(Found<'_>) -> Result<(), Error> + 'a;

/// The copy of a damaged database.
#[derive(Default)]
pub(crate) struct Readable {
    /// With the files that its `MANIFEST` lists.
    listed: Option<DB>,
    /// With the files that are intact.
    intact: Option<DB>,
    /// The names of the other table files.
    damaged: Vec<String>,
}

impl Readable {
    /// Copies the state in `root` to `scratch`. `needed` is as for [`crate::Mvcc::salvage`].
    pub(crate) fn open(
        root: &Path,
        scratch: &Path,
        needed: Option<LogIndex>,
    ) -> Result<Self, Error> {
        let Some(from) = StateDir::likely_active(root)? else { return Ok(Self::default()) };
        let [listed_dir, intact_dir] = ["listed", "intact"].map(|name| scratch.join(name));
        let copied = copy_database(&from, &listed_dir, &intact_dir);
        let mut tables = copied.map_err(Error::io("copy", &from))?;
        if tables.is_empty() {
            return Ok(Self::default());
        }
        derive_current(&listed_dir)?;
        let mut options = inspect::options(RocksOptions::default().open_files);
        options.set_paranoid_checks(false);
        DB::repair(&options, &intact_dir).map_err(failed("find its intact files"))?;
        tables.retain(|name| !intact_dir.join(name).exists());
        let intact = inspect::open(&intact_dir, options.clone())?.0;
        // With the filters, a lookup passes by the bad blocks of files that do not have its key.
        let mut blocks = BlockBasedOptions::default();
        blocks.set_bloom_filter(10.0, false);
        options.set_block_based_table_factory(&blocks);
        let mut listed = unless_corrupt(inspect::open(&listed_dir, options))?.map(|(db, _)| db);
        // What is left of a `MANIFEST` describes an older state, whose files may be gone.
        if let Some(db) = &listed
            && let Some(newest) = unless_corrupt(inspect::applied(&intact))?
        {
            let is_outdated = match unless_corrupt(inspect::applied(db))? {
                Some(applied) if lacks_files(db)? => applied.index < newest.index,
                Some(applied) => applied.index < newest.index.min(needed),
                None => tables.is_empty() && is_newer(&intact, db)?,
            };
            if is_outdated {
                listed = None;
            }
        }
        Ok(Self { listed, intact: Some(intact), damaged: tables })
    }

    /// If the `MANIFEST` is of no use: the damaged files, of which nothing can be read then.
    pub(crate) fn without_manifest(&self) -> Option<&[String]> {
        (self.listed.is_none() && self.intact.is_some()).then_some(&self.damaged)
    }

    /// Whether the newest value of a key cannot be read, so that [`Readable::rows`] has an older one
    /// at best.
    pub(crate) fn is_lost(&self, family: Family, key: &[u8]) -> Result<bool, Error> {
        let Some(db) = &self.listed else { return Ok(false) };
        Ok(unless_corrupt(get(db, family, key))?.is_none())
    }

    /// Visits the rows of a family.
    pub(crate) fn rows(&self, family: Family, receive: &mut Receive<'_>) -> Result<(), Error> {
        let Some(db) = self.listed.as_ref().or(self.intact.as_ref()) else { return Ok(()) };
        let Some(handle) = db.cf_handle(family.name()) else { return Ok(()) };
        let seek = |key: &[u8]| {
            let mut at = db.raw_iterator_cf(handle);
            at.seek(key);
            at
        };
        let mut last = Vec::new();
        let mut at = seek(&last);
        loop {
            while let Some((key, value)) = at.item() {
                receive(Found::Row(key, value))?;
                key.clone_into(&mut last);
                at.next();
            }
            if unless_corrupt(at.status().map_err(failed_to_read("scan")))?.is_some() {
                return Ok(());
            }
            let is_readable = |number| seek(&key_at(family, number)).status().is_ok();
            let end = first_after(number_of(family, &last), is_readable);
            let end = end.map(|number| key_at(family, number));
            self.fill(family, &last, end.as_deref(), receive)?;
            let Some(end) = end else { return Ok(()) };
            at = seek(&end);
            last = end;
        }
    }

    /// Visits what other files have between two keys.
    fn fill(
        &self,
        family: Family,
        after: &[u8],
        end: Option<&[u8]>,
        receive: &mut Receive<'_>,
    ) -> Result<(), Error> {
        let revisions = self.revisions(family)?;
        let mut last = after.to_vec();
        if let Some(db) = &self.intact
            && let Some(handle) = db.cf_handle(family.name())
        {
            let mut at = db.raw_iterator_cf(handle);
            at.seek([after, &[0]].concat());
            while let Some((key, value)) = at.item()
                && end.is_none_or(|end| key < end)
            {
                self.look_up(revisions, &last, Some(key), receive)?;
                receive(Found::Row(key, value))?;
                key.clone_into(&mut last);
                at.next();
            }
            at.status().map_err(failed("scan"))?;
        }
        self.look_up(revisions, &last, end, receive)
    }

    /// The first and the last revision in the files of the history; `None` for another family.
    fn revisions(&self, family: Family) -> Result<Option<(i64, i64)>, Error> {
        let (Some(db), Family::Rev) = (&self.listed, family) else { return Ok(None) };
        let mut files = db.live_files().map_err(failed("list its files"))?;
        files.retain(|file| file.column_family_name == family.name());
        let keys = files.iter().flat_map(|file| [&file.start_key, &file.end_key]).flatten();
        let revisions = keys.map(|key| change_of(key).main.0);
        Ok(revisions.clone().min().zip(revisions.max()))
    }

    /// Reports the gap between two keys, with the changes that lookups find in it. A bad block
    /// hides the good ones of other damaged files from an iterator, but not from a lookup.
    fn look_up(
        &self,
        revisions: Option<(i64, i64)>,
        after: &[u8],
        end: Option<&[u8]>,
        receive: &mut Receive<'_>,
    ) -> Result<(), Error> {
        receive(Found::Gap)?;
        let (Some(db), Some((first, last))) = (&self.listed, revisions) else { return Ok(()) };
        let after = change_of(after);
        let end = end.map(change_of);
        for main in (first.max(after.main.0)..=last).take(MAX_LOOKUPS).map(Revision) {
            let first_sub = if main == after.main { after.sub.saturating_add(1) } else { 0 };
            for change in (first_sub..u64::MAX).map(|sub| Change { main, sub }) {
                if end.is_some_and(|end| change >= end) {
                    return Ok(());
                }
                let mut found = None;
                for key in [false, true].map(|tombstone| rev_key(change, tombstone)) {
                    if let Some(Some(value)) = unless_corrupt(get(db, Family::Rev, &key))? {
                        found = Some((key, value));
                    }
                }
                let Some((key, value)) = found else { break };
                receive(Found::Row(&key, &value))?;
                receive(Found::Gap)?;
            }
        }
        Ok(())
    }
}

fn lacks_files(db: &DB) -> Result<bool, Error> {
    let files = db.live_files().map_err(failed("list its files"))?;
    Ok(files.iter().any(|file| !db.path().join(file.name.trim_start_matches('/')).exists()))
}

/// Whether a database has a table file that was created after all those of another.
fn is_newer(db: &DB, other: &DB) -> Result<bool, Error> {
    let newest = |db: &DB| {
        let files = db.live_files().map_err(failed("list its files"));
        files.map(|files| files.into_iter().map(|file| (file.name.len(), file.name)).max())
    };
    Ok(newest(db)? > newest(other)?)
}

fn get(db: &DB, family: Family, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
    let Some(handle) = db.cf_handle(family.name()) else { return Ok(None) };
    db.get_cf(handle, key).map_err(failed_to_read("read"))
}

fn unless_corrupt<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(Error::Corrupt { .. }) => Ok(None),
        result => result.map(Some),
    }
}

/// The position of a revision key; the lowest one for an empty key.
fn change_of(key: &[u8]) -> Change {
    parse_rev_key(key).map(|(change, _)| change).unwrap_or_default()
}

/// A key as a number, in the same order.
fn number_of(family: Family, key: &[u8]) -> u128 {
    if family == Family::Rev {
        let Change { main, sub } = change_of(key);
        return u128::from(main.0.cast_unsigned()) << 64 | u128::from(sub);
    }
    u128::from_be_bytes(std::array::from_fn(|at| key.get(at).copied().unwrap_or_default()))
}

/// The inverse of [`number_of`].
#[allow(clippy::cast_possible_truncation, reason = "the number has two halves")]
fn key_at(family: Family, number: u128) -> Vec<u8> {
    if family == Family::Rev {
        return put_key(Change { main: Revision((number >> 64) as i64), sub: number as u64 })
            .into();
    }
    number.to_be_bytes().into()
}

/// The first number after `bad` that is good. The steps grow slowly, so that they do not pass over
/// the good blocks between two bad ones.
fn first_after(mut bad: u128, is_good: impl Fn(u128) -> bool) -> Option<u128> {
    let mut step = 1;
    let mut good = bad.checked_add(step)?;
    while !is_good(good) {
        bad = good;
        step += step / 4 + 1;
        good = bad.checked_add(step)?;
    }
    while good - bad > 1 {
        let middle = bad.midpoint(good);
        if is_good(middle) {
            good = middle;
        } else {
            bad = middle;
        }
    }
    Some(good)
}

/// Copies a database to `all`, and its table files also to `only_tables`. Returns their names.
fn copy_database(from: &Path, all: &Path, only_tables: &Path) -> io::Result<Vec<String>> {
    OsDisk.create_dir_all(all)?;
    OsDisk.create_dir_all(only_tables)?;
    let mut tables = Vec::new();
    for name in OsDisk.list(from)? {
        let copy = all.join(&name);
        if name == "CURRENT" || name.starts_with("MANIFEST-") {
            copy_readable(&from.join(&name), &copy)?;
        } else if name.ends_with(".sst") {
            copy_readable(&from.join(&name), &copy)?;
            let link = only_tables.join(&name);
            fs::hard_link(&copy, &link).or_else(|_| fs::copy(&copy, &link).map(drop))?;
            tables.push(name);
        }
    }
    Ok(tables)
}

/// Copies a file, with zeros for the sectors that cannot be read.
fn copy_readable(from: &Path, to: &Path) -> io::Result<()> {
    let from = File::open(from)?;
    let to = OsDisk::create_private(to)?;
    let length = from.metadata()?.len();
    let mut sector = [0; SECTOR_BYTES];
    for offset in (0..length).step_by(SECTOR_BYTES) {
        let left = usize::try_from(length - offset).unwrap_or(SECTOR_BYTES);
        let sector = &mut sector[..left.min(SECTOR_BYTES)];
        match from.read_exact_at(sector, offset) {
            Err(error) if disk::is_bad_block(&error) => sector.fill(0),
            read => read?,
        }
        to.write_all_at(sector, offset)?;
    }
    Ok(())
}

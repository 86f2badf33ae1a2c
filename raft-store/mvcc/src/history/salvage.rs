//! Importing what can be read of a damaged state.
//!
//! The history has the only copy of each key, so a bad block does not tell which keys it held. The
//! checksum of the current keys, which is stored with every batch, tells whether any of them counted.

use super::Loader;
use crate::db::meta::{IndexRecord, Meta, STATE, identify};
use crate::db::{Batch, Family, Found, Readable, has_diverged};
use crate::layout::{Change, damaged, decode_lease, parse_lease_key, parse_rev_key};
use crate::{Applied, Error, LoadError, Loss, Mvcc};
use quorate_types::{LogIndex, Revision};
use std::path::Path;

impl Mvcc {
    /// Fills this empty state with all that can be read of the [`crate::RocksDb`] in `root`, which
    /// must not be open and is not changed. It is copied to `scratch`, a directory that the caller
    /// removes. `needed` is the last entry that the log cannot supply: if the database has not applied
    /// it, newer files are read even if it does not list them.
    ///
    /// If there are losses, compact the history before anybody reads it.
    ///
    /// # Errors
    /// A failure other than damage; discard this state then.
    pub fn salvage(
        &self,
        root: &Path,
        scratch: &Path,
        needed: Option<LogIndex>,
    ) -> Result<Vec<Loss>, LoadError> {
        let mut loader = self.load()?;
        let from = Readable::open(root, scratch, needed)?;
        let mut losses = Vec::new();
        if has_diverged(root) {
            losses.push(Loss::Diverged);
        }
        if let Some(files) = from.without_manifest() {
            let file = |name| Loss::File { reason: format!("the state's file {name} is damaged") };
            losses.push(Loss::Manifest);
            losses.extend(files.iter().map(file));
        }
        let recorded = loader.salvage_meta(&from)?;
        if !loader.copy(&from, Family::Auth)? {
            losses.push(Loss::Auth);
        }
        if !loader.copy(&from, Family::Asked)? {
            losses.push(Loss::Requests);
        }
        if !loader.salvage_leases(&from)? {
            losses.push(Loss::Leases);
        }
        let holes = loader.salvage_changes(&from)?;
        let has_holes = !holes.is_empty();
        losses.extend(holes);

        let Loader { mut meta, mut index, last, .. } = loader;
        let last = last.unwrap_or_default().main;
        let has_position = last <= meta.revision && !from.is_lost(Family::Meta, STATE)?;
        if !has_position {
            losses.push(Loss::Position);
            meta.applied = Applied::default();
            meta.revision = meta.revision.max(last);
        }
        let found = index.record();
        if has_position && let Some(recorded) = recorded {
            if (recorded.keys, recorded.checksum) != (found.keys, found.checksum) {
                losses.push(Loss::Keys { expected: recorded.keys, found: found.keys });
            }
        } else if has_holes {
            losses.push(Loss::Unverified);
        }
        index.exempt(recorded);
        self.begin_at(meta, index)?;
        Ok(losses)
    }
}

impl Loader<'_> {
    /// Copies a family as it is. Returns whether all of it could be read.
    fn copy(&mut self, from: &Readable, family: Family) -> Result<bool, Error> {
        let mut is_whole = true;
        from.rows(family, &mut |found| {
            let Found::Row(key, value) = found else {
                is_whole = false;
                return Ok(());
            };
            let mut batch = Batch::default();
            batch.put(family, key.to_vec(), value.to_vec());
            self.state.db().write(&batch)
        })?;
        Ok(is_whole)
    }

    /// Takes over the newest readable metadata. If the rows for format and cluster are lost, they are
    /// written again.
    fn salvage_meta(&mut self, from: &Readable) -> Result<Option<IndexRecord>, Error> {
        self.copy(from, Family::Meta)?;
        let view = self.state.db().view();
        identify(&*view, None)?;
        if view.value(Family::Meta, STATE)?.is_some() {
            self.meta = Meta::load(&*view)?;
        }
        IndexRecord::load(&*view)
    }

    /// Imports the leases; their keys follow from the changes. Returns whether all could be read.
    fn salvage_leases(&mut self, from: &Readable) -> Result<bool, Error> {
        let mut is_whole = true;
        from.rows(Family::Lease, &mut |found| {
            match found {
                Found::Row(key @ [b'l', ..], value) => {
                    let lease = decode_lease(parse_lease_key(key)?, value, key)?;
                    self.lease(lease).map_err(|error| invalid(error, "a lease", key))?;
                }
                Found::Row(..) => {}
                Found::Gap => is_whole = false,
            }
            Ok(())
        })?;
        Ok(is_whole)
    }

    /// Imports the changes, and returns those that are missing.
    fn salvage_changes(&mut self, from: &Readable) -> Result<Vec<Loss>, LoadError> {
        let mut holes = Holes::new(self.meta.compacted);
        from.rows(Family::Rev, &mut |found| {
            let Found::Row(key, value) = found else {
                holes.gap();
                return Ok(());
            };
            holes.change(parse_rev_key(key)?.0);
            self.change(key, value).map_err(|error| invalid(error, "a key-value pair", key))
        })?;
        self.write()?;
        Ok(holes.end(self.meta.revision))
    }
}

fn invalid(error: LoadError, what: &'static str, key: &[u8]) -> Error {
    match error {
        LoadError::State(error) => error,
        _ => damaged(what, key),
    }
}

/// Finds the revisions that a history lacks. Above the compacted revision there is a change for each.
/// Below it, only a gap tells that one may be lost.
struct Holes {
    compacted: Revision,
    last: Change,
    is_in_gap: bool,
    /// From the first gap to the last one.
    gaps: Option<(Revision, Revision)>,
    holes: Vec<(Revision, Revision)>,
}

impl Holes {
    fn new(compacted: Revision) -> Self {
        let last = Change { main: Revision(1), sub: 0 };
        Self { compacted, last, is_in_gap: false, gaps: None, holes: Vec::new() }
    }

    fn gap(&mut self) {
        self.is_in_gap = true;
        self.gaps.get_or_insert((self.last.main, self.last.main)).1 = self.last.main;
    }

    fn change(&mut self, next: Change) {
        let before = std::mem::replace(&mut self.last, next);
        let is_in_gap = std::mem::take(&mut self.is_in_gap);
        if next <= (Change { sub: before.sub + 1, ..before }) {
            return;
        }
        let first = before.main.next().min(next.main);
        let last = if next.sub == 0 { next.main.prev() } else { next.main };
        if first > last || last <= self.compacted && !is_in_gap {
            return;
        }
        match self.holes.last_mut() {
            Some(hole) if first <= self.compacted => hole.1 = last,
            _ => self.holes.push((first, last)),
        }
    }

    fn end(mut self, revision: Revision) -> Vec<Loss> {
        self.change(Change { main: revision.next(), sub: 0 });
        // The last changes of a revision leave no hole when they are lost.
        if self.holes.is_empty() {
            self.holes.extend(self.gaps);
        }
        self.holes.into_iter().map(|(first, last)| Loss::History { first, last }).collect()
    }
}

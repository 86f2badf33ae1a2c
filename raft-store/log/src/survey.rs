//! Reads what is left of a damaged log, without changing it.

mod contents;
mod reader;

use crate::error::{DiskError, Error};
use crate::metainfo_file::MetainfoFile;
use crate::segments::{segment_path, sequence_of};
use crate::types::{Entry, Identity, LogId};
use bytes::Bytes;
use quorate_seams::Disk;
use quorate_seams::disk::Open;
use quorate_types::LogIndex;
use reader::Reader;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::path::Path;

/// What can be read of a log, and what is lost.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Survey {
    /// The owner of the log; `None` if that is lost.
    pub identity: Option<Identity>,
    /// See [`crate::RaftLog::incarnation`].
    pub incarnation: u64,
    /// The readable entries by index, including purged ones that are still on disk.
    pub entries: Vec<Entry>,
    /// The last index that is purged or affected by damage. The entries after it are complete. One
    /// up to it may be missing, or may have been replaced by an entry that is lost.
    pub intact_after: Option<LogIndex>,
    /// The last entry of the log, readable or not; a lower bound unless `is_end_known`.
    pub last: Option<LogId>,
    /// Whether it is certain that no acknowledged entry followed `last`.
    pub is_end_known: bool,
    /// The newest commit position that is readable.
    pub committed: Option<LogId>,
    /// The newest vote that is readable.
    pub vote: Option<Bytes>,
    /// Whether it is certain that no later vote was acknowledged.
    pub is_vote_known: bool,
    /// The segments in which damage was found.
    pub damaged_segments: BTreeSet<u64>,
    /// The highest numbers that the log has used.
    pub(crate) used: Counters,
}

/// Numbers that a log never uses twice.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counters {
    pub(crate) segment: u64,
    pub(crate) group: u64,
    pub(crate) openings: u64,
}

impl Survey {
    /// Reads a log that is not open, damaged or not, into memory. Blocks, and changes nothing.
    ///
    /// # Errors
    /// [`Error::Io`] for failures other than bad blocks; [`Error::Version`]; [`Error::Damaged`] if
    /// the directory has segments of several logs.
    pub fn read(disk: &dyn Disk, dir: &Path) -> Result<Self, Error> {
        let names = disk.list(dir).map_err(DiskError::of("listing", dir))?;
        let mut reader = Reader::default();
        for sequence in names.iter().filter_map(|name| sequence_of(name, ".log")) {
            reader.read_segment(disk, &segment_path(dir, sequence), sequence)?;
        }
        Ok(reader.finish(MetainfoFile::read(dir, |path| disk.open(path, Open::Read))?))
    }

    /// The readable entries after an index; with `None` all of them.
    #[must_use]
    pub fn entries_after(&self, index: Option<LogIndex>) -> &[Entry] {
        &self.entries[self.entries.partition_point(|entry| Some(entry.id.index) <= index)..]
    }

    /// The indexes after this one, and up to that of `last`, whose entries are not readable.
    #[must_use]
    pub fn gaps_after(&self, index: Option<LogIndex>) -> Vec<RangeInclusive<u64>> {
        let readable = self.entries_after(index).iter().map(|entry| entry.id.index.0);
        let end = self.last.map(|last| last.index.0.saturating_add(1));
        let mut next = index.map_or(0, |index| index.0.saturating_add(1));
        let mut gaps = Vec::new();
        for found in readable.chain(end) {
            if found > next {
                gaps.push(next..=found - 1);
            }
            next = found.saturating_add(1);
        }
        gaps
    }
}

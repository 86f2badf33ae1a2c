//! Replaces a damaged log by one new segment.
//!
//! The segment is complete before it gets its name, and does not continue the old ones. So a crash
//! leaves the old log, the new one, or a damaged log whose survey finds the new content.

use crate::error::{DiskError, Error};
use crate::format::{CarriedState, Frame, encoded_len};
use crate::log::RaftLog;
use crate::segments::{LogDirectory, Tail, sequence_of, write_segment};
use crate::survey::{Counters, Survey};
use crate::types::{Entry, LogId, Options};
use bytes::Bytes;
use quorate_seams::SharedDisk;
use quorate_types::LogIndex;
use std::path::Path;

const SUFFIX: &str = ".damaged";
/// Offsets in a segment have 32 bits.
const MAX_BYTES: usize = 3 << 30;

impl Survey {
    /// Replaces the log that was surveyed by one with this vote, and these entries after `purged`,
    /// and opens it. It keeps its incarnation. Damaged segments stay as `*.damaged`, in place of
    /// earlier ones. Blocks.
    ///
    /// # Errors
    /// [`Error::Gap`], [`Error::TooLarge`] and, if the owner is unknown, [`Error::Damaged`] change
    /// nothing. Otherwise as [`RaftLog::open`].
    pub fn rewrite(
        &self,
        disk: SharedDisk,
        dir: &Path,
        options: Options,
        vote: Bytes,
        purged: Option<LogId>,
        entries: Vec<Entry>,
    ) -> Result<RaftLog, Error> {
        let identity = self.identity.ok_or_else(|| Error::Damaged {
            path: dir.to_path_buf(),
            offset: 0,
            reason: "no file names the owner of the log",
        })?;
        let options = Options { birth: self.incarnation, ..options };
        let directory = LogDirectory { disk, path: dir.to_path_buf(), identity, options };
        let carried = CarriedState {
            openings: self.used.openings,
            first: 0,
            last: purged,
            purged,
            committed: purged,
            vote: Some(vote),
        };
        let frames = self.frames(purged, entries)?;
        let Counters { segment, group, .. } = self.used;
        // One number is left out, so that no recovery reads on from the old segments.
        let before = Tail { segment: segment + 1, number: group + 1, ..Tail::default() };
        directory.remove_oldest(".spare", 0)?;
        directory.remove_oldest(SUFFIX, 0)?;
        write_segment(&directory, before, &carried, frames)?;
        self.remove_old_segments(&directory)?;
        RaftLog::open(directory.disk, dir, identity, options)
    }

    fn frames(&self, purged: Option<LogId>, entries: Vec<Entry>) -> Result<Vec<Frame>, Error> {
        let mut previous = purged;
        for entry in &entries {
            let found = entry.id.index;
            let expected = previous.map_or(found, |id| LogIndex(id.index.0 + 1));
            if found != expected {
                return Err(Error::Gap { expected, found });
            }
            previous = Some(entry.id);
        }
        let has_committed = entries.iter().any(|entry| Some(entry.id) == self.committed);
        let mut frames: Vec<Frame> = entries.into_iter().map(Frame::Entry).collect();
        if has_committed {
            frames.push(Frame::Committed(self.committed));
        }
        let bytes = frames.iter().map(encoded_len).sum();
        if bytes > MAX_BYTES {
            return Err(Error::TooLarge { bytes, limit: MAX_BYTES });
        }
        Ok(frames)
    }

    fn remove_old_segments(&self, directory: &LogDirectory) -> Result<(), DiskError> {
        let LogDirectory { disk, path: dir, .. } = directory;
        let names = disk.list(dir).map_err(DiskError::of("listing", dir))?;
        let sequences = names.iter().filter_map(|name| sequence_of(name, ".log"));
        for sequence in sequences.filter(|sequence| *sequence <= self.used.segment) {
            let path = directory.segment_path(sequence);
            let removed = if self.damaged_segments.contains(&sequence) {
                disk.rename(&path, &dir.join(format!("{sequence:020}{SUFFIX}")))
            } else {
                disk.remove_file(&path)
            };
            removed.map_err(DiskError::of("removing", &path))?;
        }
        directory.sync_dir()
    }
}

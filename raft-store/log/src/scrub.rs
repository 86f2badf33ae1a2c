//! Verifies an open log on its device, where it may rot while the page cache still has it right.

use crate::error::{DiskError, Error};
use crate::format::SEGMENT_HEADER;
use crate::log::RaftLog;
use crate::metainfo_file::MetainfoFile;
use crate::recovery::scan::{NextGroup, next_group, read_header};
use crate::recovery::window::Window;
use crate::segments::Tail;
use quorate_types::LogIndex;
use std::io::ErrorKind;

/// Bytes of one read. On some file systems, a write to the same file waits for it.
const READ_BYTES: usize = 64 << 10;

/// Where a scrub continues; the default is the start of the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ScrubPosition(Tail);

/// The result of [`RaftLog::scrub`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Scrubbed {
    /// The log is intact up to here.
    UpTo(ScrubPosition),
    /// The log is intact up to its end.
    All,
    /// The log would not open again; see [`RaftLog::abandon`].
    Damaged {
        /// The sequence number of the segment.
        segment: u64,
        /// What is wrong with it.
        error: Error,
    },
}

impl RaftLog {
    /// Verifies about so many bytes, past the page cache. At the end of the log it verifies the file
    /// `metainfo`, and writes it again if it is damaged. Blocks.
    ///
    /// # Errors
    /// [`Error::Io`] for a failure that is no damage; [`Error::Closed`]; [`Error::Poisoned`].
    pub fn scrub(&self, from: ScrubPosition, bytes: u64) -> Result<Scrubbed, Error> {
        let handle = &*self.handle;
        let first = handle.shared.lock().files.keys().next().copied().unwrap_or_default();
        let mut at = if from.0.segment < first { start_of(first) } else { from.0 };
        let end = handle.shared.metainfo.written();
        let mut budget = bytes;
        while at.segment <= end.segment {
            let last_group = (at.segment == end.segment).then_some(end.group);
            match self.scrub_segment(&mut at, last_group, &mut budget) {
                Ok(()) if budget == 0 => return Ok(Scrubbed::UpTo(ScrubPosition(at))),
                Ok(()) => {}
                // It was purged meanwhile, and may have been recycled.
                Err(_) if !handle.writer.lock().has_segment(at.segment) => {}
                Err(error @ Error::Io { .. }) if !error.is_damage() => return Err(error),
                Err(error) => return Ok(Scrubbed::Damaged { segment: at.segment, error }),
            }
            at = start_of(at.segment + 1);
        }
        let directory = &handle.directory;
        // A file that is being written is not rotting, and a read could see half of a write.
        if !self.has_unsynced_metainfo()
            && MetainfoFile::read(&directory.path, |path| directory.disk.open_uncached(path))?
                .is_none()
            && handle.shared.metainfo.written() == end
        {
            tracing::warn!(
                "the metainfo in {} is damaged: writing it again",
                directory.path.display()
            );
            handle.writer.lock().replace_metainfo(directory)?;
        }
        Ok(Scrubbed::All)
    }

    /// Writes nothing more to a damaged segment, and deletes it once it is no longer needed. Returns
    /// the entry up to which the log must be purged for that; `None` once it is gone. Blocks.
    ///
    /// # Errors
    /// [`Error::Closed`] and [`Error::Poisoned`].
    pub fn abandon(&self, segment: u64) -> Result<Option<LogIndex>, Error> {
        self.handle.writer.lock().abandon(segment)
    }

    /// Follows the chain until the budget is used up, or else through `last_group` or, without one,
    /// to the end of the segment.
    fn scrub_segment(
        &self,
        at: &mut Tail,
        last_group: Option<u64>,
        budget: &mut u64,
    ) -> Result<(), Error> {
        let directory = &self.handle.directory;
        let path = directory.segment_path(at.segment);
        let file = match directory.disk.open_uncached(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                return Err(Error::Damaged { path, offset: 0, reason: "the segment is missing" });
            }
            opened => opened.map_err(DiskError::of("opening", &path))?,
        };
        let mut window = Window::new(&*file, &path)?;
        window.step = READ_BYTES;
        if at.offset == 0 {
            let (header, chain) = read_header(&mut window, at.segment, directory.identity)?;
            *at = Tail { offset: SEGMENT_HEADER as u64, chain, number: header.first_group, ..*at };
        }
        while *budget > 0 && last_group.is_none_or(|last| at.number <= last) {
            match next_group(&mut window, at)? {
                NextGroup::Group { tail, .. } => {
                    *budget = budget.saturating_sub(tail.offset - at.offset);
                    *at = tail;
                }
                NextGroup::End(end) if end.sealed || self.continues_in_next_segment(at) => break,
                NextGroup::End(_) => {
                    let reason = "the checksum chain breaks";
                    return Err(Error::Damaged { path: path.clone(), offset: at.offset, reason });
                }
            }
        }
        Ok(())
    }

    /// For a segment without a seal, as a crash may leave it.
    fn continues_in_next_segment(&self, at: &Tail) -> bool {
        let directory = &self.handle.directory;
        let next = at.segment + 1;
        let Some(file) = self.handle.shared.lock().files.get(&next).cloned() else { return false };
        Window::new(&*file, &directory.segment_path(next))
            .and_then(|mut window| read_header(&mut window, next, directory.identity))
            .is_ok_and(|(header, _)| header.first_group == at.number)
    }
}

fn start_of(segment: u64) -> Tail {
    Tail { segment, ..Tail::default() }
}

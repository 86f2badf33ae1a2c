//! Opening a log: verifies the chain of checksums, cuts off a group torn by a crash, and refuses a
//! damaged log.
//!
//! [`crate::format`] describes how a torn group is distinguished from damage. Nothing is written
//! before the whole log has been verified, and then only after its end.

mod replay;
mod scan;
mod window;

use crate::error::{DiskError, Error};
use crate::format::{CarriedState, Frame, SEGMENT_HEADER};
use crate::segments::{LogDirectory, Segment, Segments, Tail, sequence_of};
use crate::view::LogView;
use quorate_seams::DiskFile;
use replay::{Replay, Replayed};
use scan::ChainEnd;
use std::collections::{BTreeMap, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use window::Window;

/// A log that is verified, durable and open for writing.
#[derive(Debug)]
pub(crate) struct Recovered {
    pub(crate) segments: Segments,
    pub(crate) carried: CarriedState,
    pub(crate) view: LogView,
    pub(crate) files: BTreeMap<u64, Arc<dyn DiskFile>>,
    pub(crate) incarnation: u64,
}

/// Opens the log in a directory, or creates an empty one if there are no segments.
pub(crate) fn open(directory: LogDirectory) -> Result<Recovered, Error> {
    let dir = &directory.path;
    directory.disk.create_dir_all(dir).map_err(DiskError::of("creating directory", dir))?;
    let names = directory.disk.list(dir).map_err(DiskError::of("listing", dir))?;
    let sequences: Vec<u64> = names.iter().filter_map(|name| sequence_of(name, ".log")).collect();
    if sequences.is_empty() {
        create(directory, &names)
    } else {
        recover(directory, &sequences, &names)
    }
}

fn create(directory: LogDirectory, names: &[String]) -> Result<Recovered, Error> {
    remove_spares(&directory, names)?;
    if let Some(parent) = directory.path.parent().filter(|parent| !parent.as_os_str().is_empty()) {
        directory.disk.sync_dir(parent).map_err(DiskError::of("syncing directory", parent))?;
    }
    let carried = CarriedState { openings: 1, ..CarriedState::default() };
    let view = LogView::new(None, 0, VecDeque::new(), directory.options.cache_bytes);
    let incarnation = directory.options.birth;
    let segments = Segments::create(directory, &carried)?;
    let (sequence, file) = segments.active();
    let files = BTreeMap::from([(sequence, Arc::clone(file))]);
    Ok(Recovered { segments, carried, view, files, incarnation })
}

/// Deletes the spare files of an earlier process. If that process ended after a failed sync, their
/// length may be visible but not durable, and another sync would not change that.
fn remove_spares(directory: &LogDirectory, names: &[String]) -> Result<(), Error> {
    for name in names.iter().filter(|name| sequence_of(name, ".spare").is_some()) {
        let path = directory.path.join(name);
        directory.disk.remove_file(&path).map_err(DiskError::of("removing", &path))?;
    }
    Ok(())
}

fn recover(
    mut directory: LogDirectory,
    sequences: &[u64],
    names: &[String],
) -> Result<Recovered, Error> {
    let mut proof = Proof::default();
    for sequence in sequences {
        proof.read_segment(&directory, *sequence)?;
    }
    let proven = proof.check_end(&directory)?;
    let oldest =
        sequences.first().map_or_else(PathBuf::new, |first| directory.segment_path(*first));
    let replayed = std::mem::take(&mut proof.replay).finish();
    let replayed = replayed.map_err(|reason| Error::Damaged { path: oldest, offset: 0, reason })?;
    remove_spares(&directory, names)?;
    proof.settle(&directory, proven)?;
    directory.options.birth = proof.incarnation.unwrap_or_default();
    proof.resume(directory, replayed)
}

/// What the segments read so far have proved.
#[derive(Debug, Default)]
struct Proof {
    tail: Tail,
    replay: Replay,
    list: VecDeque<Segment>,
    files: BTreeMap<u64, Arc<dyn DiskFile>>,
    end: ChainEnd,
    incarnation: Option<u64>,
}

impl Proof {
    fn read_segment(&mut self, directory: &LogDirectory, sequence: u64) -> Result<(), Error> {
        let path = directory.segment_path(sequence);
        let follows = !self.list.is_empty();
        if follows && sequence != self.tail.segment + 1 {
            return Err(self.missing_next(directory));
        }
        let file = directory.open(&path)?;
        let mut window = Window::new(&*file, &path)?;
        let (header, chain) = scan::read_header(&mut window, sequence, directory.identity)?;
        let linked = header.seed == self.tail.chain
            && header.first_group == self.tail.number
            && header.next_index == self.replay.next().unwrap_or(u64::MAX);
        if follows && !linked {
            let path = directory.segment_path(self.tail.segment);
            let reason = "the checksum chain breaks before the next segment";
            return Err(Error::Damaged { path, offset: self.tail.offset, reason });
        }
        if *self.incarnation.get_or_insert(header.incarnation) != header.incarnation {
            let reason = "the segment belongs to another log of this member";
            return Err(Error::Damaged { path, offset: 0, reason });
        }
        let (offset, number) = (SEGMENT_HEADER as u64, header.first_group);
        self.tail = Tail { segment: sequence, offset, chain, number, durable: 0 };
        let capacity = header.capacity;
        self.list.push_back(Segment { sequence, capacity, last_live: None });
        self.end =
            scan::read_groups(&mut window, &mut self.tail, &mut self.replay, &mut self.list)?;
        if self.tail.number == header.first_group {
            let reason = "the first group of the segment is wrong";
            return Err(Error::Damaged { path, offset, reason });
        }
        self.files.insert(sequence, file);
        Ok(())
    }

    /// Proves that no acknowledged group lay beyond the end; returns the last group proved durable.
    fn check_end(&self, directory: &LogDirectory) -> Result<u64, Error> {
        if self.end.sealed {
            return Err(self.missing_next(directory));
        }
        let path = directory.segment_path(self.tail.segment);
        let mut window = Window::new(&**self.last_file(&path)?, &path)?;
        let proven = scan::proven_durable(&mut window, self.tail.segment, self.end.search_from)?;
        if proven >= self.tail.number {
            let reason = "the checksum chain breaks, but a later segment header proves that the \
                          log continued";
            return Err(Error::Damaged { path, offset: self.tail.offset, reason });
        }
        Ok(proven)
    }

    fn missing_next(&self, directory: &LogDirectory) -> Error {
        let path = directory.segment_path(self.tail.segment + 1);
        Error::Damaged { path, offset: 0, reason: "the segment is missing" }
    }

    /// Makes durable what was found, because the previous process may have ended between write and
    /// sync.
    ///
    /// After a failed sync, the kernel considers the pages clean although they were not written. So
    /// the last group is written again, byte for byte, unless it is proved durable.
    fn settle(&mut self, directory: &LogDirectory, proven: u64) -> Result<(), Error> {
        let path = directory.segment_path(self.tail.segment);
        directory.sync_dir()?;
        let file = self.last_file(&path)?;
        if let Some(group) = self.end.last_group.clone().filter(|_| proven + 1 < self.tail.number) {
            let length = usize::try_from(group.end - group.start).unwrap_or(usize::MAX);
            let mut window = Window::new(&**file, &path)?;
            if let Some(bytes) = window.bytes(group.start, length)? {
                file.write_at(group.start, &[bytes]).map_err(DiskError::of("writing", &path))?;
            }
        }
        file.sync_data().map_err(DiskError::of("syncing", &path))?;
        self.tail.durable = self.tail.number - 1;
        if let Some((frames, bytes)) = self.end.torn {
            tracing::warn!(
                file = %path.display(),
                offset = self.tail.offset,
                group = self.tail.number,
                frames,
                bytes,
                "removed a torn write from the end of the raft log; it was never acknowledged"
            );
        }
        Ok(())
    }

    fn resume(self, directory: LogDirectory, replayed: Replayed) -> Result<Recovered, Error> {
        let path = directory.segment_path(self.tail.segment);
        let (cache_bytes, incarnation) = (directory.options.cache_bytes, directory.options.birth);
        let active = Arc::clone(self.last_file(&path)?);
        let Self { tail, list, mut files, .. } = self;
        let Replayed { mut carried, first, slots } = replayed;
        let mut segments = Segments::resume(directory, list, active, tail);
        carried.openings += 1;
        // Written before anything else: after this, the remains of a torn group never match the
        // chain.
        segments.write(&[Frame::State(carried.clone())], &carried)?;
        for retired in segments.retire(carried.purged.map(|id| id.index.0))? {
            files.remove(&retired);
        }
        let (sequence, file) = segments.active();
        files.insert(sequence, Arc::clone(file));
        let view = LogView::new(carried.purged, first, slots, cache_bytes);
        Ok(Recovered { segments, carried, view, files, incarnation })
    }

    fn last_file(&self, path: &Path) -> Result<&Arc<dyn DiskFile>, Error> {
        self.files.get(&self.tail.segment).ok_or_else(|| Error::Damaged {
            path: path.to_path_buf(),
            offset: 0,
            reason: "the segment is missing",
        })
    }
}

//! Opening a log: verifies the chain of checksums, cuts off a group torn by a crash, and refuses a
//! damaged log.
//!
//! [`crate::format`] describes how a torn group is distinguished from damage. Nothing is written
//! before the whole log has been verified, and then only after its end.

mod replay;
pub(crate) mod scan;
mod torn;
pub(crate) mod window;

use crate::error::{DiskError, Error};
use crate::format::{CarriedState, Frame, SEGMENT_HEADER};
use crate::metainfo_file::MetainfoFile;
use crate::segments::{LogDirectory, Segment, Segments, Tail, sequence_of};
use crate::view::LogView;
use quorate_seams::disk::Open;
use quorate_seams::{DiskFile, bug};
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
    pub(crate) metainfo: MetainfoFile,
}

/// Opens the log in a directory, or creates an empty one if there are no segments.
pub(crate) fn open(directory: LogDirectory) -> Result<Recovered, Error> {
    let dir = &directory.path;
    directory.disk.create_dir_all(dir).map_err(DiskError::of("creating directory", dir))?;
    let names = directory.disk.list(dir).map_err(DiskError::of("listing", dir))?;
    let sequences: Vec<u64> = names.iter().filter_map(|name| sequence_of(name, ".log")).collect();
    if sequences.is_empty() { create(directory) } else { recover(directory, &sequences) }
}

fn create(directory: LogDirectory) -> Result<Recovered, Error> {
    remove_spares(&directory)?;
    if let Some(parent) = directory.path.parent().filter(|parent| !parent.as_os_str().is_empty()) {
        directory.disk.sync_dir(parent).map_err(DiskError::of("syncing directory", parent))?;
    }
    let carried = CarriedState { openings: 1, ..CarriedState::default() };
    let view = LogView::new(None, 0, VecDeque::new(), directory.options.cache_bytes);
    let incarnation = directory.options.birth;
    let metainfo = MetainfoFile::create(&directory, directory.metainfo(Tail::default(), &carried))?;
    let segments = Segments::create(directory, &carried)?;
    let (sequence, file) = segments.active();
    let files = BTreeMap::from([(sequence, Arc::clone(file))]);
    Ok(Recovered { segments, carried, view, files, incarnation, metainfo })
}

/// Deletes the spare files of an earlier process. If that process ended after a failed sync, their
/// length may be visible but not durable, and another sync would not change that.
fn remove_spares(directory: &LogDirectory) -> Result<(), DiskError> {
    directory.remove_oldest(".spare", 0)
}

fn recover(mut directory: LogDirectory, sequences: &[u64]) -> Result<Recovered, Error> {
    let mut proof = Proof::default();
    for sequence in sequences {
        proof.read_segment(&directory, *sequence)?;
    }
    let proven = proof.check_end(&directory)?;
    let oldest =
        sequences.first().map_or_else(PathBuf::new, |first| directory.segment_path(*first));
    let replayed = std::mem::take(&mut proof.replay).finish();
    let replayed = replayed.map_err(|reason| Error::Damaged { path: oldest, offset: 0, reason })?;
    remove_spares(&directory)?;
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
        self.list.push_back(Segment { sequence, capacity, last_live: None, is_damaged: false });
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
    fn check_end(&mut self, directory: &LogDirectory) -> Result<u64, Error> {
        if self.end.sealed {
            return Err(self.missing_next(directory));
        }
        let path = directory.segment_path(self.tail.segment);
        let file = Arc::clone(self.last_file(&path)?);
        let mut window = Window::new(&*file, &path)?;
        let mut proven = scan::proven_durable(&mut window, &self.tail, &mut self.end)?;
        let open = |path: &Path| directory.disk.open(path, Open::Read);
        if let Some(metainfo) = MetainfoFile::read(&directory.path, open)?
            && metainfo.identity == directory.identity
            && Some(metainfo.incarnation) == self.incarnation
            && !bug("log-takes-damage-for-a-torn-tail")
        {
            proven = proven.max(metainfo.group);
        }
        if proven >= self.tail.number {
            let reason = "the checksum chain breaks in a write that was durable";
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
        if let Some(end) = self.end.torn {
            torn::cut_off(directory, &**file, self.tail, end)?;
        }
        file.sync_data().map_err(DiskError::of("syncing", &path))?;
        self.tail.durable = self.tail.number - 1;
        Ok(())
    }

    fn resume(self, directory: LogDirectory, replayed: Replayed) -> Result<Recovered, Error> {
        let path = directory.segment_path(self.tail.segment);
        let (cache_bytes, incarnation) = (directory.options.cache_bytes, directory.options.birth);
        let active = Arc::clone(self.last_file(&path)?);
        let Self { tail, list, mut files, .. } = self;
        let Replayed { mut carried, first, slots } = replayed;
        carried.openings += 1;
        let metainfo = MetainfoFile::create(&directory, directory.metainfo(tail, &carried))?;
        let mut segments = Segments::resume(directory, list, active, tail);
        // Written before anything else: after this, the remains of a torn group never match the
        // chain.
        segments.write(&[Frame::State(carried.clone())], &carried, carried.last)?;
        metainfo.write(segments.metainfo(&carried))?;
        for retired in segments.retire(carried.purged.map(|id| id.index.0))? {
            files.remove(&retired);
        }
        let (sequence, file) = segments.active();
        files.insert(sequence, Arc::clone(file));
        let view = LogView::new(carried.purged, first, slots, cache_bytes);
        Ok(Recovered { segments, carried, view, files, incarnation, metainfo })
    }

    fn last_file(&self, path: &Path) -> Result<&Arc<dyn DiskFile>, Error> {
        self.files.get(&self.tail.segment).ok_or_else(|| Error::Damaged {
            path: path.to_path_buf(),
            offset: 0,
            reason: "the segment is missing",
        })
    }
}

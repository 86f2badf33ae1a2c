//! Segment files: writing groups at the tail, starting the next file, recycling purged ones.
//!
//! Invariants: the tail moves only after a sync; a `.log` name appears only on a file whose header
//! and first group are durable; a file is overwritten only after its `.log` name is durably gone.

use crate::error::DiskError;
use crate::format::{
    ALIGN, BLOCK, CarriedState, Encoded, Frame, FrameLocation, GroupHeader, GroupKind, Metainfo,
    SEGMENT_HEADER, SegmentHeader, TRAILER, Trailer, encode_group,
};
use crate::types::{Identity, LogId, Options, Stats};
use quorate_seams::disk::Open;
use quorate_seams::{DiskFile, SharedDisk, bug};
use quorate_types::LogIndex;
use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Room that every segment keeps for its seal.
const SEAL_ROOM: u64 = 64;
/// Segments of at least this length also keep a block for the last trailer.
const LARGE_SEGMENT: u64 = 64 << 10;
/// Bytes of each write of zeros before small groups.
const PREWRITE_PIECE: u64 = 32 << 10;
/// Most bytes of queued calls that make one group, unless a single call is larger.
const GROUP_BYTES: u64 = 8 << 20;

/// Bytes of zeros written after a group in a part of the file that was never written before.
///
/// The file system has reserved that room, but has to record each part durably when it is first
/// written. A sync that only overwrites is faster and its duration varies less.
const PREWRITE_BYTES: u64 = 256 << 10;
static ZEROS: [u8; 64 << 10] = [0; 64 << 10];

/// Position of the next group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tail {
    pub(crate) segment: u64,
    pub(crate) offset: u64,
    pub(crate) chain: u32,
    /// Number of the next group.
    pub(crate) number: u64,
    /// The last group known to be durable.
    pub(crate) durable: u64,
}

/// A segment, and whether entries in it are still needed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Segment {
    pub(crate) sequence: u64,
    pub(crate) capacity: u64,
    /// No entry of the segment that is still in the log has a greater index.
    pub(crate) last_live: Option<u64>,
    /// Then its blocks are not used again.
    pub(crate) is_damaged: bool,
}

/// The directory of one log.
#[derive(Clone, Debug)]
pub(crate) struct LogDirectory {
    pub(crate) disk: SharedDisk,
    pub(crate) path: PathBuf,
    pub(crate) identity: Identity,
    pub(crate) options: Options,
}

#[derive(Debug)]
pub(crate) struct Segments {
    directory: LogDirectory,
    list: VecDeque<Segment>,
    spares: Vec<PathBuf>,
    active: Arc<dyn DiskFile>,
    tail: Tail,
    /// End of the part of the active segment that has ever been written.
    written: u64,
    /// End of the synced groups in the active segment.
    synced: u64,
    pub(crate) stats: Stats,
}

impl LogDirectory {
    pub(crate) fn segment_path(&self, sequence: u64) -> PathBuf {
        segment_path(&self.path, sequence)
    }

    /// Bytes at the end of a segment that groups leave free.
    fn reserve(&self) -> u64 {
        if self.options.segment_bytes >= LARGE_SEGMENT { 2 * BLOCK as u64 } else { SEAL_ROOM }
    }

    /// The metainfo of an open log with this tail and this state.
    pub(crate) fn metainfo(&self, tail: Tail, carried: &CarriedState) -> Metainfo {
        Metainfo {
            identity: self.identity,
            incarnation: self.options.birth,
            openings: carried.openings,
            segment: tail.segment,
            group: tail.durable,
            last: carried.last,
            is_closed: false,
            vote: carried.vote.clone(),
        }
    }

    /// Removes the numbered files with a suffix, except for so many with the highest numbers.
    pub(crate) fn remove_oldest(&self, suffix: &str, kept: usize) -> Result<(), DiskError> {
        let names = self.disk.list(&self.path).map_err(DiskError::of("listing", &self.path))?;
        for name in names.iter().rev().filter(|name| sequence_of(name, suffix).is_some()).skip(kept)
        {
            let path = self.path.join(name);
            self.disk.remove_file(&path).map_err(DiskError::of("removing", &path))?;
        }
        Ok(())
    }

    fn spare_path(&self, sequence: u64) -> PathBuf {
        self.path.join(format!("{sequence:020}.spare"))
    }

    pub(crate) fn sync_dir(&self) -> Result<(), DiskError> {
        if bug("log-skips-directory-sync") {
            return Ok(());
        }
        self.disk.sync_dir(&self.path).map_err(DiskError::of("syncing directory", &self.path))
    }

    pub(crate) fn open(&self, path: &Path) -> Result<Arc<dyn DiskFile>, DiskError> {
        let file = self.disk.open(path, Open::Write);
        Ok(Arc::from(file.map_err(DiskError::of("opening", path))?))
    }
}

pub(crate) fn segment_path(dir: &Path, sequence: u64) -> PathBuf {
    dir.join(format!("{sequence:020}.log"))
}

/// The sequence number in a file name with the suffix.
pub(crate) fn sequence_of(name: &str, suffix: &str) -> Option<u64> {
    let digits = name.strip_suffix(suffix)?;
    let plain = digits.len() == 20 && digits.bytes().all(|byte| byte.is_ascii_digit());
    if plain { digits.parse().ok() } else { None }
}

impl Segments {
    /// The segments of an empty directory; the first is durable on return.
    pub(crate) fn create(
        directory: LogDirectory,
        carried: &CarriedState,
    ) -> Result<Self, DiskError> {
        let (mut list, mut stats) = (VecDeque::new(), Stats::default());
        let tail = Tail { number: 1, ..Tail::default() };
        let mut spares = Vec::new();
        let started = start(&directory, &mut spares, tail, carried, Vec::new(), 0, &mut stats)?;
        list.push_back(started.segment);
        let StartedSegment { file: active, tail, written, .. } = started;
        let synced = tail.offset;
        Ok(Self { directory, list, spares, active, tail, written, synced, stats })
    }

    /// The segments that recovery found, with everything before the tail durable.
    pub(crate) fn resume(
        directory: LogDirectory,
        list: VecDeque<Segment>,
        active: Arc<dyn DiskFile>,
        tail: Tail,
    ) -> Self {
        let (spares, stats) = (Vec::new(), Stats::default());
        let (written, synced) = (tail.offset, tail.offset);
        Self { directory, list, spares, active, tail, written, synced, stats }
    }

    pub(crate) fn active(&self) -> (u64, &Arc<dyn DiskFile>) {
        (self.tail.segment, &self.active)
    }

    /// The file that is written to.
    pub(crate) fn path(&self) -> PathBuf {
        self.directory.segment_path(self.tail.segment)
    }

    /// Most bytes of queued calls that should make one group.
    pub(crate) fn group_bytes(&self) -> usize {
        let bytes = GROUP_BYTES.min(self.directory.options.segment_bytes / 4);
        usize::try_from(bytes).unwrap_or(usize::MAX)
    }

    /// Writes and syncs a group; returns the locations of its entries. `carried` is the state
    /// before it, `last` the last entry after it.
    pub(crate) fn write(
        &mut self,
        frames: &[Frame],
        carried: &CarriedState,
        last: Option<LogId>,
    ) -> Result<Vec<FrameLocation>, DiskError> {
        let mut group = self.encode(frames);
        if self.tail.offset + group.length + self.directory.reserve() > self.capacity() {
            self.rotate(carried, group.length)?;
            group = self.encode(frames);
        }
        let path = self.path();
        let end = self.tail.offset + group.length;
        let trailer =
            Trailer { segment: self.tail.segment, group: self.tail.number, last }.encode();
        let trailer_start = self.trailer_start(end);
        let trailer_end = trailer_start + TRAILER as u64;
        let ahead = self.ahead(trailer_end);
        let mut slices = group.slices();
        zeros(trailer_start - end).for_each(|zeros| slices.push(zeros));
        slices.push(&trailer);
        if group.length > BLOCK as u64 {
            zeros(ahead).for_each(|zeros| slices.push(zeros));
        } else {
            self.prewrite_for_small_groups(trailer_end, trailer_end + ahead)?;
        }
        self.active.write_at(self.tail.offset, &slices).map_err(DiskError::of("writing", &path))?;
        self.written = self.written.max(trailer_end + ahead);
        self.sync(&path)?;
        self.synced = end;
        let places = shifted(&group, self.tail.offset);
        self.stats.groups += 1;
        self.stats.bytes += group.length;
        self.stats.entries += places.len() as u64;
        self.tail = after(self.tail, &group);
        self.account(frames);
        Ok(places)
    }

    /// Fails if a written group has not been synced. Call this before acknowledging anything.
    pub(crate) fn check_synced(&self) -> Result<(), DiskError> {
        if self.tail.offset <= self.synced {
            return Ok(());
        }
        Err(DiskError::invariant(&self.path(), "only what is synced is acknowledged"))
    }

    /// The metainfo after the last group; `carried` is the state after it.
    pub(crate) fn metainfo(&self, carried: &CarriedState) -> Metainfo {
        self.directory.metainfo(self.tail, carried)
    }

    /// Writes a mark and syncs it: after that, recovery detects the loss of any acknowledged byte.
    pub(crate) fn finish(&mut self) -> Result<(), DiskError> {
        self.write_header(GroupKind::Mark)?;
        self.sync(&self.path())
    }

    /// Removes segments without a live entry from the log; returns their sequence numbers.
    pub(crate) fn retire(&mut self, purged: Option<u64>) -> Result<Vec<u64>, DiskError> {
        let mut retired = Vec::new();
        while let Some(front) = self.list.front().copied() {
            let live = front.last_live.is_some_and(|last| purged.is_none_or(|upto| last > upto));
            if live || front.sequence == self.tail.segment {
                break;
            }
            self.retire_one(front)?;
            self.list.pop_front();
            retired.push(front.sequence);
        }
        Ok(retired)
    }

    /// The segments up to this one that are still in the log.
    pub(crate) fn up_to(&self, sequence: u64) -> impl Iterator<Item = &Segment> {
        self.list.iter().take_while(move |segment| segment.sequence <= sequence)
    }

    /// Marks a segment as damaged, and starts the next one if it is the active one.
    pub(crate) fn abandon(
        &mut self,
        sequence: u64,
        carried: &CarriedState,
    ) -> Result<(), DiskError> {
        for segment in &mut self.list {
            segment.is_damaged |= segment.sequence == sequence;
        }
        if sequence == self.tail.segment {
            self.rotate(carried, 0)?;
            // The first group of a segment has no trailer.
            self.write(&[Frame::State(carried.clone())], carried, carried.last)?;
        }
        Ok(())
    }

    fn retire_one(&mut self, segment: Segment) -> Result<(), DiskError> {
        let from = self.directory.segment_path(segment.sequence);
        let recycle = !segment.is_damaged
            && segment.capacity == self.directory.options.segment_bytes
            && self.spares.len() < self.directory.options.spare_segments;
        if recycle {
            let to = self.directory.spare_path(segment.sequence);
            self.directory.disk.rename(&from, &to).map_err(DiskError::of("renaming", &from))?;
            self.spares.push(to);
        } else if !segment.is_damaged || self.directory.disk.exists(&from) {
            self.directory.disk.remove_file(&from).map_err(DiskError::of("removing", &from))?;
        }
        // One by one, because a crash must never restore an earlier segment while a later one stays
        // removed.
        self.directory.sync_dir()
    }

    fn rotate(&mut self, carried: &CarriedState, room: u64) -> Result<(), DiskError> {
        let Self { directory, spares, stats, .. } = self;
        let started = start(directory, spares, self.tail, carried, Vec::new(), room, stats)?;
        self.write_header(GroupKind::Seal)?;
        self.sync(&self.path())?;
        self.list.push_back(started.segment);
        self.active = started.file;
        self.tail = started.tail;
        self.written = started.written;
        self.synced = self.tail.offset;
        Ok(())
    }

    /// Where the trailer of a group that ends at `end` begins.
    fn trailer_start(&self, end: u64) -> u64 {
        let last_possible = (self.capacity() - TRAILER as u64) / ALIGN * ALIGN;
        (end + SEAL_ROOM).next_multiple_of(BLOCK as u64).min(last_possible)
    }

    /// Number of zeros to write after a trailer that ends at `end`.
    fn ahead(&self, end: u64) -> u64 {
        if end <= self.written {
            0
        } else {
            PREWRITE_BYTES.min(self.capacity().saturating_sub(end))
        }
    }

    /// Writes zeros in small pieces. Linux caches a file in folios as large as the writes that create
    /// them, and each later write and sync walks through all blocks of its folio.
    fn prewrite_for_small_groups(&self, mut start: u64, end: u64) -> Result<(), DiskError> {
        while start < end {
            let next = (start + 1).next_multiple_of(PREWRITE_PIECE).min(end);
            let piece: Vec<_> = zeros(next - start).collect();
            self.active.write_at(start, &piece).map_err(DiskError::of("writing", &self.path()))?;
            start = next;
        }
        Ok(())
    }

    fn encode(&self, frames: &[Frame]) -> Encoded {
        encode_group(header(self.tail, GroupKind::Group), frames)
    }

    fn write_header(&self, kind: GroupKind) -> Result<(), DiskError> {
        let path = self.path();
        let (bytes, _) = header(self.tail, kind).encode();
        self.active.write_at(self.tail.offset, &[&bytes]).map_err(DiskError::of("writing", &path))
    }

    fn sync(&mut self, path: &Path) -> Result<(), DiskError> {
        self.stats.syncs += 1;
        if bug("log-skips-sync") {
            return Ok(());
        }
        let synced = self.active.sync_data().map_err(DiskError::of("syncing", path));
        if bug("log-ignores-failed-sync") { Ok(()) } else { synced }
    }

    fn capacity(&self) -> u64 {
        self.list.back().map_or(0, |segment| segment.capacity)
    }

    fn account(&mut self, frames: &[Frame]) {
        for frame in frames {
            track(&mut self.list, frame);
        }
    }
}

/// Updates which segments have live entries; the frame is in the last segment of the list.
pub(crate) fn track(list: &mut VecDeque<Segment>, frame: &Frame) {
    match frame {
        Frame::Entry(entry) => {
            if let Some(segment) = list.back_mut() {
                segment.last_live = Some(entry.id.index.0);
            }
        }
        Frame::Truncate(last_kept) => {
            for segment in list {
                segment.last_live = live_after(segment.last_live, *last_kept);
            }
        }
        Frame::State(_) | Frame::Vote(_) | Frame::Committed(_) | Frame::Purge(_) => {}
    }
}

fn live_after(last_live: Option<u64>, last_kept: Option<LogIndex>) -> Option<u64> {
    Some(last_live?.min(last_kept?.0))
}

fn zeros(length: u64) -> impl Iterator<Item = &'static [u8]> {
    let most = ZEROS.len() as u64;
    let starts = (0..length).step_by(ZEROS.len());
    starts.map(move |start| {
        let length = usize::try_from(most.min(length - start)).unwrap_or(0);
        &ZEROS[..length]
    })
}

struct StartedSegment {
    segment: Segment,
    file: Arc<dyn DiskFile>,
    tail: Tail,
    written: u64,
}

/// As [`start`], for a log that is not open.
pub(crate) fn write_segment(
    directory: &LogDirectory,
    tail: Tail,
    carried: &CarriedState,
    frames: Vec<Frame>,
) -> Result<(), DiskError> {
    start(directory, &mut Vec::new(), tail, carried, frames, 0, &mut Stats::default()).map(drop)
}

/// Creates the segment after the tail's, durable under its final name. Its first group is a state
/// frame, followed by `frames`.
fn start(
    directory: &LogDirectory,
    spares: &mut Vec<PathBuf>,
    tail: Tail,
    carried: &CarriedState,
    mut frames: Vec<Frame>,
    room: u64,
    stats: &mut Stats,
) -> Result<StartedSegment, DiskError> {
    let sequence = tail.segment + 1;
    frames.insert(0, Frame::State(carried.clone()));
    let length = encode_group(header(tail, GroupKind::Group), &frames).length;
    let needed = SEGMENT_HEADER as u64 + length + room + directory.reserve();
    let capacity = directory.options.segment_bytes.max(needed);
    let BlankFile { path: spare, file, used } =
        blank(directory, spares, sequence, capacity, stats)?;
    let (head, chain) = SegmentHeader {
        identity: directory.identity,
        sequence,
        next_index: carried.last.map_or(u64::MAX, |last| last.index.0.saturating_add(1)),
        first_group: tail.number,
        capacity,
        seed: tail.chain,
        incarnation: directory.options.birth,
    }
    .encode();
    let tail = Tail { segment: sequence, offset: SEGMENT_HEADER as u64, chain, ..tail };
    let group = encode_group(header(tail, GroupKind::Group), &frames);
    let mut slices = vec![&head[..]];
    slices.extend(group.slices());
    file.write_at(0, &slices).map_err(DiskError::of("writing", &spare))?;
    stats.syncs += 1;
    file.sync_data().map_err(DiskError::of("syncing", &spare))?;
    let path = directory.segment_path(sequence);
    directory.disk.rename(&spare, &path).map_err(DiskError::of("renaming", &spare))?;
    directory.sync_dir()?;
    let segment = Segment { sequence, capacity, last_live: None, is_damaged: false };
    let tail = after(tail, &group);
    let written = if used { capacity } else { tail.offset };
    Ok(StartedSegment { segment, file, tail, written })
}

struct BlankFile {
    path: PathBuf,
    file: Arc<dyn DiskFile>,
    /// Whether it is a recycled segment, which was written in full.
    used: bool,
}

/// A file that may be overwritten: a spare of the right size, or a new one.
fn blank(
    directory: &LogDirectory,
    spares: &mut Vec<PathBuf>,
    sequence: u64,
    capacity: u64,
    stats: &mut Stats,
) -> Result<BlankFile, DiskError> {
    if capacity == directory.options.segment_bytes
        && let Some(path) = spares.pop()
    {
        let file = directory.open(&path)?;
        stats.segments_recycled += 1;
        return Ok(BlankFile { path, file, used: true });
    }
    let path = directory.spare_path(sequence);
    if let Some(unfit) = spares.iter().position(|spare| *spare == path) {
        spares.swap_remove(unfit);
        directory.disk.remove_file(&path).map_err(DiskError::of("removing", &path))?;
    }
    let file =
        directory.disk.open(&path, Open::CreateNew).map_err(DiskError::of("creating", &path))?;
    file.allocate(capacity).map_err(DiskError::of("reserving room for", &path))?;
    stats.segments_created += 1;
    Ok(BlankFile { path, file: Arc::from(file), used: false })
}

fn header(tail: Tail, kind: GroupKind) -> GroupHeader {
    GroupHeader {
        kind,
        segment: tail.segment,
        number: tail.number,
        durable: tail.durable,
        length: 0,
        frames: 0,
        previous: tail.chain,
    }
}

fn after(tail: Tail, group: &Encoded) -> Tail {
    Tail {
        offset: tail.offset + group.length,
        chain: group.chain,
        number: tail.number + 1,
        durable: tail.number,
        ..tail
    }
}

fn shifted(group: &Encoded, base: u64) -> Vec<FrameLocation> {
    let base = u32::try_from(base).expect("segments are shorter than 4 GiB");
    let shift = |place: &FrameLocation| FrameLocation { offset: place.offset + base, ..*place };
    group.entries.iter().map(shift).collect()
}

//! Finds the groups of damaged segments, and decides where the log ended.

use super::contents::Contents;
use super::{Counters, Survey};
use crate::error::{DiskError, Error};
use crate::format::{
    BLOCK, Frame, GROUP_HEADER, GroupHeader, GroupKind, HeaderFault, Metainfo, SEGMENT_HEADER,
    SegmentHeader, Trailer, VERSION, parse_frames, readable_frames,
};
use crate::types::Identity;
use quorate_seams::Disk;
use quorate_seams::disk::{Open, is_bad_block};
use std::collections::BTreeSet;
use std::io;
use std::path::Path;

#[derive(Debug, Default)]
pub(super) struct Reader {
    contents: Contents,
    /// Identity and incarnation.
    owner: Option<(Identity, u64)>,
    /// The segment that is being read.
    segment: u64,
    /// The end of the last complete group or segment header.
    link: Option<Link>,
    /// The frames of an incomplete group after that; they count unless the group was torn.
    incomplete: Vec<Option<Frame>>,
    /// The last group that is proved durable.
    durable: u64,
    /// The newest trailer of the segment.
    trailer: Option<Trailer>,
    is_sealed: bool,
    /// Whether the segment has its header, its full length and no unreadable block.
    is_whole: bool,
    damaged_segments: BTreeSet<u64>,
}

/// What the next group must continue.
#[derive(Clone, Copy, Debug)]
struct Link {
    segment: u64,
    chain: u32,
    number: u64,
}

impl Reader {
    pub(super) fn read_segment(
        &mut self,
        disk: &dyn Disk,
        path: &Path,
        sequence: u64,
    ) -> Result<(), Error> {
        let file = read_blocks(disk, path).map_err(DiskError::of("reading", path))?;
        self.segment = sequence;
        self.trailer = None;
        self.is_sealed = false;
        let header = self.read_header(path, &file.bytes)?;
        self.is_whole =
            !file.has_bad_blocks && header.is_some_and(|it| it.capacity == file.bytes.len() as u64);
        if !self.is_whole {
            self.damaged_segments.insert(sequence);
        }
        let mut offset = SEGMENT_HEADER;
        while offset < file.bytes.len() {
            offset += GROUP_HEADER + self.read_record(&file.bytes[offset..]);
        }
        Ok(())
    }

    fn read_header(&mut self, path: &Path, bytes: &[u8]) -> Result<Option<SegmentHeader>, Error> {
        let path = path.to_path_buf();
        match bytes.first_chunk().map(SegmentHeader::decode) {
            Some(Ok((header, chain))) if header.sequence == self.segment => {
                let owner = (header.identity, header.incarnation);
                if *self.owner.get_or_insert(owner) != owner {
                    let reason = "the segment belongs to another log";
                    return Err(Error::Damaged { path, offset: 0, reason });
                }
                self.continue_at(header.seed, header.first_group);
                self.link = Some(Link { segment: self.segment, chain, number: header.first_group });
                // A segment gets its name only once its first group is durable.
                self.durable = self.durable.max(header.first_group);
                Ok(Some(header))
            }
            Some(Err(HeaderFault::Version(found))) => {
                Err(Error::Version { path, found, supported: VERSION })
            }
            _ => Ok(None),
        }
    }

    /// Reads the header or trailer that the bytes begin with, if any. Returns the bytes to skip
    /// after it.
    fn read_record(&mut self, bytes: &[u8]) -> usize {
        if let Some(trailer) = Trailer::decode(bytes)
            && trailer.segment == self.segment
            && self.trailer.is_none_or(|known| known.group < trailer.group)
        {
            self.durable = self.durable.max(trailer.durable());
            self.trailer = Some(trailer);
        }
        let Some((header, chain)) = GroupHeader::decode(bytes) else { return 0 };
        if header.segment != self.segment {
            return 0;
        }
        self.durable = self.durable.max(header.durable);
        self.is_sealed |= header.kind == GroupKind::Seal;
        if header.kind != GroupKind::Group {
            return 0;
        }
        self.continue_at(header.previous, header.number);
        let rest = &bytes[GROUP_HEADER..];
        let body = rest.get(..header.length as usize).unwrap_or(rest);
        match parse_frames(body, header.frames, chain) {
            Ok((frames, chain)) => {
                frames.into_iter().for_each(|at| self.contents.apply(at.frame));
                let number = header.number.saturating_add(1);
                self.link = Some(Link { segment: self.segment, chain, number });
            }
            Err(_) => self.incomplete = readable_frames(body, header.frames, chain),
        }
        body.len().next_multiple_of(GROUP_HEADER)
    }

    /// Notes a gap unless the group with this number continues the chain.
    fn continue_at(&mut self, chain: u32, number: u64) {
        if self.link.is_some_and(|link| link.chain == chain && link.number == number) {
            self.incomplete.clear();
        } else {
            self.gap();
        }
    }

    fn gap(&mut self) {
        for frame in std::mem::take(&mut self.incomplete) {
            match frame {
                Some(frame) => self.contents.apply(frame),
                None => self.contents.gap(),
            }
        }
        self.contents.gap();
        self.damaged_segments.extend(self.link.map(|link| link.segment));
    }

    pub(super) fn finish(mut self, metainfo: Option<Metainfo>) -> Survey {
        // Releases that do not know the file leave an outdated one behind.
        let metainfo = metainfo.filter(|it| {
            self.owner.is_none_or(|owner| owner == (it.identity, it.incarnation))
                && it.openings >= self.contents.openings
        });
        if let Some(metainfo) = &metainfo {
            self.owner = Some((metainfo.identity, metainfo.incarnation));
            self.durable = self.durable.max(metainfo.group);
        }
        self.find_end(metainfo.as_ref());
        let mut used = Counters {
            segment: self.segment,
            group: self.durable.saturating_add(1),
            openings: self.contents.openings,
        };
        if let Some(metainfo) = metainfo {
            used.segment = used.segment.max(metainfo.segment);
            used.openings = metainfo.openings;
            if !self.contents.is_vote_known
                && let Some(vote) = metainfo.vote
            {
                self.contents.apply(Frame::Vote(vote));
            }
            if !self.contents.is_last_known {
                self.contents.last = self.contents.last.max(metainfo.last);
            }
        }
        Survey {
            identity: self.owner.map(|(identity, _)| identity),
            incarnation: self.owner.map_or(0, |(_, incarnation)| incarnation),
            intact_after: self.contents.intact_after(),
            entries: self.contents.entries.into_values().collect(),
            last: self.contents.last,
            is_end_known: self.contents.is_last_known,
            committed: self.contents.committed,
            vote: self.contents.vote,
            is_vote_known: self.contents.is_vote_known,
            damaged_segments: self.damaged_segments,
            used,
        }
    }

    /// Tells the contents whether groups are lost at the end, and what the last entry was.
    fn find_end(&mut self, metainfo: Option<&Metainfo>) {
        let complete = self.link.map_or(0, |link| link.number.saturating_sub(1));
        let reached = complete.max(self.durable);
        let last_group = if let Some(metainfo) = metainfo
            && metainfo.is_closed
            && metainfo.group == reached
        {
            Some(reached)
        } else if self.is_sealed {
            None
        } else if self.is_whole && complete == reached {
            // Whatever follows is a torn write.
            Some(complete)
        } else {
            self.trailer.map(|trailer| trailer.group).filter(|group| *group >= reached)
        };
        if last_group != Some(complete) {
            self.gap();
        }
        if let Some(metainfo) = metainfo.filter(|it| Some(it.group) == last_group) {
            self.contents.end_with(metainfo.last);
        } else if let Some(trailer) = self.trailer.filter(|it| Some(it.group) == last_group) {
            self.contents.end_with(trailer.last);
        }
    }
}

struct Blocks {
    bytes: Vec<u8>,
    has_bad_blocks: bool,
}

/// Reads a file, with zeros in place of the blocks that the device cannot read.
fn read_blocks(disk: &dyn Disk, path: &Path) -> io::Result<Blocks> {
    let file = disk.open(path, Open::Read)?;
    let mut bytes = vec![0; usize::try_from(file.len()?).map_err(io::Error::other)?];
    let mut has_bad_blocks = false;
    for (block, offset) in bytes.chunks_mut(BLOCK).zip((0..).step_by(BLOCK)) {
        match file.read_at(offset, block) {
            Ok(_) => {}
            Err(error) if is_bad_block(&error) => has_bad_blocks = true,
            Err(error) => return Err(error),
        }
    }
    Ok(Blocks { bytes, has_bad_blocks })
}

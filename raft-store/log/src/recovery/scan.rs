//! Reads one segment group by group, up to the end of its chain of checksums.

use super::replay::Replay;
use super::window::Window;
use crate::error::Error;
use crate::format::{
    ALIGN, Frame, FrameAt, FrameLocation, GROUP_HEADER, GroupHeader, GroupKind, HeaderFault,
    SEGMENT_HEADER, SegmentHeader, Trailer, VERSION, align, parse_frames,
};
use crate::segments::{Segment, Tail, track};
use crate::types::Identity;
use quorate_seams::bug;
use std::collections::VecDeque;
use std::ops::Range;

/// Where and how the chain of a segment ended.
#[derive(Debug, Default)]
pub(crate) struct ChainEnd {
    /// Whether a seal shows that there is a next segment.
    pub(crate) sealed: bool,
    /// The end of the remains of an incomplete group.
    pub(super) torn: Option<u64>,
    /// Where headers of later groups may begin.
    pub(super) search_from: u64,
    /// The last complete group.
    pub(super) last_group: Option<Range<u64>>,
}

pub(crate) enum NextGroup {
    Group { frames: Vec<FrameAt>, start: u64, tail: Tail },
    End(ChainEnd),
}

/// Reads and checks the header of a segment; returns it with the chain value after it.
pub(crate) fn read_header(
    window: &mut Window<'_>,
    sequence: u64,
    expected: Identity,
) -> Result<(SegmentHeader, u32), Error> {
    let path = window.path.to_path_buf();
    let damaged = |reason| Error::Damaged { path: window.path.to_path_buf(), offset: 0, reason };
    let short = damaged("the file is too short for a segment");
    let wrong = damaged("the segment header is wrong");
    let Some(bytes) = window.bytes(0, SEGMENT_HEADER)?.and_then(|it| it.first_chunk()) else {
        return Err(short);
    };
    let (header, chain) = match SegmentHeader::decode(bytes) {
        Ok(decoded) => decoded,
        Err(HeaderFault::Version(found)) => {
            return Err(Error::Version { path, found, supported: VERSION });
        }
        Err(HeaderFault::Magic | HeaderFault::Checksum | HeaderFault::Content) => {
            return Err(wrong);
        }
    };
    if header.identity != expected {
        return Err(Error::Foreign { path, found: header.identity, expected });
    }
    if header.sequence != sequence {
        return Err(wrong);
    }
    if header.capacity != window.length {
        let reason = "the file length differs from the length in its header";
        return Err(Error::Damaged { path, offset: window.length, reason });
    }
    Ok((header, chain))
}

/// Replays every complete group from the tail on and moves the tail after them.
pub(super) fn read_groups(
    window: &mut Window<'_>,
    tail: &mut Tail,
    replay: &mut Replay,
    list: &mut VecDeque<Segment>,
) -> Result<ChainEnd, Error> {
    let mut last_group = None;
    loop {
        match next_group(window, tail)? {
            NextGroup::End(end) => return Ok(ChainEnd { last_group, ..end }),
            NextGroup::Group { frames, start, tail: behind } => {
                for at in &frames {
                    let (place, offset) = place(tail.segment, start, at);
                    replay.apply(&at.frame, place).map_err(|reason| Error::Damaged {
                        path: window.path.to_path_buf(),
                        offset,
                        reason,
                    })?;
                    track(list, &at.frame);
                }
                last_group = Some(tail.offset..behind.offset);
                *tail = behind;
            }
        }
    }
}

/// The highest group number that a header or trailer beyond the end of the chain calls durable.
/// Extends the remains of a torn group to its trailer.
pub(super) fn proven_durable(
    window: &mut Window<'_>,
    tail: &Tail,
    end: &mut ChainEnd,
) -> Result<u64, Error> {
    let mut offset = end.search_from;
    let mut proven = 0;
    while let Some(bytes) = window.bytes(offset, GROUP_HEADER)? {
        offset += ALIGN;
        if let Some((header, _)) = GroupHeader::decode(bytes)
            && header.segment == tail.segment
        {
            proven = proven.max(header.durable);
        } else if let Some(trailer) = Trailer::decode(bytes)
            && trailer.segment == tail.segment
            && !bug("log-takes-damage-for-a-torn-tail")
        {
            proven = proven.max(trailer.durable());
            if trailer.group == tail.number {
                end.torn = Some(offset);
            }
        }
    }
    Ok(proven)
}

pub(crate) fn next_group(window: &mut Window<'_>, tail: &Tail) -> Result<NextGroup, Error> {
    let mut end = ChainEnd { search_from: tail.offset, ..ChainEnd::default() };
    let Some(bytes) = window.bytes(tail.offset, GROUP_HEADER)? else {
        return Ok(NextGroup::End(end));
    };
    let fits = |header: &GroupHeader| {
        header.previous == tail.chain
            && header.segment == tail.segment
            && header.number == tail.number
    };
    let Some((header, chain)) = GroupHeader::decode(bytes).filter(|(header, _)| fits(header))
    else {
        return Ok(NextGroup::End(end));
    };
    end.sealed = header.kind == GroupKind::Seal;
    if header.kind != GroupKind::Group {
        return Ok(NextGroup::End(end));
    }
    let start = tail.offset + GROUP_HEADER as u64;
    let length = usize::try_from(header.length).unwrap_or(usize::MAX);
    let behind = start + align(u64::from(header.length));
    let body = window.bytes(start, length)?;
    let parsed = body.map(|body| parse_frames(body, header.frames, chain));
    let Some(Ok((frames, chain))) = parsed else {
        end.torn = Some(behind);
        // The header itself proves the groups before it durable; nothing inside the torn group can.
        end.search_from = behind;
        return Ok(NextGroup::End(end));
    };
    let tail = Tail { offset: behind, chain, number: tail.number + 1, ..*tail };
    Ok(NextGroup::Group { frames, start, tail })
}

/// The location of an entry, and the offset of any frame in its file.
fn place(segment: u64, start: u64, at: &FrameAt) -> (Option<FrameLocation>, u64) {
    let offset = start + at.offset as u64;
    let place = |payload: usize| {
        Some(FrameLocation {
            segment,
            offset: u32::try_from(offset).ok()?,
            length: u32::try_from(payload).ok()?,
            previous: at.previous,
        })
    };
    match &at.frame {
        Frame::Entry(entry) => (place(entry.payload.len()), offset),
        _ => (None, offset),
    }
}

//! The bytes on disk, format version 1. All integers are little endian.
//!
//! A log is a directory of segments `<sequence as 20 digits>.log` with contiguous sequence numbers,
//! the file `metainfo`, and spare files `<20 digits>.spare` whose content is meaningless. Files
//! `*.torn` and `*.damaged` are kept only for diagnosis. A segment is a header of 128 bytes followed
//! by groups, each aligned to 64 bytes. Except for a mark, a seal and a trailer, the bytes after the
//! last group are meaningless: a recycled file still has its old content.
//!
//! Segment header:
//!
//! | bytes | field |
//! |---|---|
//! | 0..8 | magic `QUORALOG` |
//! | 8..12 | format version, 1 |
//! | 12..16 | CRC-32C of the other 124 bytes, continued from the chain seed |
//! | 16..24 | cluster |
//! | 24..32 | member |
//! | 32..40 | raft group; 0, for stores with several groups later |
//! | 40..48 | sequence number, as in the file name |
//! | 48..56 | index of the next entry when the segment was started; all ones when any may come |
//! | 56..64 | number of the segment's first group |
//! | 64..72 | length of the file |
//! | 72..76 | chain seed: the chain value at the end of the segment before; 0 in the first one |
//! | 76..84 | incarnation: a random number, the same in all segments of a log, drawn when it was created; 0 for none |
//! | 84..128 | zeros |
//!
//! Group header, 64 bytes:
//!
//! | bytes | field |
//! |---|---|
//! | 0..4 | magic `QGRP` |
//! | 4..8 | CRC-32C of bytes 12..64, continued from the chain value before |
//! | 8..12 | the chain value before, so that a header can be checked by itself |
//! | 12 | kind: 1 group, 2 mark, 3 seal |
//! | 13..16 | zeros |
//! | 16..24 | sequence number of the segment |
//! | 24..32 | group number: grows by one with every group of the log |
//! | 32..40 | durable: every group up to this number had been synced when this header was written |
//! | 40..44 | length of the frames in bytes, without the padding to 64 |
//! | 44..48 | number of frames |
//! | 48..64 | zeros |
//!
//! Frame:
//!
//! | bytes | field |
//! |---|---|
//! | 0..4 | length of the body |
//! | 4 | kind |
//! | 5..8 | zeros |
//! | 8..12 | CRC-32C of bytes 0..8 and the body, continued from the chain value before |
//! | 12.. | body |
//!
//! Frame kinds and bodies; an optional log id is one byte 0 or 1 and, in both cases, term `u64` and
//! index `u64` (zeros when absent):
//!
//! | kind | body |
//! |---|---|
//! | 1 state | how often the log was opened `u64`; index of the first entry `u64`; optional log ids last, purged, committed; 0 or 1; vote |
//! | 2 entry | term `u64`, index `u64`, payload |
//! | 3 vote | vote |
//! | 4 committed | optional log id |
//! | 5 truncate | 0 or 1, last kept index `u64` |
//! | 6 purge | term `u64`, index `u64` |
//!
//! Trailer (64 bytes) and `metainfo` (a multiple of 512) are a magic, the CRC-32C of all that
//! follows it, their fields, and zeros. Segments that releases up to 0.3.0 wrote have none.
//!
//! | magic | fields |
//! |---|---|
//! | `QEND` | segment `u64`, group `u64`; optional log id last |
//! | `QMET` | cluster, member, incarnation, openings, segment, group, each `u64`; optional log id last; closed 0 or 1; 0 or 1, length `u16`, vote |
//!
//! # The chain
//!
//! Each checksum continues the one before it, through segment header, group headers and frames and
//! from segment to segment. CRC-32C maps different states to different states under the same bytes,
//! so identical bytes at another position of the chain do not pass: a spliced, shortened or stale
//! frame is detected. Two rules keep stale bytes out for good. Every segment has its own sequence
//! number in its header. And every opening of the log increments a counter in a state frame, which
//! is written and synced before anything else, so that the remains of a torn group never match the
//! chain after it.
//!
//! # Groups, trailers, marks and seals
//!
//! A group is written in one operation and synced before the next one is written. So a crash can
//! tear only the last group, and `durable` in a later header proves that an earlier group was
//! complete. One bad block can erase many small groups together with that proof. So the same write
//! continues with zeros, and a **trailer** at the start of the next block of 4 KiB, which the next
//! group overwrites. (Segments below 64 KiB keep no block free for it: it may be at their very end.)
//!
//! Nothing that is written with a group can prove that its sync has ended. The file **`metainfo`**
//! does: it is overwritten after the sync, and before the acknowledgement. It is itself synced only
//! for a vote, on closing, and by [`crate::RaftLog::sync_metainfo`]. Closing also writes a **mark**
//! after the last group: a header without frames that is not part of the chain.
//!
//! After a group in a part of the file that was never written before, the writer may add zeros.
//! They have no meaning and only reserve room for later groups.
//!
//! A new segment is written completely (header and a state frame) and synced under the name of a
//! spare file, then renamed, then its directory is synced; so a segment that exists has a complete
//! first group. After that, a **seal** is written at the end of the old segment: if a sealed
//! segment has no successor, the successor was lost.
//!
//! # What recovery detects
//!
//! It reads all segments in order. Where the chain ends in the last segment, every 64th byte after
//! that is searched for headers and trailers of this segment. If one of them, or `metainfo`, proves
//! the next group durable, the log is damaged. Otherwise this is the end of the log, and what there
//! is of that group is torn: it is moved to `<group as 20 digits>.torn`, with a warning. A missing or
//! shortened segment is damage too, unless all are missing. A payload that imitates these records
//! can only turn a torn tail into damage.
//!
//! If the power fails before `metainfo` is synced, two kinds of damage to the groups since its last
//! sync look like a torn write: damage to the very last group alone, and damage that extends to the
//! trailer. Not detected either: the whole directory emptied or restored from an older copy. An
//! emptied directory gets a log with another incarnation, by which the other members detect it.

mod encode;
mod fields;
mod frame;
mod group;
mod metainfo;
mod segment;
mod trailer;

pub(crate) use encode::{Encoded, FrameLocation, encode_group, encoded_len, verify_entry};
pub(crate) use frame::{CarriedState, Frame, FrameAt, parse_frames, readable_frames};
pub(crate) use group::{GROUP_HEADER, GroupHeader, GroupKind};
pub(crate) use metainfo::{MAX_METAINFO, Metainfo};
pub(crate) use segment::{HeaderFault, SEGMENT_HEADER, SegmentHeader, VERSION};
pub(crate) use trailer::{TRAILER, Trailer};

/// Groups begin at multiples of this.
pub(crate) const ALIGN: u64 = 64;
/// The unit in which a disk loses data.
pub(crate) const BLOCK: usize = 4096;
/// Bytes of a frame before its body.
pub(crate) const FRAME_HEADER: usize = 12;
/// Bytes of an entry's body before its payload.
pub(crate) const ENTRY_HEAD: usize = 16;

/// The next multiple of [`ALIGN`].
pub(crate) fn align(length: u64) -> u64 {
    length.next_multiple_of(ALIGN)
}

#[cfg(test)]
mod tests;

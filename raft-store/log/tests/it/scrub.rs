//! Damage on the device of an open log.

use crate::damage::{files, history};
use crate::support::{DIR, Model, append, entries, identity, open, segment, wait};
use quorate_log::{Options, RaftLog, ScrubPosition, Scrubbed};
use quorate_seams::disk::read;
use quorate_seams::{Crash, Disk, OsDisk, SimDisk};
use std::path::Path;
use std::sync::Arc;

/// The first damaged segment.
fn scrub(log: &RaftLog) -> Option<u64> {
    let mut position = ScrubPosition::default();
    for _ in 0..1000 {
        match log.scrub(position, 1000).unwrap() {
            Scrubbed::UpTo(next) => position = next,
            Scrubbed::Damaged { segment, .. } => return Some(segment),
            _ => return None,
        }
    }
    panic!("the scrub does not end");
}

#[test]
fn a_segment_that_rots_or_vanishes_is_found_and_abandoned() {
    for sequence in 1..=3 {
        for offset in [Some(20), Some(200), None] {
            let disk = SimDisk::new();
            let log = history(&disk);
            assert_eq!(files(&disk).len(), 3);
            assert_eq!(scrub(&log), None);
            match offset {
                Some(offset) => disk.damage_device(&segment(sequence), offset, b"rot").unwrap(),
                None => disk.remove_file(&segment(sequence)).unwrap(),
            }
            assert_eq!(scrub(&log), Some(sequence));
            let upto = log.abandon(sequence).unwrap().unwrap().0;
            wait(|done| log.purge(log.read(upto..upto + 1)?[0].id, done)).unwrap();
            assert_eq!(log.abandon(sequence).unwrap(), None);
            append(&log, entries(2, 15, 1, 10)).unwrap();
            assert_eq!(scrub(&log), None);
            let reopened = open(&disk.survivor(Crash::LoseAll, 0)).unwrap();
            assert_eq!(Model::of(&reopened), Model::of(&log));
        }
    }
}

#[test]
fn damaged_metainfo_is_written_again() {
    let disk = SimDisk::new();
    let log = history(&disk);
    log.sync_metainfo().unwrap();
    let path = Path::new(DIR).join("metainfo");
    let intact = read(&disk, &path).unwrap();
    disk.damage_device(&path, 30, b"rot").unwrap();
    assert_eq!(scrub(&log), None);
    assert_eq!(read(&disk.survivor(Crash::LoseAll, 0), &path).unwrap(), intact);
}

#[test]
fn direct_reads_at_any_offset_find_an_intact_log_intact() {
    let dir = tempfile::tempdir().unwrap();
    let options = Options { segment_bytes: 200_001, ..Options::default() };
    let log = RaftLog::open(Arc::new(OsDisk), dir.path(), identity(), options).unwrap();
    for (index, size) in (0..).zip([10, 5000, 90_000, 3000, 300_000, 70]) {
        append(&log, entries(1, index, 1, size)).unwrap();
    }
    assert_eq!(scrub(&log), None);
}

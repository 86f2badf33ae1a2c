//! What is read of a damaged log, and the log that replaces it.

use crate::damage::{files, history};
use crate::support::{DIR, Model, append, entries, id, identity, open, segment, small, wait};
use bytes::Bytes;
use quorate_log::{Error, Options, RaftLog, Survey};
use quorate_seams::{Crash, SimDisk};
use quorate_types::LogIndex;
use std::path::Path;

fn survey(disk: &SimDisk) -> Survey {
    Survey::read(disk, Path::new(DIR)).unwrap()
}

/// The disk after a power failure that has also overwritten a part of a segment.
fn damaged(disk: &SimDisk, sequence: u64, offset: u64, bytes: &[u8]) -> SimDisk {
    let disk = disk.survivor(Crash::LoseAll, 0);
    disk.damage_device(&segment(sequence), offset, bytes).unwrap();
    disk.survivor(Crash::LoseAll, 0)
}

fn open_large(disk: &SimDisk) -> Result<RaftLog, Error> {
    let options = Options { segment_bytes: 64 << 10, ..small() };
    RaftLog::open(disk.shared(), Path::new(DIR), identity(), options)
}

#[test]
fn a_bad_last_block_is_no_torn_tail_even_right_after_a_power_failure() {
    let disk = SimDisk::new();
    let log = open_large(&disk).unwrap();
    let vote = Bytes::from(vec![7; 2000]);
    wait(|done| log.save_vote(vote.clone(), done)).unwrap();
    for index in 0..30 {
        append(&log, entries(1, index, 1, 30)).unwrap();
    }
    for fill in [0, 0xa5] {
        let disk = damaged(&disk, 1, 4096, &[fill; 4096]);
        assert!(open_large(&disk).unwrap_err().is_damage());
        let found = survey(&disk);
        assert!(found.is_end_known && found.is_vote_known);
        assert_eq!(found.vote.as_ref(), Some(&vote));
        assert_eq!(found.gaps_after(None), [found.entries.len() as u64..=29]);
    }
    log.sync_metainfo().unwrap();
    let without_trailer = damaged(&disk, 1, 4096, &[0; 8192]);
    assert!(open_large(&without_trailer).unwrap_err().is_damage());
    let found = survey(&without_trailer);
    assert_eq!((found.last, found.is_end_known), (Some(id(1, 29)), false));
}

#[test]
fn whatever_is_damaged_a_survey_claims_only_what_is_true() {
    let disk = SimDisk::new();
    let log = history(&disk);
    let expected = Model::of(&log);
    log.sync_metainfo().unwrap();
    let crashed = disk.survivor(Crash::LoseAll, 0);
    log.close();
    for (disk, is_closed) in [(crashed, false), (disk, true)] {
        for sequence in 1..=files(&disk).len() as u64 {
            for offset in (0..4096).step_by(29) {
                for length in [1, 512, 4096] {
                    let case = format!("{length} bytes at {offset} of {sequence}, {is_closed}");
                    let found = survey(&damaged(&disk, sequence, offset, &vec![0xa5; length]));
                    assert_eq!(found.vote, expected.vote, "{case}");
                    assert_eq!(found.last, expected.last(), "{case}");
                    assert!(found.is_end_known || !is_closed, "{case}");
                    let after = found.intact_after.max(Some(LogIndex(1)));
                    let intact = expected.entries.iter().filter(|it| Some(it.id.index) > after);
                    assert!(!found.is_end_known || intact.eq(found.entries_after(after)), "{case}");
                }
            }
        }
    }
}

#[test]
fn a_crash_during_a_rewrite_leaves_the_old_content_or_the_new() {
    let disk = SimDisk::new();
    history(&disk).close();
    let disk = damaged(&disk, 1, 1000, &[0; 100]);
    let repair = |disk: &SimDisk| {
        let found = survey(disk);
        assert!(found.is_end_known && found.intact_after <= Some(LogIndex(6)));
        let kept = found.entries_after(Some(LogIndex(6))).to_vec();
        let vote = found.vote.clone().unwrap();
        found.rewrite(disk.shared(), Path::new(DIR), small(), vote, Some(id(2, 6)), kept)
    };
    let expected = Model::of(&repair(&disk.survivor(Crash::KeepAll, 0)).unwrap());
    assert_eq!((expected.entries.len(), expected.last()), (8, Some(id(2, 14))));
    for changes in 0..40 {
        for crash in [Crash::KeepAll, Crash::LoseAll, Crash::Prefix, Crash::Tear] {
            let disk = disk.survivor(Crash::KeepAll, 0);
            disk.power_off_after(changes);
            drop(repair(&disk));
            let disk = disk.crash(crash, changes);
            let log = open(&disk).or_else(|_| repair(&disk)).unwrap();
            assert_eq!(Model::of(&log), expected, "{crash:?} after {changes} changes");
        }
    }
}

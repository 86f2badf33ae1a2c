//! Failed writes, failed syncs, a full disk.

use crate::support::{TIMEOUT, append, entries, fresh, id, open, submit, wait};
use quorate_log::Error;
use quorate_seams::{Crash, SimDisk};

#[test]
fn the_first_failed_sync_ends_all_acknowledgements() {
    let (disk, log) = fresh();
    append(&log, entries(1, 1, 1, 10)).unwrap();
    disk.fail_sync_after(0);
    disk.hold_syncs();
    let first_result = submit(&log, entries(1, 2, 1, 10));
    assert!(disk.wait_for_held_sync(TIMEOUT));
    let second_result = submit(&log, entries(1, 3, 1, 10));
    disk.release_syncs();
    for result in [first_result, second_result] {
        let result = result.recv_timeout(TIMEOUT).unwrap();
        assert!(matches!(result, Err(Error::Poisoned { .. })), "{result:?}");
    }
    let late = wait(|done| log.save_vote("late".into(), done));
    assert!(matches!(late, Err(Error::Poisoned { .. })), "the disk works again, the log must not");
    assert!(matches!(log.save_committed(None), Err(Error::Poisoned { .. })));
    assert_eq!(log.vote(), None);
    log.close();
    let log = open(&disk.crash(Crash::LoseAll, 0)).unwrap();
    assert_eq!(log.state().last, Some(id(1, 1)));
}

#[test]
fn entries_recovered_after_a_failed_sync_are_synced_before_use() {
    let (disk, log) = fresh();
    disk.fail_sync_after(0);
    append(&log, entries(1, 1, 1, 2000)).unwrap_err();
    log.close();
    // Only the process restarts: the page cache still shows bytes that the kernel failed to write.
    let log = open(&disk).unwrap();
    assert_eq!(log.state().last, Some(id(1, 1)));
    let log = open(&disk.crash(Crash::LoseAll, 0)).unwrap();
    assert_eq!(log.state().last, Some(id(1, 1)));
}

#[test]
fn recovered_entries_are_synced_before_a_rotation_at_start() {
    let mut rotated = 0;
    for size in (3000..3800).step_by(32) {
        let (disk, log) = fresh();
        disk.hold_syncs();
        let _result = submit(&log, entries(1, 1, 1, size));
        assert!(disk.wait_for_held_sync(TIMEOUT));
        // The process dies between write and sync; the machine dies during the next start.
        let found = disk.survivor(Crash::KeepAll, 0);
        disk.release_syncs();
        let probe = open(&found.survivor(Crash::KeepAll, 0)).unwrap();
        if probe.state().last.is_none() {
            // Too large for the rest of the first segment, so the pending sync is that of the next
            // one.
            break;
        }
        rotated += u32::from(probe.stats().segments_created > 0);
        for changes in 0..12 {
            let found = found.survivor(Crash::KeepAll, 0);
            found.power_off_after(changes);
            let shown = open(&found).is_ok();
            let last = open(&found.crash(Crash::LoseAll, 0)).unwrap().state().last;
            assert!(last == Some(id(1, 1)) || (last.is_none() && !shown), "{size} {changes}");
        }
    }
    assert!(rotated > 0, "some size leaves no room for the first group of a start");
}

#[test]
fn a_spare_whose_length_a_failed_sync_lost_is_not_used_again() {
    for count in 0..12 {
        let (disk, log) = fresh();
        disk.fail_sync_after(count);
        let mut last = (1..20).take_while(|index| append(&log, entries(1, *index, 1, 900)).is_ok());
        assert!(last.by_ref().count() < 19, "a sync has failed");
        log.close();
        // Only the process restarts: the page cache still shows bytes that the kernel failed to
        // write.
        let log = open(&disk).unwrap();
        let next = log.state().last.map_or(1, |last| last.index.0 + 1);
        for index in next..next + 20 {
            append(&log, entries(1, index, 1, 900)).unwrap();
        }
        let log = open(&disk.crash(Crash::LoseAll, 0)).unwrap();
        assert_eq!(log.state().last, Some(id(1, next + 19)), "{count}");
    }
}

#[test]
fn a_full_disk_is_named_and_nothing_acknowledged_is_lost() {
    let disk = SimDisk::new();
    disk.set_capacity(2 * 4096 + 600);
    let log = open(&disk).unwrap();
    let mut acknowledged = 0;
    let error = loop {
        match append(&log, entries(1, acknowledged + 1, 1, 500)) {
            Ok(()) => acknowledged += 1,
            Err(error) => break error,
        }
    };
    assert!(acknowledged > 5);
    assert!(matches!(error, Error::Poisoned { .. }));
    let text = error.to_string();
    assert!(text.contains("disk is full") && text.contains("00000000000000000003"), "{text}");
    log.close();
    let disk = disk.crash(Crash::LoseAll, 0);
    let log = open(&disk).unwrap();
    assert_eq!(log.state().last, Some(id(1, acknowledged)));
    append(&log, entries(1, acknowledged + 1, 1, 500)).unwrap();
}

#[test]
fn bit_rot_in_an_entry_is_a_read_error() {
    let (disk, log) = fresh();
    append(&log, entries(1, 1, 1, 900)).unwrap();
    append(&log, entries(1, 2, 1, 900)).unwrap();
    assert_eq!(log.read(1..2).unwrap().len(), 1);
    for offset in 0..4096 {
        disk.flip_bit(&crate::support::segment(1), offset, 3).unwrap();
    }
    let error = log.read(1..2).unwrap_err();
    assert!(matches!(error, Error::Damaged { .. }), "{error}");
    assert_eq!(log.read(2..3).unwrap().len(), 1, "the newest entry is in memory");
}

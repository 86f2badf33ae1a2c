//! Freeing the space of deleted keys in RocksDB.
//!
//! RocksDB deletes a key by writing a tombstone. The space is free only once the file with the
//! tombstone has been compacted with the file that holds the key. RocksDB does that by itself only
//! when there are too many or too large files. So without this module, compacted history keeps its
//! space for as long as little is written.

use super::rocks::{Opened, failed};
use super::stall::number;
use crate::Error;
use crate::db::Family;
use rocksdb::properties::BACKGROUND_ERRORS;
use rocksdb::{BottommostLevelCompaction, CompactOptions, LiveFile};

/// Bytes of the lowest level that are rewritten at a time; the work can be stopped between two
/// pieces.
const STEP_BYTES: usize = 64 * 1024 * 1024;

/// Rewrites all files without their deleted keys, piece by piece, while `go_on` returns true.
pub(super) fn rewrite(opened: &Opened, go_on: &dyn Fn() -> bool) -> Result<(), Error> {
    let files = opened.db.live_files().map_err(failed("list its files"))?;
    // Does not block RocksDB's automatic compactions, which writers would have to wait for.
    let mut options = CompactOptions::default();
    options.set_exclusive_manual_compaction(false);
    // What was deleted while a view was held has sunk to the lowest level together with its tombstone.
    options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
    // RocksDB's C API drops the status of a compaction.
    let failures = number(&opened.db, BACKGROUND_ERRORS)?;
    for family in Family::ALL {
        let mut start: Option<Vec<u8>> = None;
        let ends = boundaries(&files, family).into_iter().map(Some);
        for end in ends.chain([None]) {
            if !go_on() {
                return Ok(());
            }
            let (from, to) = (start.as_deref(), end.as_deref());
            opened.db.compact_range_cf_opt(opened.family(family), from, to, &options);
            if number(&opened.db, BACKGROUND_ERRORS)? > failures {
                return Err(not_rewritten(opened));
            }
            start = end.map(|end| [&end[..], &[0]].concat());
        }
    }
    // After an earlier failure, RocksDB may not even have tried.
    if failures > 0 {
        let left = opened.db.live_files().map_err(failed("list its files"))?;
        if left.iter().any(|left| files.iter().any(|file| file.name == left.name)) {
            return Err(not_rewritten(opened));
        }
    }
    Ok(())
}

fn not_rewritten(opened: &Opened) -> Error {
    let reason = format!(
        "its files could not be rewritten, usually because the disk is full; {} has the cause",
        opened.db.path().join("LOG").display()
    );
    Error::Database { operation: "defragment", reason }
}

/// The last keys of the pieces of a family, taken from the files of its lowest level.
fn boundaries(files: &[LiveFile], family: Family) -> Vec<Vec<u8>> {
    let of = || files.iter().filter(|file| file.column_family_name == family.name());
    let lowest = of().map(|file| file.level).max();
    let mut files: Vec<_> =
        of().filter(|file| file.level > 0 && Some(file.level) == lowest).collect();
    files.sort_by(|one, other| one.start_key.cmp(&other.start_key));
    let mut bytes = 0;
    let mut boundaries = Vec::new();
    for file in files {
        bytes += file.size;
        if bytes >= STEP_BYTES {
            boundaries.extend(file.end_key.clone());
            bytes = 0;
        }
    }
    boundaries
}

/// Estimated bytes of deleted and overwritten keys; each one counts as an average key of its
/// family.
pub(super) fn garbage(opened: &Opened) -> Result<u64, Error> {
    let files = opened.db.live_files().map_err(failed("list its files"))?;
    let mut garbage = 0;
    for family in Family::ALL {
        let (mut size, mut entries, mut removed) = (0, 0, 0);
        for file in files.iter().filter(|file| file.column_family_name == family.name()) {
            size += u64::try_from(file.size).unwrap_or(u64::MAX);
            entries += file.num_entries;
            removed += file.num_deletions;
        }
        let family = opened.family(family);
        for buffered in
            ["rocksdb.num-deletes-active-mem-table", "rocksdb.num-deletes-imm-mem-tables"]
        {
            let found = opened.db.property_int_value_cf(family, buffered);
            removed += found.map_err(failed("estimate its size"))?.unwrap_or_default();
        }
        let each = size / entries.saturating_sub(removed).max(1);
        // The estimate of live data also covers overwritten values, which have newer versions in
        // files of higher levels.
        let live = opened.db.property_int_value_cf(family, "rocksdb.estimate-live-data-size");
        let live = live.map_err(failed("estimate its size"))?.unwrap_or(size);
        garbage += removed.saturating_mul(each).min(size).max(size.saturating_sub(live));
    }
    Ok(garbage)
}

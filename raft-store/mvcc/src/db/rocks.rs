//! RocksDB as the database in production; only this module and its siblings use the engine.
//!
//! RocksDB's write-ahead log is off, because the raft log already is one. All families are flushed
//! together, so what survives a crash is the state after some batch.
//!
//! Invariants: only one process can open a directory (RocksDB's lock file). Closing does not flush,
//! so a clean stop and a crash leave the same state. RocksDB alone decides how long a write is
//! delayed while compaction is behind: it adds a delay with every attempt to write, so retrying in
//! a loop instead of waiting would never end.

use super::damage::Damage;
use super::rocks_scrub::Scrubber;
use super::rocks_view::RocksView;
use super::stall::{Waiting, is_held_up, watched};
use super::state_dir::{StateDir, adopt};
use super::{free, inspect};
use crate::Error;
use crate::db::{Batch, Family, ScrubPosition, SharedView, StateDb, View};
use quorate_seams::sync::{Mutex, RwLock};
use rocksdb::checkpoint::Checkpoint;
use rocksdb::properties::{BACKGROUND_ERRORS, LIVE_SST_FILES_SIZE};
use rocksdb::{
    BlockBasedOptions, Cache, ColumnFamily, ColumnFamilyDescriptor, DB, DBCompressionType,
    ErrorKind, FlushOptions, LogLevel, Options, WriteBatch, WriteOptions,
};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// Memory and thread limits of the engine.
#[derive(Clone, Debug)]
pub struct RocksOptions {
    /// Bytes of the block cache, allocated as needed; 32 MiB by default.
    pub block_cache_bytes: usize,
    /// Bytes of write buffers over all families, allocated as needed; 64 MiB by default. A full
    /// buffer is flushed to files; after a crash, its contents are applied again from the log. With
    /// half the size there are twice as many files to compact, and writers of larger values wait
    /// for that.
    pub write_buffer_bytes: usize,
    /// Most open files; 256 by default. Each keeps its index and filter in memory, about a
    /// hundredth of its size.
    pub open_files: i32,
    /// Concurrent background flushes and compactions; 4 by default, one of them for flushes. With
    /// fewer, families are compacted one after the other, and files of the others accumulate
    /// meanwhile.
    pub background_jobs: i32,
}

impl Default for RocksOptions {
    fn default() -> Self {
        Self {
            block_cache_bytes: 32 * 1024 * 1024,
            write_buffer_bytes: 64 * 1024 * 1024,
            open_files: 256,
            background_jobs: 4,
        }
    }
}

/// A RocksDB database in its own directory.
#[derive(Debug)]
pub struct RocksDb {
    state_dir: StateDir,
    options: RocksOptions,
    cache: SharedCache,
    damage: Arc<Damage>,
    active: RwLock<Arc<Opened>>,
    /// Held during a replacement, so that there is only one at a time.
    replacing: Mutex<()>,
    /// Bytes of write buffers at the last call of [`StateDb::release_memory`].
    buffered: AtomicU64,
}

/// An open database. Views hold it, so it is closed when the last of them is dropped.
pub(super) struct Opened {
    // Field order matters: `db` is dropped before `remains`.
    pub(super) db: DB,
    scrubber: Mutex<Scrubber>,
    remains: DirCleanup,
    damage: Arc<Damage>,
}

/// Removes the directory of a replaced database once that is closed.
struct DirCleanup {
    path: PathBuf,
    replaced: AtomicBool,
}

struct SharedCache(Cache);

impl RocksDb {
    /// Opens or creates the database in a directory.
    ///
    /// # Errors
    /// The directory holds something else or has another format ([`Error::Format`], nothing is
    /// changed), is in use, or cannot be opened.
    pub fn open(root: &Path, options: RocksOptions) -> Result<Self, Error> {
        let state_dir = StateDir::open(root)?;
        let cache = SharedCache(Cache::new_lru_cache(options.block_cache_bytes));
        let damage = Arc::new(Damage::new(state_dir.clone()));
        let opened = Opened::open(&state_dir.active()?, &options, &cache, &damage)?;
        // The engine's lock is held now, so no other process can be using what is removed.
        state_dir.sweep()?;
        let active = RwLock::new(Arc::new(opened));
        let (replacing, buffered) = Default::default();
        Ok(Self { state_dir, options, cache, damage, active, replacing, buffered })
    }

    fn opened(&self) -> Arc<Opened> {
        Arc::clone(&self.active.read())
    }

    fn adopt(
        &self,
        path: &Path,
        accept: &mut dyn FnMut(&dyn View) -> Result<(), Error>,
    ) -> Result<Arc<Opened>, Error> {
        let opened = Arc::new(Opened::open(path, &self.options, &self.cache, &self.damage)?);
        accept(&RocksView::of(&opened))?;
        Ok(opened)
    }
}

impl StateDb for RocksDb {
    fn write(&self, batch: &Batch) -> Result<(), Error> {
        let opened = self.opened();
        if !is_held_up(&opened.db) {
            match opened.write(batch, false) {
                // RocksDB has begun to stall writes since the check above.
                Err(error) if error.kind() == ErrorKind::Incomplete => {}
                written => return written.map_err(opened.failed("write")),
            }
        }
        let write = || opened.write(batch, true).map_err(opened.failed("write"));
        watched(&opened.db, Waiting::Write, write)
    }

    fn is_held_up(&self) -> bool {
        is_held_up(&self.opened().db)
    }

    fn view(&self) -> SharedView {
        Arc::new(RocksView::of(&self.opened()))
    }

    fn flush(&self) -> Result<(), Error> {
        self.opened().flush()
    }

    fn checkpoint(&self, dir: &Path) -> Result<(), Error> {
        let opened = self.opened();
        opened.flush()?;
        Checkpoint::new(&opened.db)
            .and_then(|checkpoint| checkpoint.create_checkpoint(dir))
            .map_err(failed("create a checkpoint"))
    }

    fn replace(
        &self,
        dir: &Path,
        accept: &mut dyn FnMut(&dyn View) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let _one = self.replacing.lock();
        if !dir.join("CURRENT").exists() {
            return Err(Error::Format {
                path: dir.to_owned(),
                found: "does not contain a database".into(),
                expected: "a checkpoint".into(),
            });
        }
        let path = self.state_dir.next()?;
        adopt(dir, &path)?;
        // After a failure, the next replacement or open removes the directory.
        let opened = self.adopt(&path, accept)?;
        self.state_dir.advance()?;
        let mut active = self.active.write();
        let old = std::mem::replace(&mut *active, opened);
        drop(active);
        old.remains.replaced.store(true, Ordering::Relaxed);
        Ok(())
    }

    fn size(&self) -> Result<u64, Error> {
        let opened = self.opened();
        let files = opened.db.live_files().map_err(failed("list its files"))?;
        let files: u64 =
            files.iter().map(|file| u64::try_from(file.size).unwrap_or(u64::MAX)).sum();
        Ok(files + opened.buffered()?)
    }

    fn family_size(&self, family: Family) -> Result<u64, Error> {
        let opened = self.opened();
        let size = opened.db.property_int_value_cf(opened.family(family), LIVE_SST_FILES_SIZE);
        Ok(size.map_err(failed("report its size"))?.unwrap_or_default())
    }

    fn defragment(&self) -> Result<(), Error> {
        self.defragment_while(&|| true)
    }

    fn defragment_while(&self, go_on: &dyn Fn() -> bool) -> Result<(), Error> {
        let opened = self.opened();
        let rewritten = free::rewrite(&opened, go_on);
        // Its open files would keep their space.
        *opened.scrubber.lock() = Scrubber::default();
        // This error comes first, because it has RocksDB's reason.
        opened.background_error().and(rewritten)
    }

    fn garbage(&self) -> Result<u64, Error> {
        free::garbage(&self.opened())
    }

    fn release_memory(&self) -> Result<(), Error> {
        // The cache does not say what is in use, but evicts the least recently used blocks first.
        let mut cache = self.cache.0.clone();
        cache.set_capacity(cache.get_usage() / 2);
        cache.set_capacity(self.options.block_cache_bytes);
        let opened = self.opened();
        let buffered = opened.buffered()?;
        let growth = buffered.checked_sub(self.buffered.swap(buffered, Ordering::Relaxed));
        if buffered >= IDLE_FLUSH_BYTES && growth.is_some_and(|growth| growth < buffered / 8) {
            opened.flush()?;
        }
        Ok(())
    }

    fn check(&self) -> Result<(), Error> {
        self.damage.check()?;
        let opened = self.opened();
        let errors = opened.db.property_int_value(BACKGROUND_ERRORS);
        match errors.map_err(failed("report its status"))? {
            None | Some(0) => Ok(()),
            Some(_) => opened.background_error(),
        }
    }

    fn scrub(&self, from: ScrubPosition, bytes: usize) -> Result<Option<ScrubPosition>, Error> {
        let opened = self.opened();
        let next = opened.scrubber.lock().step(&opened.db, from, bytes);
        next.map_err(|error| self.damage.record(error))
    }

    fn mark_diverged(&self, reason: &str) -> Result<(), Error> {
        self.state_dir.mark_diverged(reason)
    }

    fn verify_checkpoint(&self, dir: &Path) -> Result<(), Error> {
        inspect::verify(dir).map_err(|error| self.damage.record(error))
    }
}

impl Opened {
    fn open(
        path: &Path,
        options: &RocksOptions,
        cache: &SharedCache,
        damage: &Arc<Damage>,
    ) -> Result<Self, Error> {
        let database = database_options(options)?;
        let mut families = vec![ColumnFamilyDescriptor::new("default", Options::default())];
        for family in Family::ALL {
            let options = family_options(family, &cache.0)?;
            families.push(ColumnFamilyDescriptor::new(family.name(), options));
        }
        let db = DB::open_cf_descriptors(&database, path, families);
        let db = db.map_err(|error| damage.record(failed("open")(error)))?;
        let remains = DirCleanup { path: path.to_owned(), replaced: AtomicBool::new(false) };
        Ok(Self { db, scrubber: Mutex::default(), remains, damage: Arc::clone(damage) })
    }

    /// As [`failed`], and records damage.
    fn failed(&self, operation: &'static str) -> impl FnOnce(rocksdb::Error) -> Error {
        move |error| self.damage.record(failed(operation)(error))
    }

    /// As [`failed_to_read`], and records damage.
    pub(super) fn failed_to_read(
        &self,
        operation: &'static str,
    ) -> impl FnOnce(rocksdb::Error) -> Error {
        move |error| self.damage.record(failed_to_read(operation)(error))
    }

    /// The error of a flush or compaction after which RocksDB accepts no more writes. The binding
    /// shows it only to a writer, so this writes an empty batch.
    fn background_error(&self) -> Result<(), Error> {
        match self.write(&Batch::default(), false) {
            Err(error) if error.kind() == ErrorKind::Incomplete => Ok(()),
            written => written.map_err(self.failed("flush or compact")),
        }
    }

    /// Writes a batch. If RocksDB stalls writes, waits or fails at once, depending on `may_wait`.
    fn write(&self, batch: &Batch, may_wait: bool) -> Result<(), rocksdb::Error> {
        let families = self.families();
        // Each write takes a tag, a family and two lengths besides its key and value.
        let capacity = usize::try_from(batch.bytes()).unwrap_or(0) + 16 * batch.len();
        let mut writes = WriteBatch::with_capacity_bytes(capacity);
        for family in batch.cleared().map(|family| families[family.index()]) {
            writes.delete_range_cf(family, Vec::new(), self.end_of(family)?);
        }
        for (family, key, value) in batch.iter() {
            let family = families[family.index()];
            match value {
                Some(value) => writes.put_cf(family, key, value),
                None => writes.delete_cf(family, key),
            }
        }
        let mut options = WriteOptions::default();
        options.disable_wal(true);
        options.set_no_slowdown(!may_wait);
        self.db.write_opt(writes, &options)
    }

    /// A key above all keys of a family.
    fn end_of(&self, family: &ColumnFamily) -> Result<Vec<u8>, rocksdb::Error> {
        let (mut at, mut end) = (self.db.raw_iterator_cf(family), vec![0xff]);
        at.seek(&end);
        while let Some(key) = at.key() {
            end = vec![0xff; key.len().max(end.len()) + 1];
            at.seek(&end);
        }
        at.status().map(|()| end)
    }

    pub(super) fn family(&self, family: Family) -> &ColumnFamily {
        self.db.cf_handle(family.name()).expect("every family is created when opening")
    }

    /// Bytes of write buffers; empty ones, which have only reserved memory, are not counted.
    fn buffered(&self) -> Result<u64, Error> {
        let mut bytes = 0;
        for family in Family::ALL {
            let entries = |name: &str| {
                let found = self.db.property_int_value_cf(self.family(family), name);
                found.map_err(failed("report its size")).map(Option::unwrap_or_default)
            };
            if entries("rocksdb.num-entries-active-mem-table")? > 0 {
                bytes += entries("rocksdb.cur-size-all-mem-tables")?;
            }
        }
        Ok(bytes)
    }

    /// The column families in the order of [`Family::ALL`].
    pub(super) fn families(&self) -> [&ColumnFamily; Family::ALL.len()] {
        Family::ALL.map(|family| self.family(family))
    }

    fn flush(&self) -> Result<(), Error> {
        let families = self.families();
        let mut options = FlushOptions::new();
        options.set_wait(true);
        let flush = || self.db.flush_cfs_opt(&families, &options).map_err(self.failed("flush"));
        watched(&self.db, Waiting::Flush, flush)
    }
}

impl Drop for DirCleanup {
    fn drop(&mut self) {
        if *self.replaced.get_mut()
            && let Err(error) = std::fs::remove_dir_all(&self.path)
        {
            // Not fatal: the next open removes it.
            tracing::warn!(
                path = %self.path.display(),
                %error,
                "cannot remove the replaced state; the next start removes it"
            );
        }
    }
}

fn database_options(options: &RocksOptions) -> Result<Options, Error> {
    // The binding has no setters for these. Failed background work is not retried, unless the disk
    // was full: requests that wait for it fail, and the member stops with the reason.
    let mut database = Options::default()
        .get_options_from_string("avoid_flush_during_shutdown=true;max_bgerror_resume_count=0")
        .map_err(failed("apply its options"))?;
    database.create_if_missing(true);
    database.create_missing_column_families(true);
    database.set_atomic_flush(true);
    database.set_db_write_buffer_size(options.write_buffer_bytes);
    database.set_max_open_files(options.open_files);
    // By default that limit is divided among 64 shards. A file whose shard is full would be opened,
    // and its index and filter be read, for each lookup.
    database.set_table_cache_num_shard_bits(0);
    database.set_max_background_jobs(options.background_jobs);
    database.set_bytes_per_sync(SYNCED_TOGETHER);
    database.set_keep_log_file_num(2);
    database.set_log_level(LogLevel::Warn);
    database.set_stats_dump_period_sec(0);
    Ok(database)
}

fn family_options(family: Family, cache: &Cache) -> Result<Options, Error> {
    let mut blocks = BlockBasedOptions::default();
    blocks.set_block_cache(cache);
    blocks.set_block_size(BLOCK_BYTES);
    let mut options = Options::default();
    options.set_level_zero_file_num_compaction_trigger(L0_FILES);
    options.set_max_write_buffer_number(WRITE_BUFFERS);
    // The deletions of a sweep make buffers and files of the history overlap all others.
    if family == Family::Rev {
        blocks.set_bloom_filter(10.0, false);
        options.set_memtable_whole_key_filtering(true);
        options.set_memtable_prefix_bloom_ratio(FILTER_RATIO);
    }
    options.set_block_based_table_factory(&blocks);
    options.set_compression_type(DBCompressionType::Lz4);
    // The binding has no setters for these.
    let others = [
        &format!("bottommost_file_compaction_delay={REWRITTEN_AFTER}"),
        // The keys of a batch are sorted, so the position of the last insert is a good hint for the
        // next one.
        "memtable_insert_with_hint_prefix_extractor=rocksdb.CappedPrefix.0",
        // A value that does not fit begins a new block. Otherwise reading a small value would mean
        // reading the large one after it.
        "block_based_table_factory={block_size_deviation=99}",
    ];
    options.get_options_from_string(others.join(";")).map_err(failed("apply its options"))
}

/// Least bytes of write buffers that are flushed because they hardly grow any more.
const IDLE_FLUSH_BYTES: u64 = 4 * 1024 * 1024;

/// Number of bytes of a file after which they are synced to disk. Syncing a whole file at once
/// would delay the raft log, which is synced for every write.
const SYNCED_TOGETHER: u64 = 1024 * 1024;

/// Size of a write buffer's bloom filter, as a fraction of the 64 MiB that RocksDB allows for a
/// buffer: ten bits for each of half a million keys, more than a buffer holds. It is cleared with
/// each new buffer, and small enough for the CPU cache.
const FILTER_RATIO: f64 = 0.01;

/// Seconds before a file is rewritten to drop keys that a snapshot had kept alive. A view always
/// exists, so without a delay RocksDB would rewrite most files right after writing them, and all of
/// them after a start.
const REWRITTEN_AFTER: u32 = 600;

/// Number of files in level 0 that triggers a compaction.
const L0_FILES: i32 = 8;
/// Write buffers per family, including full ones that wait for their flush. With RocksDB's default
/// of two, writes stop whenever one buffer fills up before the previous one is flushed.
const WRITE_BUFFERS: i32 = 4;
/// Bytes that are compressed together. Neighbouring objects resemble each other, and with RocksDB's
/// default of 4 KiB most would be compressed alone.
const BLOCK_BYTES: usize = 16 * 1024;

pub(super) fn failed(operation: &'static str) -> impl FnOnce(rocksdb::Error) -> Error {
    move |error| {
        if error.kind() == ErrorKind::Corruption {
            return Error::Corrupt { reason: error.into_string() };
        }
        // RocksDB's C API reports the system's error only as text.
        let mut reason = error.into_string();
        if reason.contains("No space left on device") {
            reason.push_str(" (the disk is full: free some space)");
        }
        Error::Database { operation, reason }
    }
}

/// As [`failed`], for operations that only read: there, a missing file or a bad sector is damage
/// too, unlike a lack of permissions or of file descriptors.
pub(super) fn failed_to_read(operation: &'static str) -> impl FnOnce(rocksdb::Error) -> Error {
    // RocksDB's C API reports the system's error only as text.
    const LOST: [&str; 2] = ["No such file or directory", "Input/output error"];
    move |error| match failed(operation)(error) {
        Error::Database { reason, .. } if LOST.iter().any(|text| reason.contains(text)) => {
            Error::Corrupt { reason }
        }
        other => other,
    }
}

impl std::fmt::Debug for Opened {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Opened").field("path", &self.remains.path).finish_non_exhaustive()
    }
}

impl std::fmt::Debug for SharedCache {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SharedCache").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::db::Step;
    use rocksdb::WaitForCompactOptions;

    #[test]
    fn files_stay_as_they_are_when_views_come_and_go() {
        let dir = tempfile::tempdir().unwrap();
        let db = RocksDb::open(dir.path(), RocksOptions::default()).unwrap();
        let files = || {
            let files = db.opened().db.live_files().unwrap();
            files.into_iter().map(|file| file.name).collect::<Vec<_>>()
        };
        let mut batch = Batch::default();
        batch.put(Family::Rev, "k", "v");
        let before = db.view();
        db.write(&batch).unwrap();
        db.flush().unwrap();
        let written = files();
        assert_eq!(written.len(), 1);
        db.write(&batch).unwrap();
        let after = db.view();
        drop(before);
        db.opened().db.wait_for_compact(&WaitForCompactOptions::default()).unwrap();
        assert_eq!(files(), written);
        drop(after);
    }

    #[test]
    fn damage_is_found_in_a_cleared_family_because_compaction_still_reads_it() {
        let root = tempfile::tempdir().unwrap();
        let (dir, copy) = (root.path().join("state"), root.path().join("copy"));
        let db = RocksDb::open(&dir, RocksOptions::default()).unwrap();
        let (mut fill, mut clear) = (Batch::default(), Batch::default());
        (0..64).for_each(|key| fill.put(Family::Cur, vec![key], vec![key; 1 << 16]));
        db.write(&fill).unwrap();
        db.flush().unwrap();
        let name = db.opened().db.live_files().unwrap().remove(0).name;
        let file = db.opened().db.path().join(name.trim_start_matches('/'));
        clear.clear(Family::Cur);
        db.write(&clear).unwrap();
        db.checkpoint(&copy).unwrap();
        db.verify_checkpoint(&copy).unwrap();

        let mut bytes = std::fs::read(&file).unwrap();
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        std::fs::write(&file, bytes).unwrap();
        assert!(matches!(db.verify_checkpoint(&copy), Err(Error::Corrupt { .. })));
        assert!(matches!(db.defragment(), Err(Error::Corrupt { .. })));
        drop(db);
        assert!(RocksDb::inspect(&dir, 0).unwrap().damage.unwrap().contains(&name));
    }

    #[test]
    fn files_stay_open_up_to_the_limit() {
        let dir = tempfile::tempdir().unwrap();
        let options = RocksOptions { open_files: 74, ..RocksOptions::default() };
        let db = RocksDb::open(dir.path(), options).unwrap();
        let (opened, keep_files) = (db.opened(), [("disable_auto_compactions", "true")]);
        opened.db.set_options_cf(opened.family(Family::Cur), &keep_files).unwrap();
        for key in 0..60 {
            let mut batch = Batch::default();
            batch.put(Family::Cur, vec![key], "v");
            db.write(&batch).unwrap();
            db.flush().unwrap();
        }
        // From now on, a file that was closed cannot be opened again.
        for file in opened.db.live_files().unwrap() {
            std::fs::remove_file(opened.db.path().join(file.name.trim_start_matches('/'))).unwrap();
        }
        for key in 0..60 {
            assert_eq!(db.view().value(Family::Cur, &[key]).unwrap().unwrap(), "v");
        }
    }

    #[test]
    fn large_scans_bypass_the_block_cache() {
        let dir = tempfile::tempdir().unwrap();
        let db = RocksDb::open(dir.path(), RocksOptions::default()).unwrap();
        let mut batch = Batch::default();
        for key in 0..64_u8 {
            batch.put(Family::Cur, vec![key], vec![key; 1 << 16]);
        }
        db.write(&batch).unwrap();
        db.flush().unwrap();
        let view = db.view();
        let mut keys = Vec::new();
        let mut visit = |key: &[u8], _: &[u8]| {
            keys.push(key[0]);
            Ok(Step::Next)
        };
        view.scan_once(Family::Cur, &[], None, &mut visit).unwrap();
        assert!(db.cache.0.get_usage() < 1 << 16);
        view.scan(Family::Cur, &[], None, &mut visit).unwrap();
        let cached = db.cache.0.get_usage();
        assert!((1 << 20..2 << 20).contains(&cached), "{cached} of 4 MiB");
        assert_eq!(keys, (0..64).chain(0..64).collect::<Vec<_>>(), "each key once a scan");
    }

    #[test]
    fn a_write_that_is_delayed_passes_while_the_delay_lasts() {
        let dir = tempfile::tempdir().unwrap();
        let db = RocksDb::open(dir.path(), RocksOptions::default()).unwrap();
        let mut batch = Batch::default();
        batch.put(Family::Cur, "k", vec![7; 1 << 20]);
        db.write(&batch).unwrap();
        db.flush().unwrap();
        assert!(!db.is_held_up());
        // From now on, a single file slows writes down, and none is compacted.
        let triggers =
            [("level0_slowdown_writes_trigger", "1"), ("level0_file_num_compaction_trigger", "30")];
        let opened = db.opened();
        opened.db.set_options_cf(opened.family(Family::Cur), &triggers).unwrap();
        assert!(db.is_held_up());
        for _ in 0..3 {
            db.write(&batch).unwrap();
        }
        assert!(db.is_held_up(), "nothing has ended the delay");
    }
}

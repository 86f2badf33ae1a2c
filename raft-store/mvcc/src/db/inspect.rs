//! Verifies a RocksDB database without changing it.
//!
//! Opening a database for writing is no way to find out whether it is damaged: RocksDB takes a
//! truncated `MANIFEST` for an older state, and deletes the files that this state does not use.

use super::rocks::{RocksDb, RocksOptions, failed_to_read};
use super::state_dir::StateDir;
use crate::db::meta::{Meta, identify};
use crate::db::{Batch, Family, MemoryDb, StateDb, Step, Visit};
use crate::{Applied, Error};
use rocksdb::{ColumnFamilyDescriptor, DB, Options, ReadOptions};
use std::io::ErrorKind;
use std::path::Path;

/// What [`RocksDb::inspect`] has found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Inspection {
    /// How far the log was applied; the default if the state is empty or that cannot be read.
    pub applied: Applied,
    /// What is wrong, and with which file; `None` if nothing was found.
    pub damage: Option<String>,
    /// Bytes of its table files.
    pub bytes: u64,
    /// Whether the damage is that the state differs from that of the other members.
    pub has_diverged: bool,
}

impl RocksDb {
    /// Looks for damage in a database that is not open. It changes none of its files, except that it
    /// writes `FORMAT`, `ACTIVE` and `CURRENT` again if they are lost and can be derived. Verifies the
    /// checksums of all data if it takes at most `whole_up_to` bytes or if damage was reported while
    /// it was open; otherwise only what is needed to open it. A missing directory is an empty state.
    ///
    /// # Errors
    /// The directory has another format, or cannot be read for a reason other than damage.
    pub fn inspect(root: &Path, whole_up_to: u64) -> Result<Inspection, Error> {
        let mut found = Inspection::default();
        match inspect(root, whole_up_to, &mut found) {
            Err(Error::Corrupt { reason }) => found.damage = Some(reason),
            other => other?,
        }
        Ok(found)
    }
}

fn inspect(root: &Path, whole_up_to: u64, found: &mut Inspection) -> Result<(), Error> {
    let Some(state_dir) = StateDir::find(root)? else { return Ok(()) };
    if let Some(reason) = state_dir.divergence()? {
        found.has_diverged = true;
        found.damage =
            Some(format!("{} (to keep it anyway, delete its file DIVERGED)", reason.trim()));
    }
    let dir = state_dir.active()?;
    found.bytes = table_bytes(&dir)?;
    if found.bytes == 0 && !dir.join("CURRENT").exists() {
        return Ok(());
    }
    let (db, families) = open(&dir, options(RocksOptions::default().open_files))?;
    found.applied = applied(&db)?;
    if found.bytes <= whole_up_to || state_dir.is_marked_damaged() {
        read_all(&db, &families)?;
        // What was reported has passed, or the files were put right.
        state_dir.unmark_damaged()?;
    }
    Ok(())
}

/// Verifies the checksums of all data of the database in a directory.
pub(super) fn verify(dir: &Path) -> Result<(), Error> {
    let (db, families) = open(dir, options(RocksOptions::default().open_files))?;
    read_all(&db, &families)
}

fn table_bytes(dir: &Path) -> Result<u64, Error> {
    let sum = || -> Result<u64, std::io::Error> {
        let mut bytes = 0;
        for entry in std::fs::read_dir(dir)? {
            let entry = entry?;
            if entry.path().extension().is_some_and(|extension| extension == "sst") {
                bytes += entry.metadata()?.len();
            }
        }
        Ok(bytes)
    };
    match sum() {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(0),
        sum => sum.map_err(Error::io("list the directory", dir)),
    }
}

/// The options for [`open`].
pub(super) fn options(open_files: i32) -> Options {
    let mut options = Options::default();
    options.set_max_open_files(open_files);
    options.set_table_cache_num_shard_bits(0);
    options.set_max_file_opening_threads(1);
    // Otherwise iterators skip the blocks of overwritten values.
    options.set_max_sequential_skip_in_iterations(u64::MAX);
    options
}

/// Opens a database for reading, with the families that it has.
pub(super) fn open(dir: &Path, options: Options) -> Result<(DB, Vec<String>), Error> {
    // RocksDB does not name the file in every message.
    let failed = |error| match failed_to_read("open")(error) {
        Error::Corrupt { reason } if !reason.contains(&*dir.to_string_lossy()) => {
            Error::Corrupt { reason: format!("{reason} in {}", dir.display()) }
        }
        other => other,
    };
    let families = DB::list_cf(&options, dir).map_err(failed)?;
    let each = families.iter().map(|name| ColumnFamilyDescriptor::new(name, options.clone()));
    let db = DB::open_cf_descriptors_read_only(&options, dir, each, false).map_err(failed)?;
    Ok((db, families))
}

pub(super) fn applied(db: &DB) -> Result<Applied, Error> {
    let (mut batch, copy) = (Batch::default(), MemoryDb::new());
    read(db, Family::Meta.name(), &[], &mut |key, value| {
        batch.put(Family::Meta, key.to_vec(), value.to_vec());
        Ok(Step::Next)
    })?;
    copy.write(&batch)?;
    let view = copy.view();
    identify(&*view, None)?;
    Ok(Meta::load(&*view)?.applied)
}

fn read_all(db: &DB, families: &[String]) -> Result<(), Error> {
    families.iter().try_for_each(|family| read(db, family, &[], &mut |_, _| Ok(Step::Next)))
}

/// Reads a family from a key on, if the database has it, while `visit` returns [`Step::Next`].
/// RocksDB verifies the checksum of each block.
pub(super) fn read(
    db: &DB,
    family: &str,
    start: &[u8],
    visit: &mut Visit<'_>,
) -> Result<(), Error> {
    let Some(family) = db.cf_handle(family) else { return Ok(()) };
    let mut options = ReadOptions::default();
    options.fill_cache(false);
    // Otherwise iterators skip the blocks of a cleared family, but a compaction still reads them.
    #[allow(deprecated, reason = "the binding does not offer `DB::VerifyChecksum`")]
    options.set_ignore_range_deletions(true);
    let mut at = db.raw_iterator_cf_opt(family, options);
    at.seek(start);
    while let Some((key, value)) = at.item()
        && visit(key, value)? == Step::Next
    {
        at.next();
    }
    at.status().map_err(failed_to_read("verify its files"))
}

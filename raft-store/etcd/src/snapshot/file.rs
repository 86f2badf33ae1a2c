//! A snapshot file, or the database in a data directory.

use super::error::Error;
use super::schema::{KEY, META, STORAGE_VERSION, decode_revision};
use crate::bolt::{Bucket, Database, Item};
use quorate_metrics::Progress;
use quorate_types::Revision;
use ring::digest::{Context, SHA256};
use std::fs::{File, TryLockError};
use std::io::Read;
use std::path::{Path, PathBuf};

/// Bytes of the SHA-256 checksum at the end of a snapshot.
const CHECKSUM: u64 = 32;
/// A database consists of whole pages, so its length is a multiple of the sector size.
const SECTOR: u64 = 512;

/// Receives the key and the value of a pair.
pub(super) type Visit<'a> = dyn FnMut(&[u8], &[u8]) -> Result<(), Error> + 'a;

/// An etcd database, opened for reading.
#[derive(Debug)]
pub struct SnapshotFile {
    pub(super) path: PathBuf,
    pub(super) database: Database<File>,
    /// The data directory that contains it.
    pub(super) data_dir: Option<PathBuf>,
    /// Shows the user how much has been read.
    read: Progress,
}

/// The contents of a snapshot, as printed by `etcdutl snapshot status`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotStatus {
    /// CRC-32C of all bucket names, keys and values.
    pub hash: u32,
    /// The revision of the last change.
    pub revision: Revision,
    /// Number of pairs in all buckets.
    pub total_keys: u64,
    /// Bytes of all pages.
    pub total_bytes: u64,
    /// The storage version, which etcd writes since 3.6; otherwise empty.
    pub version: String,
}

impl SnapshotFile {
    /// Opens a file written by `etcdctl snapshot save`, and verifies its checksum.
    ///
    /// # Errors
    /// The checksum is missing or wrong, or the file is not a bbolt file.
    pub fn open(path: impl Into<PathBuf>) -> Result<Self, Error> {
        let path = path.into();
        check(&path)?;
        Self::open_unchecked(path)
    }

    /// Opens a file that may have no checksum, such as a copy of the database in a data directory.
    ///
    /// # Errors
    /// The file is not a bbolt file.
    pub fn open_unchecked(path: impl Into<PathBuf>) -> Result<Self, Error> {
        let path = path.into();
        let file = File::open(&path).map_err(|source| Error::Io { path: path.clone(), source })?;
        Self::of(file, path)
    }

    fn of(file: File, path: PathBuf) -> Result<Self, Error> {
        let database = Database::open(file);
        let database = database.map_err(|source| Error::Format { path: path.clone(), source })?;
        let read = Progress::new(format!("reading {}", path.display()));
        read.set_total(database.bytes());
        Ok(Self { path, database, data_dir: None, read })
    }

    /// Opens the database in a data directory, and locks it so that no etcd can use it meanwhile.
    ///
    /// # Errors
    /// The directory has no database, an etcd is running on it, or the database is not a bbolt
    /// file.
    pub fn open_data_dir(dir: impl Into<PathBuf>) -> Result<Self, Error> {
        let dir = dir.into();
        let path = dir.join("member").join("snap").join("db");
        let failed = |source| Error::Io { path: path.clone(), source };
        let file = File::open(&path).map_err(failed)?;
        // etcd holds an exclusive lock of the same kind.
        match file.try_lock_shared() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Err(Error::InUse { path: dir }),
            Err(TryLockError::Error(source)) => return Err(failed(source)),
        }
        Ok(Self { data_dir: Some(dir), ..Self::of(file, path)? })
    }

    /// Reads the whole file and summarizes its contents.
    ///
    /// # Errors
    /// The file has invalid contents.
    pub fn status(&self) -> Result<SnapshotStatus, Error> {
        let mut status = SnapshotStatus {
            hash: 0,
            revision: Revision::NONE,
            total_keys: 0,
            total_bytes: self.database.bytes(),
            version: String::new(),
        };
        for (name, bucket) in self.buckets()? {
            status.hash = crc32c::crc32c_append(status.hash, &name);
            self.visit(&bucket, &mut |key, value| {
                status.hash = crc32c::crc32c_append(status.hash, key);
                status.hash = crc32c::crc32c_append(status.hash, value);
                status.total_keys += 1;
                if name == KEY.as_bytes() {
                    status.revision = decode_revision(key)
                        .ok_or_else(|| self.content(KEY, key, "not a valid revision"))?;
                } else if name == META.as_bytes() && key == STORAGE_VERSION {
                    status.version = String::from_utf8_lossy(value).into_owned();
                }
                Ok(())
            })?;
        }
        Ok(status)
    }

    /// The top-level buckets. An etcd has only a few; a file with very many is not from etcd.
    fn buckets(&self) -> Result<Vec<(Vec<u8>, Bucket)>, Error> {
        const MAX_BUCKETS: usize = 1000;
        let failed = |source| self.format(source);
        let mut buckets = Vec::new();
        let mut scan = self.database.scan(&self.database.root()).map_err(failed)?;
        while let Some(item) = scan.next_item().map_err(failed)? {
            match item {
                Item::Bucket(name, bucket) if buckets.len() < MAX_BUCKETS => {
                    buckets.push((name.to_vec(), bucket));
                }
                Item::Bucket(name, _) => {
                    return Err(self.content("", name, "too many buckets"));
                }
                Item::Value(key, _) => {
                    return Err(self.content("", key, "value outside of any bucket"));
                }
            }
        }
        Ok(buckets)
    }

    /// Visits the pairs of a bucket, which may be missing.
    pub(super) fn each(&self, name: &'static str, visit: &mut Visit<'_>) -> Result<(), Error> {
        let found = self.database.bucket(name.as_bytes()).map_err(|source| self.format(source))?;
        found.map_or(Ok(()), |bucket| self.visit(&bucket, visit))
    }

    fn visit(&self, bucket: &Bucket, visit: &mut Visit<'_>) -> Result<(), Error> {
        let failed = |source| self.format(source);
        let mut scan = self.database.scan(bucket).map_err(failed)?;
        while let Some(item) = scan.next_item().map_err(failed)? {
            match item {
                Item::Value(key, value) => {
                    self.read.add((key.len() + value.len()) as u64);
                    visit(key, value)?;
                }
                Item::Bucket(key, _) => {
                    return Err(self.content("", key, "unexpected nested bucket"));
                }
            }
        }
        Ok(())
    }

    fn format(&self, source: crate::bolt::Error) -> Error {
        Error::Format { path: self.path.clone(), source }
    }

    pub(super) fn content(&self, bucket: &'static str, key: &[u8], reason: &str) -> Error {
        let (path, key, reason) = (self.path.clone(), key.to_vec(), reason.into());
        Error::Content { path, bucket, key, reason }
    }
}

/// Verifies the SHA-256 checksum at the end of a file.
fn check(path: &Path) -> Result<(), Error> {
    let _checking = Progress::reading(format!("checking {}", path.display()), path);
    let failed = |source| Error::Io { path: path.to_owned(), source };
    let mut file = File::open(path).map_err(failed)?;
    let length = file.metadata().map_err(failed)?.len();
    if length % SECTOR != CHECKSUM {
        return Err(Error::NoChecksum { path: path.to_owned() });
    }
    let mut digest = Context::new(&SHA256);
    let mut rest = length - CHECKSUM;
    let mut buffer = vec![0; 1024 * 1024];
    while rest > 0 {
        let most = usize::try_from(rest).unwrap_or(usize::MAX).min(buffer.len());
        file.read_exact(&mut buffer[..most]).map_err(failed)?;
        digest.update(&buffer[..most]);
        rest -= most as u64;
    }
    let mut expected = [0; 32];
    file.read_exact(&mut expected).map_err(failed)?;
    let found = digest.finish();
    if found.as_ref() != expected {
        let found = hex::encode(found);
        let expected = hex::encode(expected);
        return Err(Error::Checksum { path: path.to_owned(), found, expected });
    }
    Ok(())
}

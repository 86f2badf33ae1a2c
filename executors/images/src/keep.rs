//! The cache of content on this node's disk, by digest.
//!
//! Invariant: the content of a file matches the digest in its name. A file is written completely
//! before it gets this name, and verified once after each start. The least recently used files are
//! deleted to make room.

use crate::{Digest, make_room, mark_used};
use quorate_seams::disk::{OsDisk, replace};
use quorate_seams::sync::Mutex;
use std::collections::HashSet;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::PathBuf;

/// Only this user can enter the directory. The files are executable by everybody, because a task
/// may run as another user.
const DIR_MODE: u32 = 0o700;
const FILE_MODE: u32 = 0o555;

/// The cached content in one directory.
#[derive(Debug)]
pub(crate) struct ContentCache {
    dir: PathBuf,
    limit: u64,
    /// The files that have been verified since the start.
    whole: Mutex<HashSet<Digest>>,
}

impl ContentCache {
    /// Opens a directory, which is created if necessary. Beyond `limit` bytes, the least recently
    /// used content is deleted.
    pub(crate) fn open(dir: PathBuf, limit: u64) -> io::Result<Self> {
        fs::DirBuilder::new().recursive(true).mode(DIR_MODE).create(&dir)?;
        Ok(Self { dir, limit, whole: Mutex::default() })
    }

    /// The file with this content, if it exists. Blocks; the first call reads the whole file to
    /// verify it.
    pub(crate) fn find(&self, digest: &Digest) -> Option<PathBuf> {
        let path = self.path(digest);
        if !path.is_file() {
            self.whole.lock().remove(digest);
            return None;
        }
        let known = self.whole.lock().contains(digest);
        if !known && Digest::of(&fs::read(&path).ok()?) != *digest {
            // If this fails, the file is rejected again next time.
            let _ = fs::remove_file(&path);
            return None;
        }
        self.whole.lock().insert(*digest);
        mark_used(&path);
        Some(path)
    }

    /// Lists the cached content with its sizes.
    pub(crate) fn list(&self) -> Vec<(Digest, u64)> {
        let entries = fs::read_dir(&self.dir).into_iter().flatten().flatten();
        let content = entries.filter_map(|entry| {
            let digest = format!("sha256:{}", entry.file_name().to_str()?).parse().ok()?;
            Some((digest, entry.metadata().ok()?.len()))
        });
        content.collect()
    }

    /// Stores content whose digest the caller has verified.
    pub(crate) fn put(&self, digest: &Digest, bytes: &[u8]) -> io::Result<PathBuf> {
        let path = self.path(digest);
        replace(&OsDisk, &path, bytes)?;
        fs::set_permissions(&path, Permissions::from_mode(FILE_MODE))?;
        self.whole.lock().insert(*digest);
        // Never delete the new content, however large it is.
        make_room(&self.dir, self.limit.saturating_sub(bytes.len() as u64), |file| file != path);
        Ok(path)
    }

    fn path(&self, digest: &Digest) -> PathBuf {
        self.dir.join(digest.hex())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::File;
    use std::os::unix::fs::MetadataExt;
    use std::time::{Duration, SystemTime};

    #[test]
    fn content_is_found_again_as_long_as_it_is_whole() {
        let dir = tempfile::tempdir().unwrap();
        let open = || ContentCache::open(dir.path().join("keep"), 1 << 20).unwrap();
        let (keep, digest) = (open(), Digest::of(b"program"));
        assert_eq!(keep.find(&digest), None);
        let path = keep.put(&digest, b"program").unwrap();
        assert_eq!(path.metadata().unwrap().mode() & 0o777, 0o555);
        assert_eq!(open().find(&digest), Some(path.clone()));
        fs::write(dir.path().join("keep/notes.txt"), "of somebody else").unwrap();
        assert_eq!(open().list(), [(digest, 7)]);
        fs::remove_file(&path).unwrap();
        assert_eq!(keep.find(&digest), None);
        fs::write(&path, "another").unwrap();
        assert_eq!(open().find(&digest), None);
        assert!(!path.exists(), "it is removed");
    }

    #[test]
    fn the_oldest_content_is_evicted() {
        let dir = tempfile::tempdir().unwrap();
        let keep = ContentCache::open(dir.path().join("keep"), 25).unwrap();
        let mut digests = Vec::new();
        for (at, text) in ["0123456789", "abcdefghij", "ABCDEFGHIJ"].iter().enumerate() {
            let digest = Digest::of(text.as_bytes());
            let path = keep.put(&digest, text.as_bytes()).unwrap();
            let time = SystemTime::UNIX_EPOCH + Duration::from_secs(1000 + at as u64);
            File::open(path).unwrap().set_modified(time).unwrap();
            digests.push(digest);
        }
        let kept: Vec<bool> = digests.iter().map(|digest| keep.path(digest).exists()).collect();
        assert_eq!(kept, [false, true, true]);
        keep.find(&digests[1]).unwrap();
        keep.put(&Digest::of(b"0123"), b"0123").unwrap();
        keep.put(&Digest::of(b"4567"), b"4567").unwrap();
        let kept: Vec<bool> = digests.iter().map(|digest| keep.path(digest).exists()).collect();
        assert_eq!(kept, [false, true, false], "what was used last stays");
    }
}

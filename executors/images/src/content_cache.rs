//! The cache of content on this node's disk, by digest.
//!
//! Invariant: the content of a file matches the digest in its name. A file is written completely
//! before it gets this name, and verified once after each start. The least recently used files are
//! deleted to make room, except those that a pod has pinned: `pins/<pod>/<digest>` is an empty file.
//! Unfinished files lie in `downloads/`, which is emptied at each start.

use crate::blobs::digest_up_to;
use crate::{Digest, make_room, mark_used};
use quorate_executor::remove_tree;
use quorate_seams::disk::{Disk, Open, OsDisk, rename, sync_file};
use quorate_seams::sync::Mutex;
use std::collections::HashSet;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use tempfile::NamedTempFile;

/// Only this user can enter the directory. The files are executable by everybody, because a task
/// may run as another user.
const FILE_MODE: u32 = 0o555;
const PINS: &str = "pins";
const DOWNLOADS: &str = "downloads";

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
        OsDisk.create_dir_all(&dir)?;
        remove_tree(&dir.join(DOWNLOADS))?;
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
        if !known && digest_up_to(&path, u64::MAX).ok()? != *digest {
            // If this fails, the file is rejected again next time.
            let _ = fs::remove_file(&path);
            return None;
        }
        if !known && path.metadata().ok()?.permissions().mode() & 0o777 != FILE_MODE {
            // Up to release 0.3.0, a power failure could leave a file without its mode.
            fs::set_permissions(&path, Permissions::from_mode(FILE_MODE)).ok()?;
        }
        self.whole.lock().insert(*digest);
        mark_used(&path);
        Some(path)
    }

    /// Lists the cached content with its sizes.
    pub(crate) fn list(&self) -> Vec<(Digest, u64)> {
        let entries = fs::read_dir(&self.dir).into_iter().flatten().flatten();
        let content = entries.filter_map(|entry| {
            let digest = Digest::from_hex(entry.file_name().to_str()?)?;
            Some((digest, entry.metadata().ok()?.len()))
        });
        content.collect()
    }

    /// An empty file for [`Self::put`], open for appending.
    pub(crate) fn new_file(&self) -> io::Result<NamedTempFile> {
        let dir = self.dir.join(DOWNLOADS);
        OsDisk::create_dir_unsynced(&dir)?;
        tempfile::Builder::new().append(true).tempfile_in(dir)
    }

    /// Stores a file whose digest the caller has verified. Neither it nor `needed` is deleted to make room.
    pub(crate) fn put(
        &self,
        digest: &Digest,
        file: NamedTempFile,
        needed: &[Digest],
    ) -> io::Result<PathBuf> {
        let path = self.path(digest);
        let length = file.as_file().metadata()?.len();
        file.as_file().set_permissions(Permissions::from_mode(FILE_MODE))?;
        sync_file(file.as_file())?;
        // A file that is open for writing cannot be executed.
        let closed = file.into_temp_path();
        rename(&OsDisk, &closed, &path)?;
        self.whole.lock().insert(*digest);
        let needed = [needed, &[*digest]].concat();
        make_room(&self.dir, self.limit.saturating_sub(length), self.is_unused(&needed));
        // A pod can pin any number of images, one after the other.
        let needed: HashSet<_> = needed.iter().map(|it| self.path(it)).collect();
        let may_go = |other: &Path| other.is_file() && !needed.contains(other);
        make_room(&self.dir, self.limit.saturating_mul(2), may_go);
        Ok(path)
    }

    /// Deletes unused content other than `needed`, until this many more bytes cause no disk pressure.
    pub(crate) fn reserve(&self, bytes: u64, needed: &[Digest]) {
        let Ok(disk) = rustix::fs::statvfs(&self.dir) else { return };
        let [all, free] = [disk.f_blocks, disk.f_bavail].map(|it| it.saturating_mul(disk.f_frsize));
        // One and a half times the agent's threshold of eviction.
        let lacking = bytes.saturating_add((all / 10).min(1 << 30) / 2 * 3).saturating_sub(free);
        if lacking > 0 {
            let is_unused = self.is_unused(needed);
            let unused =
                self.list().into_iter().filter(|(digest, _)| is_unused(&self.path(digest)));
            let unused: u64 = unused.map(|(_, bytes)| bytes).sum();
            make_room(&self.dir, unused.saturating_sub(lacking), is_unused);
        }
    }

    pub(crate) fn remove_unused(&self) {
        make_room(&self.dir, 0, self.is_unused(&[]));
    }

    /// Tells whether a file is neither pinned nor one of these.
    fn is_unused(&self, needed: &[Digest]) -> impl Fn(&Path) -> bool + use<> {
        let used: HashSet<_> = self.pinned().iter().chain(needed).map(|it| self.path(it)).collect();
        move |file| file.is_file() && !used.contains(file)
    }

    /// What any pod has pinned.
    pub(crate) fn pinned(&self) -> HashSet<Digest> {
        let list = |dir: PathBuf| fs::read_dir(dir).into_iter().flatten().flatten();
        let pins = list(self.dir.join(PINS)).flat_map(|pod| list(pod.path()));
        pins.filter_map(|pin| Digest::from_hex(pin.file_name().to_str()?)).collect()
    }

    /// If this fails, the content may have to be fetched again.
    pub(crate) fn pin(&self, pod: &str, digests: &[Digest]) {
        let dir = self.dir.join(PINS).join(pod);
        for digest in digests {
            let _ = OsDisk::create_dir_unsynced(&dir);
            let _ = OsDisk.open(&dir.join(digest.hex()), Open::CreateNew);
        }
    }

    pub(crate) fn unpin(&self, pod: &str) {
        // Most pods have no pins.
        let _ = fs::remove_dir_all(self.dir.join(PINS).join(pod));
    }

    pub(crate) fn path(&self, digest: &Digest) -> PathBuf {
        self.dir.join(digest.hex())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_test_support::loop_disk::LoopDisk;
    use std::fs::File;
    use std::io::Write;
    use std::os::unix::fs::MetadataExt;
    use std::time::{Duration, SystemTime};

    fn put(cache: &ContentCache, bytes: &[u8], needed: &[Digest]) -> PathBuf {
        let mut file = cache.new_file().unwrap();
        file.write_all(bytes).unwrap();
        cache.put(&Digest::of(bytes), file, needed).unwrap()
    }

    #[test]
    fn content_is_found_again_as_long_as_it_is_whole() {
        let dir = tempfile::tempdir().unwrap();
        let open = || ContentCache::open(dir.path().join("keep"), 1 << 20).unwrap();
        let (keep, digest) = (open(), Digest::of(b"program"));
        assert_eq!(keep.find(&digest), None);
        let path = put(&keep, b"program", &[]);
        assert_eq!(path.metadata().unwrap().mode() & 0o777, 0o555);
        fs::set_permissions(&path, Permissions::from_mode(0o600)).unwrap();
        assert_eq!(open().find(&digest), Some(path.clone()));
        assert_eq!(path.metadata().unwrap().mode() & 0o777, 0o555, "a lost mode is restored");
        fs::write(dir.path().join("keep/notes.txt"), "of somebody else").unwrap();
        assert_eq!(open().list(), [(digest, 7)]);
        fs::remove_file(&path).unwrap();
        assert_eq!(keep.find(&digest), None);
        fs::write(&path, "another").unwrap();
        assert_eq!(open().find(&digest), None);
        assert!(!path.exists(), "it is removed");
    }

    #[test]
    fn a_lack_of_space_evicts_only_what_is_neither_pinned_nor_being_fetched() {
        let dir = tempfile::tempdir().unwrap();
        let open = || ContentCache::open(dir.path().join("keep"), 1 << 20).unwrap();
        let digests = [b"a", b"b", b"c"].map(|bytes| {
            put(&open(), bytes, &[]);
            Digest::of(bytes)
        });
        let kept = || digests.map(|digest| open().path(&digest).exists());
        open().pin("one", &digests[..1]);
        open().pin("two", &digests[..1]);
        open().reserve(1 << 60, &digests[1..2]);
        assert_eq!(kept(), [true, true, false]);
        for (pod, is_kept) in [("one", true), ("two", false)] {
            open().unpin(pod);
            open().remove_unused();
            assert_eq!(kept(), [is_kept, false, false]);
        }
    }

    #[test]
    fn the_oldest_content_is_evicted() {
        let dir = tempfile::tempdir().unwrap();
        let keep = ContentCache::open(dir.path().join("keep"), 25).unwrap();
        let mut digests = Vec::new();
        for (at, text) in ["0123456789", "abcdefghij", "ABCDEFGHIJ"].iter().enumerate() {
            let digest = Digest::of(text.as_bytes());
            let path = put(&keep, text.as_bytes(), &[]);
            let time = SystemTime::UNIX_EPOCH + Duration::from_secs(1000 + at as u64);
            File::open(path).unwrap().set_modified(time).unwrap();
            digests.push(digest);
        }
        let kept = || Vec::from_iter(digests.iter().map(|digest| keep.path(digest).exists()));
        assert_eq!(kept(), [false, true, true]);
        keep.find(&digests[1]).unwrap();
        put(&keep, b"0123", &[]);
        put(&keep, b"4567", &[]);
        assert_eq!(kept(), [false, true, false], "what was used last stays");
    }

    #[test]
    fn the_parts_of_an_artifact_may_exceed_the_cache() {
        let dir = tempfile::tempdir().unwrap();
        let keep = ContentCache::open(dir.path().join("keep"), 2).unwrap();
        let first = put(&keep, b"first part", &[]);
        put(&keep, b"second part", &[Digest::of(b"first part")]);
        assert!(first.exists());
    }

    #[test]
    fn an_unfinished_download_is_removed_at_the_next_start() {
        let dir = tempfile::tempdir().unwrap();
        let open = || ContentCache::open(dir.path().join("keep"), 1 << 20).unwrap();
        let (_, unfinished) = open().new_file().unwrap().keep().unwrap();
        open();
        assert!(!unfinished.exists());
    }

    #[test]
    fn a_program_is_executable_after_a_power_cut() {
        let Some(disk) = LoopDisk::mount() else { return };
        let cache = ContentCache::open(disk.path().join("keep"), 1 << 20).unwrap();
        let path = put(&cache, b"program", &[]);
        disk.cut_power();
        assert_eq!(path.metadata().unwrap().mode() & 0o777, 0o555);
    }
}

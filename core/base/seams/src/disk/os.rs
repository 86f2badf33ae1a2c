//! The machine's file system behind the [`Disk`] seam.
//!
//! Invariant: only the owner can access the files and directories created here, whatever the
//! process's umask, because they hold users' secrets. [`OsDisk::restrict`] corrects those that were
//! created otherwise.
//!
//! Syncs go through the standard library, which uses `F_FULLFSYNC` on macOS. A plain `fsync` there
//! leaves the data in the drive's cache.

use super::durable::sync_name;
use super::{Disk, DiskFile, Open};
use std::fs::{DirBuilder, File, OpenOptions, Permissions};
use std::io::{self, IoSlice};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// The machine's file system.
#[derive(Clone, Copy, Debug, Default)]
pub struct OsDisk;

impl OsDisk {
    /// Removes the permissions of group and others from a file or directory, but not from a
    /// directory's contents. Symbolic links are not followed.
    ///
    /// # Errors
    /// It does not exist, or belongs to another user.
    pub fn restrict(path: &Path) -> io::Result<()> {
        let found = std::fs::symlink_metadata(path)?;
        let mode = found.permissions().mode();
        if found.is_symlink() || mode & 0o077 == 0 {
            return Ok(());
        }
        std::fs::set_permissions(path, Permissions::from_mode(mode & 0o700))
    }

    /// Creates a directory that only this process's user can access, or makes an existing one so.
    /// Its contents stay as they are. Returns its absolute path without symbolic links.
    ///
    /// # Errors
    /// It belongs to another user, or cannot be created.
    pub fn private_dir(dir: &Path) -> io::Result<PathBuf> {
        Self.create_dir_all(dir)?;
        let dir = dir.canonicalize()?;
        if dir.metadata()?.uid() != rustix::process::geteuid().as_raw() {
            return Err(io::Error::other("it belongs to another user; choose another directory"));
        }
        Self::restrict(&dir)?;
        Ok(dir)
    }

    /// Checks that a file or directory, if it can be found, belongs to this process's user. It changes nothing.
    ///
    /// # Errors
    /// It belongs to another user, who could not read what this one adds.
    pub fn check_owner(path: &Path) -> io::Result<()> {
        let Ok(owner) = path.metadata().map(|found| found.uid()) else { return Ok(()) };
        let user = rustix::process::geteuid().as_raw();
        if owner == user || may_map_owners(path) {
            return Ok(());
        }
        let reason = format!(
            "it belongs to user {owner}, but this is user {user}: run this as its owner, choose another \
             directory, or hand it over with `chown -R`"
        );
        Err(io::Error::new(io::ErrorKind::PermissionDenied, reason))
    }

    /// Creates a directory and its missing parents with mode 0755, whatever the umask: for what pods of any user read.
    ///
    /// # Errors
    /// One of them cannot be created.
    pub fn create_public_dir(dir: &Path) -> io::Result<()> {
        let missing = missing_dirs(dir);
        DirBuilder::new().recursive(true).mode(0o755).create(dir)?;
        missing
            .iter()
            .try_for_each(|dir| std::fs::set_permissions(dir, Permissions::from_mode(0o755)))
    }

    /// Like [`Disk::create_dir_all`], for a directory that need not survive a power failure.
    ///
    /// # Errors
    /// It or a parent cannot be created.
    pub fn create_dir_unsynced(dir: &Path) -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(0o700).create(dir)
    }

    /// Like [`std::fs::write`], but only its owner can access a new file.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn write_private(path: &Path, bytes: &[u8]) -> io::Result<()> {
        let file = File::options().write(true).create(true).truncate(true).mode(0o600).open(path);
        io::Write::write_all(&mut file?, bytes)
    }

    /// Like [`OsDisk::write_private`], but other processes see either the old or the new content. That is first written
    /// to a file with the added extension `new`. Unlike [`replace`](super::replace), it does not survive a power failure.
    ///
    /// # Errors
    /// The file cannot be written. It then has its old content.
    pub fn replace_unsynced(path: &Path, bytes: &[u8]) -> io::Result<()> {
        let temporary = path.with_added_extension("new");
        Self::write_private(&temporary, bytes)
            .and_then(|()| std::fs::rename(&temporary, path))
            .inspect_err(|_| drop(std::fs::remove_file(&temporary)))
    }

    /// Creates a file that only its owner can access.
    ///
    /// # Errors
    /// Something exists at the path ([`io::ErrorKind::AlreadyExists`]), or the file cannot be
    /// created.
    pub fn create_private(path: &Path) -> io::Result<File> {
        File::options().write(true).create_new(true).mode(0o600).open(path)
    }

    /// Renames a file or directory, but never replaces another one. Two exceptions, if one is
    /// created at the same moment: an empty directory, and a file on a file system without hard links.
    ///
    /// # Errors
    /// Something exists at the new path ([`io::ErrorKind::AlreadyExists`]), or the file cannot be
    /// renamed.
    pub fn rename_new(from: &Path, to: &Path) -> io::Result<()> {
        match std::fs::hard_link(from, to) {
            Ok(()) => std::fs::remove_file(from),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Err(error),
            Err(_) if to.exists() => Err(io::ErrorKind::AlreadyExists.into()),
            Err(_) => std::fs::rename(from, to),
        }
    }

    /// Makes everything created in a directory from now on accessible to its owner only, whatever
    /// mode a library requests: sets a default access control list (ACL), which new files and
    /// directories inherit.
    ///
    /// # Errors
    /// The file system does not support ACLs, or the directory belongs to another user.
    pub fn keep_private(dir: &Path) -> io::Result<()> {
        // macOS would store the attribute, and ignore it.
        if !cfg!(target_os = "linux") {
            return Err(io::ErrorKind::Unsupported.into());
        }
        let flags = rustix::fs::XattrFlags::empty();
        Ok(rustix::fs::setxattr(dir, "system.posix_acl_default", &owner_alone(), flags)?)
    }
}

/// A directory and its parents, as far as they do not exist; the innermost first.
fn missing_dirs(dir: &Path) -> Vec<&Path> {
    dir.ancestors().take_while(|dir| !dir.as_os_str().is_empty() && !dir.is_dir()).collect()
}

/// Whether the file system may show a user's own files as those of another, as NFS does with `root_squash`.
fn may_map_owners(path: &Path) -> bool {
    // NFS, CIFS, SMB2, 9p and FUSE.
    const TYPES: [i128; 5] = [0x6969, 0xFF53_4D42, 0xFE53_4D42, 0x0102_1997, 0x6573_5546];
    rustix::fs::statfs(path).is_ok_and(|found| TYPES.contains(&i128::from(found.f_type)))
}

/// The ACL in the kernel's binary format: all permissions for the owner, none for group and others.
fn owner_alone() -> Vec<u8> {
    const VERSION: u32 = 2;
    const NOBODY_BY_NAME: u32 = u32::MAX;
    let mut list = VERSION.to_le_bytes().to_vec();
    for (whom, permissions) in [(0x01_u16, 7_u16), (0x04, 0), (0x20, 0)] {
        list.extend(whom.to_le_bytes());
        list.extend(permissions.to_le_bytes());
        list.extend(NOBODY_BY_NAME.to_le_bytes());
    }
    list
}

impl Disk for OsDisk {
    fn open(&self, path: &Path, mode: Open) -> io::Result<Box<dyn DiskFile>> {
        let mut options = OpenOptions::new();
        options.read(true);
        match mode {
            Open::Read => &mut options,
            Open::Write => options.write(true),
            Open::CreateNew => options.write(true).create_new(true).mode(0o600),
        };
        Ok(Box::new(OsFile(options.open(path)?)))
    }

    fn open_uncached(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        super::uncached::open(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let mut names = std::fs::read_dir(dir)?
            .map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()))
            .collect::<io::Result<Vec<_>>>()?;
        names.sort();
        Ok(names)
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        let missing = missing_dirs(dir);
        Self::create_dir_unsynced(dir)?;
        let synced = missing.iter().copied().try_for_each(sync_name);
        if synced.is_err() {
            // The next call would take a directory that exists for durable.
            for dir in missing {
                drop(std::fs::remove_dir(dir));
            }
        }
        synced
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        std::fs::rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        std::fs::remove_file(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        // The parent of a mere file name is an empty path.
        let dir = if dir.as_os_str().is_empty() { Path::new(".") } else { dir };
        match File::open(dir)?.sync_all() {
            // `EINVAL`: the file system has no such operation, as with some shared folders.
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => Ok(()),
            synced => synced,
        }
    }

    fn exists(&self, path: &Path) -> bool {
        path.exists()
    }
}

#[derive(Debug)]
struct OsFile(File);

impl DiskFile for OsFile {
    fn len(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        use std::os::unix::fs::FileExt;
        let mut done = 0;
        while done < buffer.len() {
            match self.0.read_at(&mut buffer[done..], offset + done as u64) {
                Ok(0) => break,
                Ok(n) => done += n,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(done)
    }

    fn write_at(&self, offset: u64, slices: &[&[u8]]) -> io::Result<()> {
        let mut owned: Vec<IoSlice<'_>> = slices.iter().map(|slice| IoSlice::new(slice)).collect();
        let mut rest: &mut [IoSlice<'_>] = &mut owned;
        let mut at = offset;
        // The kernel takes at most IOV_MAX (1024) slices a call and may write fewer bytes than asked.
        while !rest.is_empty() {
            let head = rest.len().min(1024);
            let asked = rest[..head].iter().any(|slice| !slice.is_empty());
            match rustix::io::pwritev(&self.0, &rest[..head], at) {
                // A retry could loop forever.
                Ok(0) if asked => return Err(io::ErrorKind::WriteZero.into()),
                Ok(written) => {
                    at += written as u64;
                    IoSlice::advance_slices(&mut rest, written);
                }
                Err(rustix::io::Errno::INTR) => {}
                Err(errno) => return Err(errno.into()),
            }
        }
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        self.0.sync_data()
    }

    fn allocate(&self, length: u64) -> io::Result<()> {
        // On macOS, `fallocate` would shorten a longer file.
        if cfg!(target_os = "macos") && self.len()? >= length {
            return Ok(());
        }
        let flags = rustix::fs::FallocateFlags::empty();
        match rustix::fs::fallocate(&self.0, flags, 0, length) {
            Ok(()) => Ok(()),
            // File systems without `fallocate` work too; they allocate blocks with each write
            // instead.
            Err(rustix::io::Errno::OPNOTSUPP | rustix::io::Errno::NOSYS) => self.0.set_len(length),
            #[cfg(target_os = "macos")]
            Err(rustix::io::Errno::NOTSUP) => self.0.set_len(length),
            Err(errno) => Err(errno.into()),
        }
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        self.0.set_len(length)
    }
}

#[cfg(test)]
mod tests {
    use super::super::{read, replace};
    use super::*;
    use quorate_test_support::{Need, require};

    #[test]
    fn many_slices_are_written_in_order() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        let file = OsDisk.open(&path, Open::CreateNew).unwrap();
        file.allocate(8192).unwrap();
        let parts: Vec<[u8; 2]> = (0..3000u16).map(u16::to_be_bytes).collect();
        let slices: Vec<&[u8]> = parts.iter().map(|part| &part[..]).collect();
        file.write_at(7, &slices).unwrap();
        file.sync_data().unwrap();
        let bytes = read(&OsDisk, &path).unwrap();
        assert_eq!(bytes.len(), 8192);
        assert_eq!(&bytes[7..6007], parts.concat());
        assert_eq!(bytes[6007], 0);
    }

    #[test]
    fn restricting_removes_only_the_permissions_of_others() {
        let root = tempfile::tempdir().unwrap();
        let (file, link) = (root.path().join("file"), root.path().join("link"));
        std::fs::write(&file, "secret").unwrap();
        std::os::unix::fs::symlink(&file, &link).unwrap();
        let mode = || std::fs::metadata(&file).unwrap().permissions().mode() & 0o777;
        std::fs::set_permissions(&file, Permissions::from_mode(0o754)).unwrap();
        OsDisk::restrict(&link).unwrap();
        assert_eq!(mode(), 0o754, "a link may lead anywhere");
        OsDisk::restrict(&file).unwrap();
        assert_eq!(mode(), 0o700);
        assert!(OsDisk::restrict(&root.path().join("none")).is_err());
    }

    #[test]
    fn an_existing_directory_is_made_private_behind_links_too() {
        let root = tempfile::tempdir().unwrap();
        let (dir, link) = (root.path().join("dir"), root.path().join("link"));
        std::fs::create_dir(&dir).unwrap();
        std::fs::set_permissions(&dir, Permissions::from_mode(0o755)).unwrap();
        std::os::unix::fs::symlink(&dir, &link).unwrap();
        assert_eq!(OsDisk::private_dir(&link).unwrap(), dir.canonicalize().unwrap());
        let new = OsDisk::private_dir(&link.join("new")).unwrap();
        for path in [dir, new] {
            let mode = std::fs::metadata(&path).unwrap().permissions().mode() & 0o777;
            assert_eq!(mode, 0o700, "{}: {mode:o}", path.display());
        }
    }

    #[test]
    fn rename_new_never_overwrites() {
        let root = tempfile::tempdir().unwrap();
        let [one, other, name] = ["one", "other", "name"].map(|name| root.path().join(name));
        std::fs::write(&one, "one").unwrap();
        std::fs::write(&other, "other").unwrap();
        OsDisk::rename_new(&one, &name).unwrap();
        let error = OsDisk::rename_new(&other, &name).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::AlreadyExists);
        assert_eq!(std::fs::read(&name).unwrap(), b"one");
        assert!(other.exists() && !one.exists());
    }

    #[test]
    fn files_in_a_private_directory_inherit_its_mode() {
        let root = tempfile::tempdir().unwrap();
        let need = Need::Platform("access control lists");
        let Some(()) = require(need, OsDisk::keep_private(root.path())) else { return };
        let (dir, file) = (root.path().join("a/b"), root.path().join("a/b/file"));
        std::fs::create_dir_all(&dir).unwrap();
        std::fs::write(&file, "secret").unwrap();
        for (path, wanted) in [(dir, 0o700), (file, 0o600)] {
            let mode = std::fs::metadata(&path).unwrap().permissions().mode() & 0o777;
            assert_eq!(mode, wanted, "{}: {mode:o}", path.display());
        }
    }

    #[test]
    fn created_files_are_private() {
        let root = tempfile::tempdir().unwrap();
        let (outer, inner) = (root.path().join("a"), root.path().join("a/b"));
        OsDisk.create_dir_all(&inner).unwrap();
        let [file, other] = ["file", "other"].map(|name| inner.join(name));
        OsDisk.open(&file, Open::CreateNew).unwrap();
        OsDisk::create_private(&other).unwrap();
        for path in [outer, inner, file, other] {
            let mode = std::fs::metadata(&path).unwrap().permissions().mode();
            assert_eq!(mode & 0o077, 0, "{}: {mode:o}", path.display());
        }
    }

    #[test]
    fn the_parent_of_a_bare_name_is_the_working_directory() {
        OsDisk.sync_dir(Path::new("vote").parent().unwrap()).unwrap();
    }

    #[test]
    fn replace_unsynced_leaves_only_the_old_file_on_a_full_disk() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("record");
        OsDisk::replace_unsynced(&path, b"old").unwrap();
        std::os::unix::fs::symlink("/dev/full", dir.path().join("record.new")).unwrap();
        let error = OsDisk::replace_unsynced(&path, b"new").unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::StorageFull);
        assert_eq!(read(&OsDisk, &path).unwrap(), b"old");
        assert_eq!(OsDisk.list(dir.path()).unwrap(), ["record"]);
    }

    #[test]
    fn a_failed_rename_leaves_no_temporary_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("directory");
        std::fs::create_dir(&path).unwrap();
        for replaced in [replace(&OsDisk, &path, b"new"), OsDisk::replace_unsynced(&path, b"new")] {
            assert_eq!(replaced.unwrap_err().kind(), io::ErrorKind::IsADirectory);
        }
        assert_eq!(OsDisk.list(dir.path()).unwrap(), ["directory"]);
    }

    #[test]
    fn replace_leaves_no_temporary_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("vote");
        replace(&OsDisk, &path, b"one").unwrap();
        replace(&OsDisk, &path, b"two").unwrap();
        assert_eq!(read(&OsDisk, &path).unwrap(), b"two");
        assert_eq!(OsDisk.list(dir.path()).unwrap(), ["vote"]);
    }
}

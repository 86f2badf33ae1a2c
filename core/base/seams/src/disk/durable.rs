//! Changes of files that survive a power failure.

use super::{Disk, Open, OsDisk};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

/// Replaces a file so that a crash leaves either the old or the new content: writes a temporary
/// file beside it, syncs it, renames it, syncs the directory.
///
/// # Errors
/// Any error of the operating system. The file then has its old content, or the new one if the
/// rename succeeded.
pub fn replace(disk: &dyn Disk, path: &Path, bytes: &[u8]) -> io::Result<()> {
    write(disk, path, bytes, |temporary| disk.rename(temporary, path))
}

/// Like [`replace`], for a file that must never be overwritten, such as a private key.
///
/// # Errors
/// Something has that name ([`io::ErrorKind::AlreadyExists`]), or as for [`replace`].
pub fn create_new(path: &Path, bytes: &[u8]) -> io::Result<()> {
    write(&OsDisk, path, bytes, |temporary| OsDisk::rename_new(temporary, path))
}

/// Writes and syncs a temporary file, which `publish` renames to `path`.
fn write(
    disk: &dyn Disk,
    path: &Path,
    bytes: &[u8],
    publish: impl FnOnce(&Path) -> io::Result<()>,
) -> io::Result<()> {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(".tmp");
    let temporary = parent(path).join(name);
    if disk.exists(&temporary) {
        disk.remove_file(&temporary)?;
    }
    let file = disk.open(&temporary, Open::CreateNew)?;
    let written = file.write_at(0, &[bytes]).and_then(|()| file.sync_data());
    drop(file);
    let renamed = written.and_then(|()| publish(&temporary));
    // On a full disk, the part that was written holds the last free space.
    renamed.inspect_err(|_| drop(disk.remove_file(&temporary)))?;
    disk.sync_dir(parent(path))
}

/// Renames a file or directory durably. It does not sync the content.
///
/// # Errors
/// Any error of the operating system. After a crash it may then have either name.
pub fn rename(disk: &dyn Disk, from: &Path, to: &Path) -> io::Result<()> {
    disk.rename(from, to)?;
    disk.sync_dir(parent(to))?;
    if parent(from) != parent(to) {
        disk.sync_dir(parent(from))?;
    }
    Ok(())
}

/// Removes a file durably. If nothing has that name, this makes its absence durable, so it also completes the removal
/// of a directory.
///
/// # Errors
/// Any error of the operating system but `NotFound`.
pub fn remove_file(disk: &dyn Disk, path: &Path) -> io::Result<()> {
    ignore_not_found(disk.remove_file(path))?;
    ignore_not_found(disk.sync_dir(parent(path)))
}

/// Renames a damaged file to `NAME.damaged`, with a number if that is taken. Returns its new path.
///
/// # Errors
/// As for [`rename`].
pub fn set_aside(disk: &dyn Disk, path: &Path) -> io::Result<PathBuf> {
    let mut aside = path.with_added_extension("damaged");
    let mut number = 1_u64;
    while disk.exists(&aside) {
        number += 1;
        aside = path.with_added_extension(format!("damaged-{number}"));
    }
    rename(disk, path, &aside)?;
    Ok(aside)
}

/// Makes the content, mode and owner of an open file durable, but not its name.
///
/// # Errors
/// Any error of the operating system. The content is then unknown, even if a later call succeeds.
pub fn sync_file(file: &File) -> io::Result<()> {
    file.sync_all()
}

/// Makes a file or directory durable, with its name and all that it contains. Links in it are not followed.
///
/// # Errors
/// As for [`sync_file`].
pub fn sync_tree(path: &Path) -> io::Result<()> {
    sync_content(path, fs::metadata(path)?.file_type())?;
    sync_name(path)
}

fn sync_content(path: &Path, kind: fs::FileType) -> io::Result<()> {
    if kind.is_file() {
        sync_file(&File::open(path)?)?;
    } else if kind.is_dir() {
        for entry in fs::read_dir(path)? {
            let entry = entry?;
            // A temporary file may be removed meanwhile.
            ignore_not_found(sync_content(&entry.path(), entry.file_type()?))?;
        }
        OsDisk.sync_dir(path)?;
    }
    Ok(())
}

/// Makes everything durable on the file system of a path. For thousands of files, that is quicker than [`sync_tree`].
///
/// # Errors
/// As for [`sync_file`].
pub fn sync_file_system(path: &Path) -> io::Result<()> {
    let file = File::open(path)?;
    #[cfg(target_os = "linux")]
    rustix::fs::syncfs(file)?;
    #[cfg(not(target_os = "linux"))]
    {
        // `sync` hands the data to the drives. The sync of a file then flushes its drive's cache.
        rustix::fs::sync();
        sync_file(&file)?;
    }
    Ok(())
}

pub(super) fn sync_name(path: &Path) -> io::Result<()> {
    match OsDisk.sync_dir(parent(path)) {
        // A directory can be writable without being readable.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => sync_file_system(path),
        synced => synced,
    }
}

fn ignore_not_found(outcome: io::Result<()>) -> io::Result<()> {
    match outcome {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

fn parent(path: &Path) -> &Path {
    path.parent().unwrap_or_else(|| Path::new("."))
}

#[cfg(test)]
mod tests {
    use super::super::{Crash, SimDisk, read};
    use super::*;
    use quorate_test_support::loop_disk::LoopDisk;

    #[test]
    fn a_change_survives_a_power_failure_or_is_an_error() {
        type Change = fn(&dyn Disk, &Path) -> io::Result<()>;
        let changes: [Change; 4] = [
            |disk, path| replace(disk, path, b"new"),
            |disk, path| rename(disk, path, Path::new("/file")),
            |disk, path| set_aside(disk, path).map(drop),
            remove_file,
        ];
        let path = Path::new("/dir/file");
        for change in changes {
            let disk = SimDisk::new();
            disk.create_dir_all(parent(path)).unwrap();
            replace(&disk, path, b"old").unwrap();
            let failing = disk.survivor(Crash::LoseAll, 0);
            failing.fail_sync_after(0);
            assert!(change(&failing, path).is_err());
            change(&disk, path).unwrap();
            let changed = read(&disk, path).ok();
            assert_ne!(changed, Some(b"old".to_vec()));
            assert_eq!(read(&disk.crash(Crash::LoseAll, 0), path).ok(), changed);
        }
    }

    #[test]
    fn neither_creating_nor_setting_aside_overwrites() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("key");
        let aside = ["first", "second"].map(|text| {
            create_new(&path, text.as_bytes()).unwrap();
            assert_eq!(create_new(&path, b"").unwrap_err().kind(), io::ErrorKind::AlreadyExists);
            set_aside(&OsDisk, &path).unwrap()
        });
        assert_eq!(aside.map(|path| fs::read_to_string(path).unwrap()), ["first", "second"]);
    }

    #[test]
    fn a_power_cut_keeps_only_the_directories_that_were_synced() {
        let Some(disk) = LoopDisk::mount() else { return };
        let dirs = ["a/b", "c"].map(|name| disk.path().join(name));
        OsDisk.create_dir_all(&dirs[0]).unwrap();
        OsDisk::create_dir_unsynced(&dirs[1]).unwrap();
        disk.cut_power();
        assert_eq!(dirs.map(|dir| dir.exists()), [true, false]);
    }
}

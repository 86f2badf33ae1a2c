//! Volumes in memory.
//!
//! An `emptyDir` with `medium: Memory` has its own file system with a size limit. An agent without
//! the privilege to mount leaves an ordinary directory in its place. Volumes with secrets are links
//! to a tmpfs of the machine, see [`quorate_executor::memory`].

use crate::base::mount_table::MountTable;
use quorate_executor::memory;
use rustix::io::Errno;
use rustix::mount::{MountFlags, UnmountFlags, mount, mount_remount, unmount};
use std::ffi::CString;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

const FLAGS: MountFlags = MountFlags::NOSUID.union(MountFlags::NODEV);
/// About what the kernel needs for an empty file.
const INODE_BYTES: u64 = 1024;

/// The memory that the files of a volume take; nothing if it is on disk.
pub(crate) fn usage(volume: &Path) -> io::Result<u64> {
    if !is_mounted(volume)? {
        return Ok(0);
    }
    let found = rustix::fs::statvfs(volume)?;
    let (blocks, files) =
        (found.f_blocks.saturating_sub(found.f_bfree), found.f_files.saturating_sub(found.f_ffree));
    Ok(blocks * found.f_frsize + files * INODE_BYTES)
}

/// Mounts a volume over its directory, unless it is mounted already.
pub(super) fn mount_at(volume: &Path, bytes: u64) -> io::Result<()> {
    if is_mounted(volume)? {
        // The pod's limit may have been raised.
        let found = rustix::fs::statvfs(volume)?;
        if found.f_blocks.saturating_mul(found.f_frsize) < bytes {
            mount_remount(volume, FLAGS, format!("size={bytes}"))?;
        }
        return Ok(());
    }
    let like = fs::metadata(volume)?;
    // A size of zero would mean no limit. The sticky bit is that of any tmpfs: some programs demand it of `/tmp`.
    let (size, mode) = (bytes.max(1), like.mode() & 0o7777 | 0o1000);
    let options = format!("size={size},mode={mode:o},uid={},gid={}", like.uid(), like.gid());
    let options = CString::new(options).map_err(io::Error::other)?;
    match mount("quorate", volume, "tmpfs", FLAGS, options.as_c_str()) {
        Err(Errno::PERM) => {
            tracing::info!(volume = %volume.display(), "no permission to mount a tmpfs, the volume is on disk");
            Ok(())
        }
        mounted => Ok(mounted?),
    }
}

/// Unmounts the in-memory volumes of a pod, and what its containers have mounted into its volumes
/// with bidirectional propagation. Removing the directories would otherwise delete the files there.
pub(crate) fn unmount_all(pod_dir: &Path) -> io::Result<()> {
    unmount_below(&pod_dir.join("volumes"))
}

/// Removes the volumes with secrets of a pod from memory.
pub(super) fn remove_secrets(pod_dir: &Path) -> io::Result<()> {
    secrets(pod_dir).iter().try_for_each(|volume| memory::remove(volume))
}

/// The volumes of a pod that are links to memory.
pub(super) fn secrets(pod_dir: &Path) -> Vec<PathBuf> {
    let roots = memory::roots();
    let is_in_memory = |volume: &PathBuf| {
        fs::read_link(volume).is_ok_and(|to| roots.iter().any(|root| to.starts_with(root)))
    };
    let volumes = fs::read_dir(pod_dir.join("volumes")).into_iter().flatten().flatten();
    volumes.map(|volume| volume.path()).filter(is_in_memory).collect()
}

/// Unmounts everything below a directory, which may be missing.
pub(crate) fn unmount_below(dir: &Path) -> io::Result<()> {
    let Ok(volumes) = dir.canonicalize() else { return Ok(()) };
    let table = MountTable::read()?;
    if table.below(&volumes).is_empty() {
        return Ok(());
    }
    for path in table.below(&volumes) {
        match unmount(path, UnmountFlags::DETACH | UnmountFlags::NOFOLLOW) {
            // It has gone with another one.
            Ok(()) | Err(Errno::INVAL | Errno::NOENT) => {}
            Err(errno) => return Err(errno.into()),
        }
    }
    match MountTable::read()?.below(&volumes).first() {
        Some(path) => Err(io::Error::other(format!("{} is still mounted", path.display()))),
        None => Ok(()),
    }
}

fn is_mounted(volume: &Path) -> io::Result<bool> {
    let above = volume.parent().unwrap_or(volume);
    Ok(fs::metadata(volume)?.dev() != fs::metadata(above)?.dev())
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_test_support::{Need, require};

    #[test]
    fn a_volume_in_memory_takes_no_more_than_its_limit_and_goes() {
        let pod = tempfile::tempdir().unwrap();
        let volume = pod.path().join("volumes/scratch");
        fs::create_dir_all(&volume).unwrap();
        mount_at(&volume, 64 << 10).unwrap();
        let need = Need::Privilege("CAP_SYS_ADMIN, for mounts");
        let Some(()) = require(need, is_mounted(&volume).unwrap()) else { return };
        mount_at(&volume, 64 << 10).unwrap();
        fs::write(volume.join("small"), [1; 1000]).unwrap();
        let full = fs::write(volume.join("large"), [1; 100 << 10]).unwrap_err();
        assert_eq!(full.kind(), io::ErrorKind::StorageFull);
        mount_at(&volume, 256 << 10).unwrap();
        fs::write(volume.join("large"), [1; 100 << 10]).unwrap();
        assert!((100 << 10..256 << 10).contains(&usage(&volume).unwrap()));
        let inner = pod.path().join("volumes/plain/inner");
        fs::create_dir_all(&inner).unwrap();
        mount_at(&inner, 64 << 10).unwrap();
        unmount_all(pod.path()).unwrap();
        assert_eq!(fs::read_dir(&volume).unwrap().count(), 0);
        assert!(!is_mounted(&inner).unwrap(), "what a container has mounted goes, too");
    }
}

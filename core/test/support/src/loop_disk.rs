//! A real file system whose power can be cut.

use crate::{Need, namespaces, on_path, require};
use std::path::PathBuf;
use std::process::Command;
use tempfile::TempDir;

/// Nothing reaches the device soon unless it is synced, not even a file that replaces another.
const MOUNT: &str = "mount -o loop,commit=600,noauto_da_alloc,noinit_itable image disk";
const FORMAT: &str = "mkfs.ext4 -q -E lazy_itable_init,lazy_journal_init image";

/// An ext4 on a loop device. It is unmounted when dropped.
#[derive(Debug)]
pub struct LoopDisk(TempDir);

impl LoopDisk {
    /// Mounts 16 MiB that only this thread and what it starts can see. Requires root.
    pub fn mount() -> Option<Self> {
        require(Need::Privilege("root, to mount a loop device"), namespaces::unshare_mounts())?;
        assert!(Command::new("mount").args(["--make-rslave", "/"]).status().unwrap().success());
        Self::mount_for_all("16M", Need::Platform("loop devices"))
    }

    /// Mounts a sparse image of this size in the present mount namespace. If that fails, the test lacks `need`.
    pub(crate) fn mount_for_all(size: &str, need: Need<'_>) -> Option<Self> {
        on_path(&["mkfs.ext4"])?;
        let disk = Self(TempDir::new().unwrap());
        assert!(disk.run(&format!("mkdir disk; truncate -s {size} image; {FORMAT}")));
        require(need, disk.run(MOUNT))?;
        Some(disk)
    }

    /// Where it is mounted.
    pub fn path(&self) -> PathBuf {
        self.0.path().join("disk")
    }

    /// Mounts it again with only what had reached the device.
    pub fn cut_power(&self) {
        assert!(
            self.run(&format!(
                "cp --sparse=always image cut; umount -l disk; mv cut image; {MOUNT}"
            ))
        );
    }

    fn run(&self, script: &str) -> bool {
        Command::new("sh").args(["-ec", script]).current_dir(&self.0).status().unwrap().success()
    }
}

impl Drop for LoopDisk {
    fn drop(&mut self) {
        self.run("umount -l disk");
    }
}

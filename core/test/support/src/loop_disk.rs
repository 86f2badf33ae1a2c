//! A real file system whose power can be cut.

use crate::{Need, namespaces, on_path, require};
use std::path::PathBuf;
use std::process::Command;
use tempfile::TempDir;

/// With this interval, the journal is committed only by a sync.
const MOUNT: &str = "mount -o loop,commit=600 image disk";

/// An ext4 on a loop device, which only this thread and what it starts can see.
#[derive(Debug)]
pub struct LoopDisk(TempDir);

impl LoopDisk {
    /// Requires root.
    pub fn mount() -> Option<Self> {
        require(Need::Privilege("root, to mount a loop device"), namespaces::unshare_mounts())?;
        on_path(&["mkfs.ext4"])?;
        let disk = Self(TempDir::new().unwrap());
        assert!(
            disk.run(
                "mount --make-rslave /; mkdir disk; truncate -s 16M image; mkfs.ext4 -q image"
            )
        );
        require(Need::Platform("loop devices"), disk.run(MOUNT))?;
        Some(disk)
    }

    /// Where it is mounted.
    pub fn path(&self) -> PathBuf {
        self.0.path().join("disk")
    }

    /// Mounts it again with only what had reached the device.
    pub fn cut_power(&self) {
        assert!(self.run(&format!("cp image cut; umount -l disk; mv cut image; {MOUNT}")));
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

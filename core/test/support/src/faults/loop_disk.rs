//! A file system on a loop device, whose power can be cut.

use super::run;
use crate::{Need, on_path, require, until};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The size of the sparse image.
const BYTES: u64 = 1 << 30;
/// Nothing reaches the device soon unless it is synced, not even a file that replaces another.
const OPTIONS: &str = "loop,commit=300,noauto_da_alloc,noinit_itable";

/// A mounted ext4, with its image beside the mount point. It is unmounted when dropped.
#[derive(Debug)]
pub(super) struct LoopDisk {
    at: PathBuf,
    image: PathBuf,
}

impl LoopDisk {
    pub(super) fn new(at: PathBuf) -> Option<Self> {
        on_path(&["mkfs.ext4", "mount", "umount"])?;
        let image = at.with_extension("img");
        File::create(&image).unwrap().set_len(BYTES).unwrap();
        let options = ["-q", "-E", "lazy_itable_init,lazy_journal_init"];
        run(Command::new("mkfs.ext4").args(options).arg(&image)).unwrap();
        require(Need::Privilege("root, to mount a loop device"), mount(&image, &at))?;
        Some(Self { at, image })
    }

    /// Replaces the disk by a copy of its device, which lacks what is only in the page cache.
    pub(super) fn cut_power(&mut self) {
        let copy = PathBuf::from(format!("{}.copy", self.image.display()));
        run(Command::new("cp").arg("--sparse=always").arg(&self.image).arg(&copy)).unwrap();
        until("the disk is unmounted", || run(Command::new("umount").arg(&self.at)));
        mount(&copy, &self.at).unwrap();
        self.image = copy;
    }
}

fn mount(image: &Path, at: &Path) -> Result<(), String> {
    run(Command::new("mount").args(["-o", OPTIONS]).arg(image).arg(at))
}

impl Drop for LoopDisk {
    fn drop(&mut self) {
        let unmounted = run(Command::new("umount").arg("--lazy").arg(&self.at));
        assert!(unmounted.is_ok() || std::thread::panicking(), "{unmounted:?}");
    }
}

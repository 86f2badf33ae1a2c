//! A real directory behind FUSE, on which every system call can hang, or reads are slow.

use crate::process::Process;
use crate::{Need, namespaces, netns, on_path, require, until};
use rustix::process::Signal;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use tempfile::TempDir;

/// A mount that `bindfs` serves. Once it is dropped, every access fails.
#[derive(Debug)]
pub struct FuseDisk {
    server: Process,
    dir: TempDir,
}

impl FuseDisk {
    /// Mounts a disk that only this thread and what it starts can see, with these options of `bindfs`. Requires root.
    pub fn mount(options: &[&str]) -> Option<Self> {
        on_path(&["bindfs"])?;
        let has_fuse = fs::File::open("/dev/fuse").is_ok() && namespaces::unshare_mounts().is_ok();
        require(Need::Privilege("CAP_SYS_ADMIN and FUSE"), has_fuse)?;
        netns::run("mount --make-rslave /");
        let dir = TempDir::new().unwrap();
        let [real, mount] = ["real", "mount"].map(|name| dir.path().join(name));
        fs::create_dir_all(real.join("data")).unwrap();
        fs::create_dir(&mount).unwrap();
        let mut bindfs = Command::new("bindfs");
        let server = Process::spawn(bindfs.arg("-f").args(options).arg(real).arg(mount));
        let disk = Self { server, dir };
        until("the mount", || disk.path().exists());
        Some(disk)
    }

    /// An empty directory on the disk.
    pub fn path(&self) -> PathBuf {
        self.dir.path().join("mount/data")
    }

    /// From now on, no system call on the disk returns.
    pub fn hang(&self) {
        self.server.signal(Signal::STOP);
    }

    /// Lets the system calls that hang go on.
    pub fn heal(&self) {
        self.server.signal(Signal::CONT);
    }
}

impl Drop for FuseDisk {
    fn drop(&mut self) {
        self.server.kill();
        netns::run(&format!("umount --no-canonicalize --lazy {}/mount", self.dir.path().display()));
    }
}

//! A file that does not respond, like one on an NFS server that is down.

use crate::{Need, namespaces, netns, require};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Runs a test in a mount namespace of its own, so that no other process meets its [`HungMount`].
pub fn with_own_mounts(test: impl Future<Output = ()>) {
    let is_able = fuse().is_ok() && namespaces::unshare_mounts().is_ok();
    if require(Need::Privilege("CAP_SYS_ADMIN and FUSE"), is_able.then_some(())).is_some() {
        netns::run("mount --make-rslave /");
        // Its threads inherit the namespace.
        tokio::runtime::Runtime::new().unwrap().block_on(test);
    }
}

fn fuse() -> std::io::Result<File> {
    File::options().read(true).write(true).open("/dev/fuse")
}

/// A FUSE file system that nobody serves. Each access blocks until this is dropped, and then fails.
#[derive(Debug)]
pub struct HungMount {
    path: PathBuf,
    connection: Option<File>,
}

impl HungMount {
    /// Covers an existing file.
    pub fn over(path: &Path) -> Self {
        let (connection, mut mount) = (fuse().unwrap(), Command::new("mount"));
        mount.args(["--internal-only", "--no-canonicalize", "--no-mtab", "--types=fuse"]);
        mount.args(["--options=fd=0,rootmode=100000,user_id=0,group_id=0", "hung"]).arg(path);
        assert!(mount.stdin(connection.try_clone().unwrap()).status().unwrap().success());
        Self { path: path.to_owned(), connection: Some(connection) }
    }
}

impl Drop for HungMount {
    fn drop(&mut self) {
        drop(self.connection.take());
        netns::run(&format!("umount --no-canonicalize --lazy {}", self.path.display()));
    }
}

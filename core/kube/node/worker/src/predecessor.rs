//! Keeps a node from starting in a new directory while its pods still run from its former one, as when an agent is
//! replaced by a server. The new agent would not find them, and start them again.

use crate::Error;
use crate::error::failed;
use crate::joined::Joined;
use quorate_api_client::Fingerprint;
use quorate_seams::{Disk, SharedDisk, spawn_blocking};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub(crate) async fn check(
    disk: &SharedDisk,
    dir: &Path,
    name: &str,
    authority: Fingerprint,
) -> Result<(), Error> {
    let (disk, node) = (Arc::clone(disk), Joined::new(name, authority));
    if Joined::read(&*disk, dir).is_some() || disk.exists(&dir.join("journal")) {
        return Ok(());
    }
    let found = spawn_blocking(move || running_from(&*disk, &node)).await.flatten();
    let Some(former) = found else { return Ok(()) };
    let (former, dir) = (former.display(), dir.display());
    let reason = format!(
        "has joined already from {former}, and its pods there would run twice: choose another name; or stop that \
         agent, run `mini-kube stop-pods --data-dir {former}`, move its folder `volumes` to {dir}, and delete the node"
    );
    Err(failed(name, reason))
}

/// The node's directory, if a shim of this user runs a pod from it.
fn running_from(disk: &dyn Disk, node: &Joined) -> Option<PathBuf> {
    let user = fs::metadata("/proc/self").ok()?.uid();
    let all = fs::read_dir("/proc").ok()?.flatten();
    all.filter(|process| process.metadata().is_ok_and(|it| it.uid() == user)).find_map(|process| {
        let line = fs::read_to_string(process.path().join("cmdline")).ok()?;
        let pod = line.strip_prefix("quorate-shim\0")?.split_terminator('\0').next_back()?;
        let mut above = Path::new(pod).ancestors();
        above.find(|dir| Joined::read(disk, dir).as_ref() == Some(node)).map(Path::to_owned)
    })
}

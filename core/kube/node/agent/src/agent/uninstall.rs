//! Removes from the machine what a node keeps there while no agent runs.

use crate::Error;
use crate::base::mount_table::MountTable;
use crate::base::pod_logs;
use crate::network::record;
use crate::volumes::{unmount_below, unmount_of_plugins};
use quorate_executor::memory;
use std::io;
use std::path::Path;

/// Unmounts the volumes of a node's pods, drops their copies of Secrets from memory, and removes the node's part of the
/// pod network: with the cluster's last node on the machine, all interfaces, routes and rules. Deletes no data but the
/// logs outside the directory, and leaves other clusters alone. Blocks.
///
/// No agent may be using the directory, and its pods must be [stopped](crate::stop_pods). Volumes of CSI drivers are
/// unmounted without their driver. The next agent sets everything up again.
///
/// # Errors
/// [`Error::Io`]: the kernel refuses, usually because the process lacks the rights that the agent had.
pub fn uninstall(dir: &Path) -> Result<(), Error> {
    let failed = |what| move |source| Error::Io { what, path: dir.to_owned(), source };
    for place in ["pods", "csi"] {
        unmount_below(&dir.join(place)).map_err(failed("cannot unmount the volumes in"))?;
    }
    unmount_of_plugins(dir).map_err(failed("cannot unmount the volumes of CSI drivers of"))?;
    for pod in dir.join("pods").read_dir().into_iter().flatten().flatten() {
        pod_logs::remove(&pod.path()).map_err(failed("cannot remove the logs of pods of"))?;
    }
    memory::remove_below(dir).map_err(failed("cannot remove the secrets of pods in"))?;
    record::remove(dir).map_err(failed("cannot remove the pod network of"))
}

/// Fails if a file system is mounted below a directory. Deleting the directory would delete the files there.
///
/// # Errors
/// [`Error::Io`], which names the mount point.
pub fn check_unmounted(dir: &Path) -> Result<(), Error> {
    let check = || match MountTable::read()?.below(&dir.canonicalize()?).first() {
        Some(path) => Err(io::Error::other(format!("unmount {} first", path.display()))),
        None => Ok(()),
    };
    check().map_err(|source| Error::Io { what: "cannot delete", path: dir.to_owned(), source })
}

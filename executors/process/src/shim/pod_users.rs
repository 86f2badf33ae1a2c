//! The user namespace that the containers of a pod share, with a range of the machine's IDs of its own.
//!
//! Invariant: the shim and its reapers hold a lock on the range, so no other pod on the machine has it. Layers and volumes
//! are ID-mapped mounts, so the range is stored in nothing that outlives a run.

use super::sandbox::Sandbox;
use super::{sys, userns};
use quorate_executor::Descriptor;
use rustix::fs::{
    AtFlags, FileType, FlockOperation, Gid, Mode, OFlags, Uid, chownat, flock, fstat, mkdir, open,
};
use rustix::io::Errno;
use serde_json::{Value, json};
use std::io;
use std::os::fd::{AsFd, AsRawFd, OwnedFd, RawFd};
use std::path::Path;
use std::sync::Arc;

/// Has a lock file for each range that was ever taken.
pub(super) const LOCKS: &str = "/run/quorate-userns";
/// The ranges lie above those of systemd-nspawn and `useradd`, and below 2³¹.
const FIRST_ID: u32 = 0x7000_0000;
const RANGES: u32 = 4000;
const RANGE_SIZE: u32 = 1 << 16;

#[derive(Clone, Debug)]
pub(super) struct PodUsers {
    pub(super) namespace: Sandbox,
    /// The machine's ID of the pod's root.
    root: u32,
    lock: Arc<OwnedFd>,
}

impl PodUsers {
    pub(super) fn make() -> io::Result<Self> {
        let (root, lock) = take_range()?;
        let range = format!("0 {root} {RANGE_SIZE}");
        Ok(Self { namespace: userns::with_maps(&range, &range)?, root, lock: Arc::new(lock) })
    }

    pub(super) fn descriptors(&self) -> impl Iterator<Item = RawFd> {
        self.namespace.descriptors().chain([self.lock.as_raw_fd()])
    }

    /// The `uidMappings` and `gidMappings` of a container.
    pub(super) fn mappings(&self) -> Value {
        json!([{ "containerID": 0, "hostID": self.root, "size": RANGE_SIZE }])
    }

    /// Makes the files of a detached mount have the same owners in the pod as on their disk.
    pub(super) fn map(&self, tree: &OwnedFd) -> io::Result<()> {
        sys::map_ids(tree, self.namespace.first()).map_err(|error| {
            io::Error::other(format!(
                "`hostUsers: false` needs a file system with ID-mapped mounts: {error}"
            ))
        })
    }

    /// Gives a directory to the pod's root.
    pub(super) fn give_dir(&self, dir: &Path) -> io::Result<()> {
        self.give(Descriptor::open(dir)?)
    }

    /// The same for a standard stream if it is a pipe, so that `/dev/stdout` can be opened.
    pub(super) fn give_stream(&self, stream: impl AsFd) -> io::Result<()> {
        let is_pipe = FileType::from_raw_mode(fstat(&stream)?.st_mode) == FileType::Fifo;
        if is_pipe { self.give(stream) } else { Ok(()) }
    }

    fn give(&self, file: impl AsFd) -> io::Result<()> {
        let (user, group) = (Uid::from_raw(self.root), Gid::from_raw(self.root));
        Ok(chownat(file, "", Some(user), Some(group), AtFlags::EMPTY_PATH)?)
    }
}

/// The first ID of a free range, and its lock.
fn take_range() -> io::Result<(u32, OwnedFd)> {
    match mkdir(LOCKS, Mode::RWXU) {
        Ok(()) | Err(Errno::EXIST) => {}
        Err(errno) => return Err(errno.into()),
    }
    for root in (0..RANGES).map(|range| FIRST_ID + range * RANGE_SIZE) {
        let lock = open(format!("{LOCKS}/{root}"), OFlags::CREATE | OFlags::CLOEXEC, Mode::RUSR)?;
        match flock(&lock, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => return Ok((root, lock)),
            Err(Errno::AGAIN) => {}
            Err(errno) => return Err(errno.into()),
        }
    }
    Err(io::Error::other(format!("{RANGES} pods on this machine have their own users already")))
}

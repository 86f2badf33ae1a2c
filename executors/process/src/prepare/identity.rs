//! The user and group IDs of confined tasks under root: one for each pod, which nobody else on the machine has.
//!
//! An ID is claimed by a link that is named after the ID and leads to the pod's uid. Each pod has a few IDs that it may
//! claim, so finding and releasing its ID needs no list.

use crate::protocol::private_root::DYNAMIC_IDS;
use quorate_types::{Uid, fnv};
use std::fs::{self, DirBuilder};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, symlink};
use std::path::{Path, PathBuf};

const CLAIMS: &str = "/run/quorate-identities";
const CANDIDATES: u8 = 6;

/// Whether an ID is one of these.
pub(crate) fn is_dynamic(id: u32) -> bool {
    DYNAMIC_IDS.contains(&id)
}

/// The ID of a pod. A pod keeps the ID that owns its working directory, also after a restart of the machine.
pub(crate) fn claim(pod: &Uid, work_dir: &Path) -> io::Result<u32> {
    if let Some(owner) =
        fs::metadata(work_dir).ok().map(|dir| dir.uid()).filter(|id| is_dynamic(*id))
    {
        take(pod, owner)?;
        return Ok(owner);
    }
    for id in candidates(pod) {
        if take(pod, id)? {
            return Ok(id);
        }
    }
    Err(io::Error::other(format!("too many IDs are claimed in {CLAIMS}")))
}

/// Frees the ID of a pod that has no tasks any more, if it has one.
pub(crate) fn release(pod: &Uid) {
    for id in candidates(pod).filter(|id| belongs_to(pod, *id)) {
        // A claim that stays only keeps others from this ID.
        let _ = fs::remove_file(link(id));
    }
}

/// Returns whether the pod has the ID now.
fn take(pod: &Uid, id: u32) -> io::Result<bool> {
    match symlink(pod.as_str(), link(id)) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(belongs_to(pod, id)),
        Err(error) if error.kind() == ErrorKind::NotFound => {
            DirBuilder::new().recursive(true).mode(0o700).create(CLAIMS)?;
            take(pod, id)
        }
        Err(error) => Err(error),
    }
}

fn belongs_to(pod: &Uid, id: u32) -> bool {
    fs::read_link(link(id)).is_ok_and(|owner| owner == Path::new(pod.as_str()))
}

fn candidates(pod: &Uid) -> impl Iterator<Item = u32> {
    (0..CANDIDATES).map(|number| {
        let hash = fnv::hash64([number].into_iter().chain(pod.as_str().bytes()));
        DYNAMIC_IDS.start
            + u32::try_from(hash >> 32).unwrap_or_default() % (DYNAMIC_IDS.end - DYNAMIC_IDS.start)
    })
}

fn link(id: u32) -> PathBuf {
    Path::new(CLAIMS).join(id.to_string())
}

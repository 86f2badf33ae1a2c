//! Which container has which devices: a record in the directory of each pod. All calls block.
//!
//! Invariant: there is no other state. Devices are taken from before a container is created until its pod is freed,
//! whichever agent does either.

use crate::devices::Allocation;
use crate::volumes::pod_cleanup::is_freed;
use quorate_executor::record;
use quorate_seams::{OsDisk, disk};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

/// The devices of a container.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Assignment {
    pub(super) ids: Vec<String>,
    /// The container is an init container, after which others of its pod may have them.
    pub(super) is_reusable: bool,
    pub(super) allocation: Allocation,
}

/// The assignments of one resource in one pod, by container.
pub(super) type Assignments = BTreeMap<String, Assignment>;

fn path(pod_dir: &Path, resource: &str) -> PathBuf {
    pod_dir.join(format!("devices_{}.json", resource.replace('/', "_")))
}

pub(super) fn read(pod_dir: &Path, resource: &str) -> io::Result<Assignments> {
    let path = path(pod_dir, resource);
    match record::read(&path)? {
        // It could name any device.
        None if path.try_exists()? => {
            Err(io::Error::other(format!("{} is damaged: delete its pod", path.display())))
        }
        found => Ok(found.unwrap_or_default()),
    }
}

pub(super) fn write(pod_dir: &Path, resource: &str, all: &Assignments) -> io::Result<()> {
    disk::replace(&OsDisk, &path(pod_dir, resource), &record::encode(all)?)
}

/// The devices that no further container of this pod can have.
pub(super) fn taken(pod_dir: &Path, resource: &str) -> io::Result<BTreeSet<String>> {
    let mut taken = BTreeSet::new();
    for entry in pod_dir.parent().unwrap_or(pod_dir).read_dir()? {
        let other = entry?.path();
        if other.is_dir() && !is_freed(&other) {
            let all = read(&other, resource)?.into_values();
            taken
                .extend(all.filter(|it| !it.is_reusable || other != pod_dir).flat_map(|it| it.ids));
        }
    }
    Ok(taken)
}

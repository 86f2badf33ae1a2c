//! What a node keeps of its join, so that later starts need neither its name nor a token. It includes no secret.

use quorate_api_client::Fingerprint;
use quorate_seams::disk::{self, Disk};
use quorate_types::ContextError;
use serde::{Deserialize, Serialize};
use std::path::Path;

const FILE: &str = "joined.json";

#[derive(PartialEq, Serialize, Deserialize)]
pub(crate) struct Joined {
    name: String,
    /// The fingerprint from the token, by which the node recognizes its servers.
    pub(crate) authority: String,
}

impl Joined {
    pub(crate) fn new(name: &str, authority: Fingerprint) -> Self {
        Self { name: name.to_owned(), authority: authority.to_string() }
    }

    pub(crate) fn read(disk: &dyn Disk, dir: &Path) -> Option<Self> {
        serde_json::from_slice(&disk::read(disk, &dir.join(FILE)).ok()?).ok()
    }

    /// Refuses the directory of another node of this cluster: its certificate and its pods belong to that name.
    pub(crate) fn check_name(&self, disk: &dyn Disk, dir: &Path) -> Result<(), ContextError> {
        match Self::read(disk, dir) {
            Some(Self { name, authority }) if authority == self.authority && name != self.name => {
                Err(format!(
                    "{0} belongs to the node {name}: keep that name; or, for a new node or a cloned machine, run \
                     `mini-kube stop-pods --data-dir {0}` and start with an empty directory",
                    dir.display()
                ).into())
            }
            _ => Ok(()),
        }
    }

    /// A full disk must not keep the node from starting, so a failure is only logged.
    pub(crate) fn save(disk: &dyn Disk, dir: &Path, name: &str, authority: Fingerprint) {
        let joined = Self::new(name, authority);
        let text = serde_json::json!(joined).to_string();
        if Self::read(disk, dir) != Some(joined)
            && let Err(error) = disk::replace(disk, &dir.join(FILE), text.as_bytes())
        {
            tracing::warn!(%error, "cannot write {FILE}");
        }
    }
}

/// The name under which the node in this directory has joined, if that is recorded.
pub fn joined_name(dir: &Path) -> Option<String> {
    Some(Joined::read(&disk::OsDisk, dir)?.name)
}

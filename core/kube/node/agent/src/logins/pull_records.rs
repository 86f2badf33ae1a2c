//! Which images were pulled with the Secrets of pods, and who has shown the right to them. Each record is a file in
//! `image-pulls/`, so an image without one is for all pods. No record contains a password.

use crate::base::error::if_exists;
use quorate_seams::sync::Mutex;
use quorate_seams::{Disk, SharedDisk, disk, spawn_blocking};
use quorate_types::fnv::hash128;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Beyond this many grants for an image, the registry is asked again for the oldest.
const MAX_GRANTS: usize = 128;

/// What is known about the name or the ID of an image.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct PullRecord {
    /// Who has begun a pull with Secrets, which may have brought the image here.
    pub(crate) pulling: BTreeSet<String>,
    /// Such a pull has succeeded.
    pub(crate) is_private: bool,
    /// What the registry has allowed, the oldest first. Each names its image, since two may share a file.
    pub(crate) grants: Vec<String>,
}

impl PullRecord {
    pub(crate) fn grant(&mut self, grant: String) {
        self.grants.retain(|known| *known != grant);
        if self.grants.len() >= MAX_GRANTS {
            self.grants.remove(0);
        }
        self.grants.push(grant);
    }
}

/// The records of a node, by any key.
#[derive(Clone, Debug)]
pub(crate) struct PullRecords {
    disk: SharedDisk,
    dir: PathBuf,
    changing: Arc<Mutex<()>>,
}

impl PullRecords {
    pub(crate) fn new(disk: SharedDisk, node_dir: &Path) -> Self {
        Self { disk, dir: node_dir.join("image-pulls"), changing: Arc::default() }
    }

    /// Whether there has never been a record.
    pub(crate) fn is_unused(&self) -> bool {
        !self.disk.exists(&self.dir)
    }

    /// A record; an empty one if there is none.
    ///
    /// # Errors
    /// The disk fails.
    pub(crate) async fn get(&self, key: &str) -> io::Result<PullRecord> {
        let path = self.path(key);
        let disk = Arc::clone(&self.disk);
        spawn_blocking(move || read(&*disk, &path)).await.ok_or_else(panicked)?
    }

    /// Changes a record durably. One that becomes empty is removed.
    ///
    /// # Errors
    /// The disk fails.
    pub(crate) async fn change(
        &self,
        key: &str,
        change: impl FnOnce(&mut PullRecord) + Send + 'static,
    ) -> io::Result<()> {
        let path = self.path(key);
        let records = self.clone();
        spawn_blocking(move || records.rewrite(&path, change)).await.ok_or_else(panicked)?
    }

    fn rewrite(&self, path: &Path, change: impl FnOnce(&mut PullRecord)) -> io::Result<()> {
        let _changing = self.changing.lock();
        let before = read(&*self.disk, path)?;
        let mut record = before.clone();
        change(&mut record);
        if record == before {
            return Ok(());
        }
        if record == PullRecord::default() {
            return disk::remove_file(&*self.disk, path);
        }
        self.disk.create_dir_all(&self.dir)?;
        disk::replace(&*self.disk, path, &serde_json::to_vec(&record)?)
    }

    fn path(&self, key: &str) -> PathBuf {
        self.dir.join(format!("{:032x}", hash128(key.bytes())))
    }
}

/// A damaged record still keeps its image private.
fn read(from: &dyn Disk, path: &Path) -> io::Result<PullRecord> {
    let Some(bytes) = if_exists(disk::read(from, path))? else { return Ok(PullRecord::default()) };
    let damaged = PullRecord { is_private: true, ..PullRecord::default() };
    Ok(serde_json::from_slice(&bytes).unwrap_or(damaged))
}

fn panicked() -> io::Error {
    io::Error::other("a call panicked")
}

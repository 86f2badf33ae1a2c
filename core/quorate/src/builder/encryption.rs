//! Encryption at rest.

use super::ClusterBuilder;
use crate::Error;
use crate::encryption::{self, Encrypted};
use crate::formation::Formation;
use quorate_seams::Seams;
use std::path::PathBuf;
use std::sync::Arc;

impl ClusterBuilder {
    /// Encrypts Secrets, or the resources that the file lists, before they reach the store: the Raft log, the state,
    /// snapshots and backups hold no readable copy of them. The file is Kubernetes' `EncryptionConfiguration`, with the
    /// providers `aesgcm`, `secretbox` and `identity`. The first provider encrypts, and all of them decrypt. Existing
    /// objects are rewritten in the background.
    ///
    /// Keep this file outside the data directory, and back it up: without its keys the data is lost.
    #[must_use]
    pub fn encryption_config(mut self, file: impl Into<PathBuf>) -> Self {
        self.encryption_config = Some(super::absolute(file));
        self
    }

    /// Wraps the formation so that its members encrypt what they store.
    pub(super) async fn encrypted(
        &self,
        formation: Arc<dyn Formation>,
        seams: &Seams,
    ) -> Result<Arc<dyn Formation>, Error> {
        let with = self.encryption_config.as_deref().map(encryption::read).transpose()?;
        formation.settle().await?;
        Ok(Arc::new(Encrypted::new(formation, with, seams)))
    }
}

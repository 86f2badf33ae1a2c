//! Gives a server the store of a new incarnation: from a backup, from its own member, or by joining one.
//!
//! Invariants: the server keeps its name and its nodes; its former store is set aside unchanged.

use super::identity::ServerIdentity;
use super::incarnation::superseded;
use super::launcher::ServerLauncher;
use super::registry::refused;
use crate::Error;
use crate::raft::recovery::{back_up_stopped, restore_alone};
use crate::raft::restore_record::force_in_place;
use crate::raft::staging::{Staging, on_other_disk};
use quorate_types::ContextError;
use std::path::Path;

impl ServerLauncher {
    pub(super) async fn begin_from_backup(&self, backup: &Path) -> Result<(), Error> {
        let staging = Staging::begin(&self.settings).await?;
        self.fill(&staging, self.former_identity().await?, backup).await?;
        staging.commit()
    }

    /// Restores a backup of all that the member has, including what it does not know to be committed.
    pub(super) async fn begin_from_member(&self) -> Result<(), Error> {
        let Some((cluster, id)) = self.owner()? else { return self.unusable("contains no member") };
        let former = self.former_identity().await?;
        let url = self.own.address.peer_url();
        if let Some(path) = on_other_disk(&self.settings.layout) {
            tracing::warn!(
                "{} is a link or a mount point, and is changed in place. The store refuses the lost servers, but \
                 nodes cannot tell them from this one: never start them with their old directories",
                path.display()
            );
            return force_in_place(self.options(cluster, id), url, &self.settings.seams).await;
        }
        let staging = Staging::begin(&self.settings).await?;
        let scratch = staging.scratch()?;
        let backup =
            back_up_stopped(&self.settings, self.options(cluster, id), url, &scratch).await?;
        self.fill(&staging, former, &backup).await?;
        drop(scratch);
        staging.commit()
    }

    /// Joins the incarnation that serves at `url`, if this server was told which cluster to join.
    pub(super) async fn rejoin(
        &self,
        mut outdated: ServerIdentity,
        url: String,
    ) -> Result<ServerIdentity, Error> {
        outdated.incarnation.superseded_by = Some(url.clone());
        outdated.write(&self.settings)?;
        if self.own.join.is_none() {
            return Err(superseded(&url));
        }
        tracing::warn!("the cluster goes on at {url}: this server sets its store aside, and joins");
        let staging = Staging::begin(&self.settings).await?;
        let mut identity = ServerIdentity::new(outdated.name, self.random_ids().1);
        match self.join(&mut identity, &staging.settings).await {
            Err(Error::Join(cause)) => {
                let message = format!("{cause}; {}", superseded(&url));
                Err(Error::Join(ContextError::new(message).with_source(cause).into()))
            }
            joined => joined.and_then(|()| staging.commit()).map(|()| identity),
        }
    }

    /// What the directory says of this server, unless that is lost as well. Fails if its cluster still works.
    async fn former_identity(&self) -> Result<Option<ServerIdentity>, Error> {
        let Ok(Some(former)) = ServerIdentity::read(&self.settings) else { return Ok(None) };
        match self.survey(&former).working().await? {
            None => Ok(Some(former)),
            Some(url) => refused(format!(
                "the cluster still works at {url}, and this would make it two. To bring this server back, start it \
                 with --join {url}. To go on from here instead, stop all other servers first"
            )),
        }
    }

    async fn fill(
        &self,
        staging: &Staging,
        former: Option<ServerIdentity>,
        backup: &Path,
    ) -> Result<(), Error> {
        let (cluster, id) = self.random_ids();
        let (name, before) = former.map(|it| (it.name, it.incarnation)).unwrap_or_default();
        let url = self.own.address.peer_url();
        let first =
            restore_alone(staging, backup, &self.options(cluster, id), url, before.revision)
                .await?;
        let mut identity = ServerIdentity::new(name, id);
        identity.cluster = Some(cluster);
        identity.incarnation = before.next(first);
        identity.authorities.add(self.settings.seams.clock.wall())?;
        identity.write(&staging.settings)
    }
}

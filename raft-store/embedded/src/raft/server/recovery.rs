//! Gives a server the store of a new incarnation: from a backup, from its own member, or by joining one.
//!
//! Invariants: the server keeps its name and its nodes; its former store is set aside unchanged.

use super::identity::ServerIdentity;
use super::incarnation::{first_revision, superseded};
use super::launcher::ServerLauncher;
use super::registry::refused;
use crate::layout::io;
use crate::raft::member::DurableMember;
use crate::raft::scratch::ScratchDir;
use crate::raft::staging::{Staging, on_other_disk};
use crate::{Error, RunningMember};
use quorate_member::{ClusterMember, MemberOptions, Restore, Role, force_new_cluster, restore_on};
use quorate_seams::spawn_blocking;
use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

/// How long a member that is alone may take to apply its log.
const REPLAY_TIMEOUT: Duration = Duration::from_secs(600);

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
        if let Some(path) = on_other_disk(&self.settings.layout) {
            tracing::warn!(
                "{} is a link or a mount point, and is changed in place. The store refuses the lost servers, but \
                 nodes cannot tell them from this one: never start them with their old directories",
                path.display()
            );
            return self.force(self.options(cluster, id)).await;
        }
        let staging = Staging::begin(&self.settings).await?;
        let scratch = staging.scratch()?;
        let (copy, backup) =
            (ScratchDir::new(scratch.path().join("member"))?, scratch.path().join("backup"));
        let (from, to) = (self.settings.layout.only_member(), copy.path().to_owned());
        let copied = spawn_blocking(move || copy_dir(&from, &to)).await;
        let copied = copied.unwrap_or_else(|| Err(std::io::Error::other("copying panicked")));
        copied.map_err(|source| io(copy.path(), source))?;

        // No other member knows this port.
        let mut options = self.options(cluster, id);
        (options.data_dir, options.listen) = (copy.path().into(), (Ipv4Addr::LOCALHOST, 0).into());
        options.sockets = Some(self.private_sockets()?);
        self.force(options.clone()).await?;
        let alone = DurableMember::start(options, &self.settings).await?;
        let saved = async {
            alone.member.wait_ready(REPLAY_TIMEOUT).await?;
            alone.member.backup(&backup).await.map_err(|error| Error::member(id, &error))
        };
        let saved = saved.await;
        alone.kill().await;
        drop((saved?, copy));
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
                Err(Error::Join(format!("{cause}; {}", superseded(&url)).into()))
            }
            joined => joined.and_then(|()| staging.commit()).map(|()| identity),
        }
    }

    async fn force(&self, options: MemberOptions) -> Result<(), Error> {
        let (id, url) = (options.id, self.own.address.peer_url());
        let forced = force_new_cluster(options, url, self.settings.seams.clone()).await;
        forced.map_err(|error| Error::member(id, &error))
    }

    /// A port on loopback, with an authority that nobody else has.
    fn private_sockets(&self) -> Result<quorate_member::PeerSockets, Error> {
        let (mut nobody, now) = (
            ServerIdentity::new(String::new(), self.random_ids().1),
            self.settings.seams.clock.wall(),
        );
        nobody.authorities.add(now)?;
        let listen =
            "https://127.0.0.1:0".parse().or_else(|error| self.unusable(format!("{error}")))?;
        Ok(super::identity::Credentials::issue(nobody, now)?.sockets(listen))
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
        let (seams, (cluster, id)) = (&self.settings.seams, self.random_ids());
        let (name, before) = former.map(|it| (it.name, it.incarnation)).unwrap_or_default();
        let (now, begun) = (seams.clock.wall(), before.revision);
        let first = move |backup| first_revision(begun.max(backup), now);
        let alone = ClusterMember::new(id, self.own.address.peer_url(), Role::Voter);
        let to = Restore { cluster, id, members: vec![alone], log: self.options(cluster, id).log };
        let paths = (backup.to_owned(), staging.settings.layout.only_member());
        let restored =
            restore_on(self.settings.platform.clone(), paths, first, to, seams.clone()).await;
        let mut identity = ServerIdentity::new(name, id);
        identity.cluster = Some(cluster);
        identity.incarnation = before.next(restored.map_err(|error| Error::member(id, &error))?);
        identity.authorities.add(now)?;
        identity.write(&staging.settings)
    }
}

fn copy_dir(from: &Path, to: &Path) -> std::io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let name = entry?.file_name();
        match (from.join(&name), to.join(&name)) {
            (from, to) if from.is_dir() => copy_dir(&from, &to)?,
            (from, to) => drop(fs::copy(from, to)?),
        }
    }
    Ok(())
}

//! A new cluster from a backup.

use super::ClusterBuilder;
use crate::Error;
use crate::durable::failed;
use crate::layout::{Identity, Layout};
use quorate_member::{ClusterMember, REVISION_BUMP, Restore, Role, restore_above};
use quorate_network::RangeClaim;
use quorate_seams::Seams;
use quorate_types::MemberId;
use std::path::{Path, PathBuf};

impl ClusterBuilder {
    /// Fills the data directory from a backup that [`Maintenance::backup`](crate::Maintenance::backup) has written.
    /// Start the cluster afterwards with these same settings. It may have another number of members than the one that
    /// was backed up. If members have processes of their own ([`Self::peers`]), each of them restores the same file.
    ///
    /// ```no_run
    /// # async fn run() -> Result<(), quorate::Error> {
    /// let builder = quorate::Cluster::builder().data_dir("/var/lib/shop").members(3);
    /// let cluster = builder.restore("/backups/monday").await?.start().await?;
    /// # Ok(()) }
    /// ```
    ///
    /// The new cluster gets addresses of its own: its first start changes those of Services, nodes and pods. If members
    /// have processes of their own, it keeps the addresses, so that the nodes of the lost cluster go on with them. It
    /// begins at a revision far above that of the backup, so that clients of the lost cluster list their objects anew
    /// and miss nothing.
    ///
    /// # Errors
    /// The directory already holds a cluster, or the file is not a backup or is damaged. After an error, the directory
    /// may hold a part of the data and can be deleted.
    pub async fn restore(self, backup: impl Into<PathBuf> + Send) -> Result<Self, Error> {
        self.check()?;
        let Some(dir) = &self.data_dir else {
            let reason = "must be set to restore a backup".to_owned();
            return Err(Error::Builder { field: "data_dir", reason });
        };
        let (backup, layout) = (backup.into(), Layout::new(dir));
        let seams = self.seams.clone().unwrap_or_else(Seams::system);
        match &self.apart {
            Some(apart) => {
                let formation = apart(&layout, self.member_timing, self.history, &seams);
                formation.restore(&backup).await?;
            }
            None => whole(&layout, self.members, &backup, &seams).await?,
        }
        Ok(self)
    }

    /// Makes this process's member ([`Self::peers`]) the only one of its cluster, when so many members are permanently
    /// lost that there is no majority. Start the cluster afterwards. Writes that only the lost members had are lost.
    /// Never start the lost members again with their old directories: add new members instead.
    ///
    /// # Errors
    /// The member is running or has never run, or the cluster has all its members in one process.
    pub async fn force_new_cluster(self) -> Result<Self, Error> {
        self.check()?;
        let (Some(dir), Some(apart)) = (&self.data_dir, &self.apart) else {
            let reason = "requires a member that has a process of its own".to_owned();
            return Err(Error::Builder { field: "peers", reason });
        };
        let seams = self.seams.clone().unwrap_or_else(Seams::system);
        let formation = apart(&Layout::new(dir), self.member_timing, self.history, &seams);
        formation.force_new_cluster().await?;
        Ok(self)
    }
}

/// Restores all members of a cluster in one process.
async fn whole(layout: &Layout, members: u64, backup: &Path, seams: &Seams) -> Result<(), Error> {
    if layout.read(seams, members)?.is_some() {
        return Err(layout.in_use());
    }
    let identity = Identity::new(seams, members, RangeClaim::any()?.range());
    for id in (1..=members).map(MemberId) {
        let to = Restore::new(identity.cluster, id, voters(&identity));
        let dir = layout.member(id);
        let restored = restore_above(backup, REVISION_BUMP, dir, to, seams.clone()).await;
        restored.map_err(|error| failed(id, &error))?;
    }
    layout.write(seams, &identity)
}

fn voters(identity: &Identity) -> Vec<ClusterMember> {
    let ids = (1..=identity.members).map(MemberId);
    let voter = |id| ClusterMember::new(id, identity.address(id).to_string(), Role::Voter);
    ids.map(voter).collect()
}

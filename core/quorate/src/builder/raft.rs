//! Settings and operations of a store on disk: peers, encryption at rest, restoring a backup.

use super::ClusterBuilder;
use crate::Error;
use crate::range::RangeSource;
use quorate_embedded::{
    EncryptingLauncher, Identity, Layout, LocalLauncher, MemberLauncher, PeerLauncher, Peers,
};
use quorate_encryption::{Encryption, rewrite_all};
use quorate_network::{ClusterRange, RangeClaim};
use quorate_reconcile::while_leading;
use quorate_resources::manifest;
use quorate_seams::Seams;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Keys in the store that hold signing keys for certificates and tokens. They are not objects, but encrypted like
/// Secrets.
const CREDENTIALS: [&str; 4] = [
    "/quorate/front-proxy/credentials",
    "/quorate/mini-kube/credentials",
    "/quorate/pod-api/credentials",
    quorate_embedded::SERVERS_KEY,
];

impl ClusterBuilder {
    /// Runs one store member in this process, and each of the others in a process of its own; use it in place of
    /// [`Self::members`]. The first start waits for all members, later ones for a majority. Nodes join through the API.
    /// [`Self::advertise`] needs neither this list nor certificates.
    ///
    /// ```
    /// let all = [("a", 1), ("b", 2), ("c", 3)];
    /// let all = all.map(|(name, host)| (name.to_owned(), ([10, 0, 0, host], 2380).into()));
    /// let builder = quorate::Cluster::builder().data_dir("data").peers(quorate::Peers::new("a", all.into()));
    /// ```
    #[must_use]
    pub fn peers(mut self, peers: Peers) -> Self {
        #[cfg(feature = "server")]
        self.join.peers.replace(peers.clone());
        self.peer_launcher = Some(Arc::new(move |settings| {
            Ok(Arc::new(PeerLauncher::new(peers.clone(), settings)))
        }));
        self
    }

    /// Encrypts Secrets, or the resources that the file lists, before they reach the store: the Raft log, the state,
    /// snapshots and backups hold no readable copy of them. The file is Kubernetes' `EncryptionConfiguration`, with the
    /// providers `aesgcm`, `secretbox` and `identity`. The first provider encrypts, and all of them decrypt. Existing
    /// objects are rewritten in the background.
    ///
    /// Keep this file outside the data directory, and back it up: without its keys the data is lost.
    #[must_use]
    pub fn encryption_config(mut self, file: impl Into<PathBuf>) -> Self {
        self.encryption_config = Some(crate::paths::absolute(file));
        self
    }

    /// Wraps the launcher so that its members encrypt what they store.
    pub(super) async fn encrypted(
        &self,
        launcher: Arc<dyn MemberLauncher>,
        seams: &Seams,
    ) -> Result<Arc<dyn MemberLauncher>, Error> {
        let with = self.encryption_config.as_deref().map(read_encryption_config).transpose()?;
        launcher.settle().await?;
        Ok(Arc::new(EncryptingLauncher::new(launcher, with, seams, |store, with, seams| {
            while_leading(store.clone(), move |_| {
                rewrite_all(store.clone(), with.clone(), seams.clone())
            })
        })))
    }

    /// Fills the data directory from a backup that [`Maintenance::backup`](crate::Maintenance::backup) has written.
    /// Start the cluster afterwards with these same settings. It may have another number of members than the one that
    /// was backed up. If members have processes of their own ([`Self::peers`]), each of them restores the same file.
    /// With [`Self::advertise`], one server restores it, and the others join that one.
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
    pub async fn restore(mut self, backup: impl Into<PathBuf> + Send) -> Result<Self, Error> {
        self.check()?;
        let Some(dir) = &self.data_dir else {
            let reason = "must be set to restore a backup".to_owned();
            return Err(Error::Builder { field: "data_dir", reason });
        };
        let (backup, seams) = (backup.into(), self.seams.clone().unwrap_or_else(Seams::system));
        let launcher = match &self.peer_launcher {
            Some(make) => make(self.member_settings(dir, &seams))?,
            None => {
                let identity =
                    Identity::new(&seams, self.members, RangeClaim::any()?.range().octet());
                self.local_launcher(identity, dir, &seams)
            }
        };
        launcher.restore(&backup).await?;
        Ok(self)
    }

    /// Makes this process's member ([`Self::peers`]) the only one of its cluster, when so many members are permanently
    /// lost that there is no majority. Start the cluster afterwards. Writes that only the lost members had are lost.
    /// Never start the lost members again with their old directories: add new members instead.
    ///
    /// # Errors
    /// The member is running or has never run, or the cluster has all its members in one process.
    pub async fn force_new_cluster(mut self) -> Result<Self, Error> {
        self.check()?;
        let (Some(dir), Some(make)) = (&self.data_dir, &self.peer_launcher) else {
            let reason = "requires a member that has a process of its own".to_owned();
            return Err(Error::Builder { field: "peers", reason });
        };
        let seams = self.seams.clone().unwrap_or_else(Seams::system);
        make(self.member_settings(dir, &seams))?.force_new_cluster().await?;
        Ok(self)
    }

    /// Claims the address range of a data directory with all members.
    pub(super) async fn on_disk(
        &self,
        dir: &Path,
        seams: &Seams,
    ) -> Result<(RangeSource, Arc<dyn MemberLauncher>), Error> {
        let (range, identity) =
            RangeSource::directory(&Layout::new(dir), self.members, seams).await?;
        Ok((range, self.local_launcher(identity, dir, seams)))
    }

    fn local_launcher(
        &self,
        identity: Identity,
        dir: &Path,
        seams: &Seams,
    ) -> Arc<dyn MemberLauncher> {
        let (range, settings) =
            (ClusterRange::new(identity.range()), self.member_settings(dir, seams));
        Arc::new(LocalLauncher::new(identity, |number| range.member_address(number), settings))
    }
}

/// Reads a configuration file, in UTF-8 or UTF-16.
fn read_encryption_config(path: &Path) -> Result<Encryption, Error> {
    let bytes =
        std::fs::read(path).map_err(|source| Error::Io { path: path.to_owned(), source })?;
    let name = path.display().to_string();
    let fault = |reason: String| Error::Builder {
        field: "encryption_config",
        reason: format!("{name}: {reason}"),
    };
    let text = manifest::text(&name, bytes).map_err(|error| fault(error.to_string()))?;
    let value = manifest::value(&text).map_err(fault)?;
    let encryption = Encryption::parse(&value).map_err(|error| fault(error.to_string()))?;
    Ok(encryption.with_secrets(CREDENTIALS))
}

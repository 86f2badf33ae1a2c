//! Starts the one member of this process, whose peers have processes of their own.

use super::peer_member::PeerMember;
use super::restore_record::{RestoreRecord, bump, force_in_place};
use super::staging::Staging;
use super::{Peers, grow};
use crate::{Error, MemberLauncher, MemberSettings, RunningMember};
use quorate_macros::async_impl;
use quorate_member::{ClusterMember, MemberOptions, Restore, Role, owner, restore_at};
use quorate_types::{ClusterId, MemberId, Revision};
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

/// The number of bytes at the start of a backup that identify it.
const HEAD_BYTES: usize = 64 * 1024;

/// A launcher of which this process runs one member.
#[derive(Debug)]
pub struct PeerLauncher {
    peers: Peers,
    settings: MemberSettings,
    /// Read when a member starts.
    restore: OnceLock<RestoreRecord>,
    own: OnceLock<MemberIdentity>,
}

/// The identity of this process's member.
#[derive(Clone, Copy, Debug)]
struct MemberIdentity {
    cluster: ClusterId,
    id: MemberId,
    /// Whether it was added to an existing cluster and has not run yet.
    joins: bool,
}

impl PeerLauncher {
    /// The launcher of the member that `peers` name as their own.
    pub fn new(peers: Peers, settings: MemberSettings) -> Self {
        Self { peers, settings, restore: OnceLock::new(), own: OnceLock::new() }
    }

    fn dir(&self) -> Result<PathBuf, Error> {
        let MemberSettings { layout, seams, .. } = &self.settings;
        if seams.disk.exists(&layout.server_file()) {
            let reason =
                "belongs to a server that others join with a token: start it with `advertise`";
            return Err(Error::Layout { path: layout.root().into(), reason: reason.to_owned() });
        }
        Ok(layout.only_member())
    }

    fn id(&self) -> MemberId {
        self.own.get().map_or_else(|| Peers::id(&self.peers.own), |own| own.id)
    }

    /// Reads the identity from the data directory. For a new member it comes from the other members, or follows from
    /// its name.
    async fn find_own(&self) -> Result<MemberIdentity, Error> {
        self.peers.address()?;
        let dir = self.dir()?;
        let (name, first) = (&self.peers.own, Peers::id(&self.peers.own));
        let before = owner(&self.settings.seams.disk, &dir)
            .map_err(|error| Error::member(first, error).named(name))?;
        Ok(match before {
            // If the directory belongs to a member of another name, opening it fails because of the id.
            Some((cluster, found)) => {
                let is_own = found == grow::FIRST || Peers::number_of(name, found).is_some();
                MemberIdentity { cluster, id: if is_own { found } else { first }, joins: false }
            }
            None if self.peers.joins => {
                let (cluster, id) = self.peers.ask_cluster().await?;
                MemberIdentity { cluster, id, joins: true }
            }
            None => {
                self.peers.check_founders()?;
                MemberIdentity { cluster: self.peers.cluster(), id: first, joins: false }
            }
        })
    }
}

#[async_impl]
impl MemberLauncher for PeerLauncher {
    fn peer_scheme(&self) -> Option<&'static str> {
        Some(self.peers.scheme())
    }

    fn name_and_host(&self) -> Option<(String, String)> {
        Some((self.peers.own.clone(), self.peers.address().ok()?.ip().to_string()))
    }

    async fn restore(&self, backup: &Path) -> Result<(), Error> {
        self.settings.layout.check_empty(&self.settings.seams)?;
        self.restore_in_place(backup).await
    }

    async fn restore_in_place(&self, backup: &Path) -> Result<(), Error> {
        let id = Peers::id(&self.peers.own);
        self.peers.address()?;
        self.dir()?;
        self.peers.check_founders()?;
        let staging = Staging::begin(&self.settings).await?;
        let dir = staging.settings.layout.only_member();
        let io = |source| Error::Io { path: backup.to_owned(), source };
        // The beginning of a backup lists every file of the state with a checksum, which identifies the backup.
        let list = if backup.is_dir() { backup.join("BACKUP") } else { backup.to_owned() };
        let mut head = vec![0; HEAD_BYTES];
        let file = std::fs::File::open(list).map_err(io)?;
        let length = file.take(HEAD_BYTES as u64).read(&mut head).map_err(io)?;
        let cluster = self.peers.restored(&head[..length]);
        let voter = |(id, addr)| ClusterMember::new(id, addr, Role::Voter);
        let members = self.peers.urls(id).into_iter().map(voter).collect();
        let to = Restore::new(cluster, id, members);
        let seams = &self.settings.seams;
        let restored = restore_at(backup, bump, &dir, to, seams.clone()).await;
        let first = restored.map_err(|error| Error::member(id, error).named(&self.peers.own))?;
        RestoreRecord::new(first, seams.clock.wall()).write(seams, &dir)?;
        staging.commit()
    }

    async fn force_new_cluster(&self) -> Result<(), Error> {
        let (address, dir) = (self.peers.address()?, self.dir()?);
        let MemberIdentity { cluster, id, .. } = self.find_own().await?;
        let options = MemberOptions::new(cluster, id, dir, address);
        let url = self.peers.url(address);
        let forced = force_in_place(options, url, &self.settings.seams).await;
        forced.map_err(|error| error.named(&self.peers.own))
    }

    async fn settle(&self) -> Result<(), Error> {
        self.peers.address()?;
        grow::convert(&self.settings, self.peers.joins).await?;
        self.peers.warn_of_plaintext();
        let own = self.find_own().await?;
        // If it was already set, the value is the same.
        let _ = self.own.set(own);
        Ok(())
    }

    fn restored_at(&self) -> Option<Revision> {
        self.restore.get().map(|record| record.revision)
    }

    fn epoch_offset(&self) -> i64 {
        self.restore.get().map_or(0, |record| record.epoch_offset)
    }

    fn ids(&self) -> Vec<MemberId> {
        vec![self.id()]
    }

    async fn start(&self, id: MemberId) -> Result<Arc<dyn RunningMember>, Error> {
        let address = self.peers.address()?;
        let dir = self.dir()?;
        // Found out again: by the second start the member has a directory.
        let MemberIdentity { cluster, joins, .. } = self.find_own().await?;
        let mut options = MemberOptions::new(cluster, id, dir, address);
        let peers = self.peers.urls(id);
        // Members may have moved to other addresses since the cluster was formed.
        options.addresses.clone_from(&peers);
        options = if joins { options.join() } else { options.peers(peers) };
        options.sockets = self.peers.sockets(address)?;
        // Others cannot call an address that stands for any.
        let is_callable = !address.ip().is_unspecified() && address.port() != 0;
        let url = is_callable.then(|| self.peers.url(address));
        let member = PeerMember::start(&self.peers.own, url, options, &self.settings).await?;
        if let Some(record) = RestoreRecord::of_started(&member, &self.settings).await? {
            self.restore.get_or_init(|| record);
        }
        Ok(Arc::new(member.asking_for_vote()))
    }
}

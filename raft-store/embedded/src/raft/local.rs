//! Members that all run in this process, and replicate over loopback addresses.

use super::member::DurableMember;
use super::restore_record::{RestoreRecord, bump};
use super::staging::Staging;
use crate::layout::read_json;
use crate::{Error, Identity, MemberLauncher, MemberSettings, RunningMember};
use quorate_macros::async_impl;
use quorate_member::{ClusterMember, MemberOptions, PeerSockets, Restore, Role, restore_at};
use quorate_types::{MemberId, Revision};
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::{Arc, OnceLock};

/// The port that etcd uses between members.
const PEER_PORT: u16 = 2380;

/// Starts all members of a cluster.
#[derive(Debug)]
pub struct LocalLauncher {
    identity: Identity,
    addresses: BTreeMap<MemberId, SocketAddr>,
    settings: MemberSettings,
    /// Read when a member starts.
    restore: OnceLock<RestoreRecord>,
    listens: bool,
}

impl LocalLauncher {
    /// `host` gives the address of each member by its number, from 0.
    pub fn new(
        identity: Identity,
        host: impl Fn(u8) -> Ipv4Addr,
        settings: MemberSettings,
    ) -> Self {
        let addresses = (0..=u8::MAX).map(|number| SocketAddr::from((host(number), PEER_PORT)));
        let addresses = (1..=identity.members).map(MemberId).zip(addresses).collect();
        Self { identity, addresses, settings, restore: OnceLock::new(), listens: true }
    }

    /// A single member that opens no port, so that only this process can read it.
    pub fn isolated(settings: MemberSettings) -> Self {
        let identity = Identity::new(&settings.seams, 1, 0);
        Self { listens: false, ..Self::new(identity, |_| Ipv4Addr::LOCALHOST, settings) }
    }

    pub(super) async fn start_member(&self, id: MemberId) -> Result<DurableMember, Error> {
        let unknown = || Error::Member {
            member: id,
            reason: "is not part of this cluster".to_owned(),
            source: None,
        };
        let address = *self.addresses.get(&id).ok_or_else(unknown)?;
        let peers: BTreeMap<MemberId, String> = self.peers().collect();
        let dir = self.settings.layout.member(id);
        if let Some(record) = RestoreRecord::read(&self.settings.seams, &dir)? {
            self.restore.get_or_init(|| record);
        }
        let mut options =
            MemberOptions::new(self.identity.cluster, id, dir, address).peers(peers.clone());
        // The cluster may have moved to another address range since it was formed.
        options.addresses = peers;
        options.sockets = (!self.listens).then(PeerSockets::default);
        DurableMember::start(options, &self.settings).await
    }

    fn peers(&self) -> impl Iterator<Item = (MemberId, String)> {
        self.addresses.iter().map(|(id, address)| (*id, address.to_string()))
    }
}

#[async_impl]
impl MemberLauncher for LocalLauncher {
    fn restored_at(&self) -> Option<Revision> {
        self.restore.get().map(|record| record.revision)
    }

    fn epoch_offset(&self) -> i64 {
        self.restore.get().map_or(0, |record| record.epoch_offset)
    }

    fn ids(&self) -> Vec<MemberId> {
        self.addresses.keys().copied().collect()
    }

    async fn start(&self, id: MemberId) -> Result<Arc<dyn RunningMember>, Error> {
        let MemberSettings { layout, seams, .. } = &self.settings;
        if id == super::grow::FIRST && seams.disk.exists(&layout.file()) {
            // A stored directory may lack the copy, or have an outdated one.
            layout.mirrored_file().update_copy(seams)?;
        }
        Ok(Arc::new(self.start_member(id).await?))
    }

    async fn restore(&self, backup: &Path) -> Result<(), Error> {
        let MemberSettings { layout, seams, .. } = &self.settings;
        if layout.read(seams, self.identity.members)?.is_some() {
            return Err(layout.in_use());
        }
        self.restore_in_place(backup).await
    }

    async fn restore_in_place(&self, backup: &Path) -> Result<(), Error> {
        let MemberSettings { layout, seams, .. } = &self.settings;
        if [layout.server_file(), layout.only_member()].iter().any(|it| seams.disk.exists(it)) {
            let reason = "belongs to a server: restore it with the options that it is started with";
            return Err(Error::Layout { path: layout.root().into(), reason: reason.to_owned() });
        }
        let staging = Staging::begin(&self.settings).await?;
        let MemberSettings { layout, seams, .. } = &staging.settings;
        for id in self.ids() {
            let voters = self.peers().map(|(id, url)| ClusterMember::new(id, url, Role::Voter));
            let to = Restore::new(self.identity.cluster, id, voters.collect());
            let restored = restore_at(backup, bump, layout.member(id), to, seams.clone()).await;
            let first = restored.map_err(|error| Error::member(id, error))?;
            RestoreRecord::new(first, seams.clock.wall()).write(seams, &layout.member(id))?;
        }
        // Pods that run keep their addresses.
        let before = read_json::<Identity>(seams, &self.settings.layout.file());
        let range = before.as_ref().unwrap_or(&self.identity).range();
        layout.write(seams, &self.identity.in_range(range))?;
        staging.commit()
    }
}

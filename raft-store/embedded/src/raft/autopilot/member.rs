//! Starts the member of an instance, and disposes of its data.

use super::context::{Context, wait_for_disk};
use super::settings::split;
use super::state::Lineage;
use crate::layout::io;
use crate::raft::peer_member::PeerMember;
use crate::raft::staging;
use crate::scratch;
use crate::{Error, MemberSettings, RunningMember};
use quorate_coordination::while_leading;
use quorate_member::{MemberOptions, owner};
use quorate_seams::spawn_blocking;
use quorate_types::{ClusterId, MemberId};
use std::net::Ipv4Addr;
use std::sync::Arc;

/// Where the data of a removed member is while it is deleted.
const DISCARDED: &str = ".discarded";

impl Context {
    pub(super) fn member_options(&self, cluster: ClusterId, id: MemberId) -> MemberOptions {
        let (_, port) = split(&self.own.address);
        let listen = (Ipv4Addr::UNSPECIFIED, port.parse().unwrap_or_default()).into();
        let mut options =
            MemberOptions::new(cluster, id, self.settings.layout.only_member(), listen).join();
        options.sockets = self.port.as_ref().map(|port| port.peer_sockets());
        self.settings.platform.iter().fold(options, MemberOptions::platform)
    }

    /// The cluster and the id of the member whose data is in the directory.
    pub(super) fn stored_member(&self) -> Result<Option<(ClusterId, MemberId)>, Error> {
        let path = self.settings.layout.only_member();
        owner(&self.settings.seams.disk, &path)
            .map_err(|error| Error::Layout { path, reason: error.to_string() })
    }

    /// Starts the member that the state names. A founder's member forms the cluster, unless it has done so before.
    pub(super) async fn start_member(
        &self,
        lineage: Lineage,
        id: MemberId,
    ) -> Result<Arc<PeerMember>, Error> {
        let options = self.member_options(lineage.cluster, id);
        let address = Some(self.own.address.clone());
        let member =
            Arc::new(PeerMember::start(&self.name, address, options, &self.settings).await?);
        self.status.send_modify(|status| {
            status.is_member = true;
            status.member = Some(Arc::clone(&member));
        });
        self.update(|state| state.has_log = true)?;
        let first_voters = self.state().founders.voters();
        if first_voters.contains_key(&id) && member.core().members().is_empty() {
            member.core().consensus().form(&first_voters).await;
        }
        Ok(member)
    }

    /// Runs a member until it fails.
    pub(super) async fn serve_member(
        self: Arc<Self>,
        member: Arc<PeerMember>,
        lineage: Lineage,
    ) -> Error {
        let _leading = while_leading(member.store(), {
            let context = Arc::clone(&self);
            let core = member.core().clone();
            move |_| Arc::clone(&context).keep_voters(core.clone())
        });
        let serve = async {
            while let Err(error) = member.majority().await {
                if !matches!(&error, Error::Machine(error) if error.is_transient()) {
                    return error;
                }
            }
            match self.serve_requests(&member, lineage).await {}
        };
        tokio::select! {
            biased;
            failure = member.member.failed() => failure,
            failure = serve => failure,
        }
    }

    /// Deletes the data of a member that its cluster has removed. That of an earlier lineage is set aside instead: it
    /// may have writes that the present one lacks.
    pub(super) async fn dispose_of_member(&self) -> Result<(), Error> {
        let MemberSettings { layout, seams, .. } = &self.settings;
        let dir = layout.only_member();
        let discarded = layout.root().join(DISCARDED);
        let delete = || async {
            let path = discarded.clone();
            let deleted = spawn_blocking(move || scratch::remove(&path)).await;
            deleted.transpose().map(drop).map_err(|source| io(&discarded, source))
        };
        delete().await?;
        wait_for_disk(|| {
            if !seams.disk.exists(&dir) {
                return Ok(());
            }
            let cluster = self.lineage().map(|it| it.cluster);
            if matches!(self.stored_member(), Ok(Some((stored, _))) if Some(stored) == cluster) {
                staging::rename(seams, &dir, &discarded)
            } else {
                staging::set_aside(layout, seams, &dir)
            }
        })?;
        delete().await
    }
}

/// The failure of a server, which cannot go on without its member.
pub(super) fn removed(member: MemberId) -> Error {
    let reason = "was removed from its cluster: restart this server to join as a new member";
    Error::Member { member, reason: reason.to_owned(), source: None }
}

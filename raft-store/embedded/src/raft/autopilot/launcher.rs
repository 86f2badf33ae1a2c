//! Forms a cluster by seeds from servers, each of which needs a member of its own.

use super::context::Status;
use super::member::removed;
use super::recovery::recover;
use super::settings::split;
use super::{Autopilot, AutopilotSettings};
use crate::raft::peer_member::PeerMember;
use crate::{Error, MemberLauncher, MemberSettings, RunningMember};
use quorate_macros::async_impl;
use quorate_member::Member;
use quorate_seams::sync::Mutex;
use quorate_store::SharedStore;
use quorate_types::{MemberId, Revision};
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// A launcher of which this process runs one member, whose cluster an [`Autopilot`] finds or founds. Members beyond the
/// wanted number of voters stand by as learners.
#[derive(Debug)]
pub struct SeedLauncher {
    own: AutopilotSettings,
    settings: MemberSettings,
    identity: OnceLock<Identity>,
    /// The id of a member is known only once it runs, so `settle` starts it.
    settled: Mutex<Option<SeedMember>>,
}

#[derive(Debug)]
struct Identity {
    member: MemberId,
    name: String,
    restored_at: Option<Revision>,
}

#[derive(Debug)]
struct SeedMember {
    autopilot: Autopilot,
    member: Arc<PeerMember>,
}

impl SeedLauncher {
    /// Nothing is checked, read or written yet. The settings `may_vote` and `defers_vote` do not apply.
    #[must_use]
    pub fn new(own: AutopilotSettings, settings: MemberSettings) -> Self {
        let own =
            AutopilotSettings { needs_members: true, may_vote: true, defers_vote: false, ..own };
        let settings = settings.short_lease_extension();
        Self { own, settings, identity: OnceLock::new(), settled: Mutex::default() }
    }

    async fn launch(&self) -> Result<SeedMember, Error> {
        let autopilot = Autopilot::start(self.own.clone(), self.settings.clone()).await?;
        let member = autopilot.context.wait_for(Status::ready_member).await?;
        Ok(SeedMember { autopilot, member })
    }
}

#[async_impl]
impl MemberLauncher for SeedLauncher {
    async fn settle(&self) -> Result<(), Error> {
        let launched = self.launch().await?;
        self.identity.get_or_init(|| Identity {
            member: launched.member.core().id(),
            name: launched.autopilot.name().to_owned(),
            restored_at: launched.autopilot.restored_at(),
        });
        *self.settled.lock() = Some(launched);
        Ok(())
    }

    fn ids(&self) -> Vec<MemberId> {
        Vec::from_iter(self.identity.get().map(|it| it.member))
    }

    async fn start(&self, id: MemberId) -> Result<Arc<dyn RunningMember>, Error> {
        let settled = self.settled.lock().take();
        let launched = match settled {
            Some(settled) => settled,
            None => self.launch().await?,
        };
        if launched.member.core().id() != id {
            launched.kill().await;
            return Err(removed(id));
        }
        Ok(Arc::new(launched))
    }

    async fn restore(&self, backup: &Path) -> Result<(), Error> {
        self.settings.layout.check_empty(&self.settings.seams)?;
        self.restore_in_place(backup).await
    }

    async fn restore_in_place(&self, backup: &Path) -> Result<(), Error> {
        recover(&self.own, &self.settings, Some(backup)).await
    }

    async fn force_new_cluster(&self) -> Result<(), Error> {
        recover(&self.own, &self.settings, None).await
    }

    fn peer_scheme(&self) -> Option<&'static str> {
        Some("")
    }

    fn voter_policy(&self) -> Option<crate::VoterPolicy> {
        Some(self.own.voters)
    }

    fn name_and_host(&self) -> Option<(String, String)> {
        let (host, _) = split(self.own.address.trim());
        Some((self.identity.get()?.name.clone(), host.trim_matches(['[', ']']).to_owned()))
    }

    fn restored_at(&self) -> Option<Revision> {
        self.identity.get()?.restored_at
    }
}

#[async_impl]
impl RunningMember for SeedMember {
    fn store(&self) -> SharedStore {
        self.member.store()
    }

    fn reserve(&self) -> SharedStore {
        self.member.reserve()
    }

    fn durable(&self) -> Option<&Member> {
        self.member.durable()
    }

    async fn ready(&self, _: Duration) -> Result<(), Error> {
        // It had caught up before it was handed out.
        Ok(())
    }

    async fn failed(&self) -> Error {
        self.autopilot.failed().await
    }

    async fn shut_down(&self) -> Result<(), Error> {
        self.autopilot.shutdown().await
    }

    async fn kill(&self) {
        self.autopilot.kill().await;
    }
}

//! Puts `quorate-encryption` around every member of the store, which are the only way to it.
//!
//! Invariant: a cluster whose store contains encrypted values does not start without a configuration. Servers agree on
//! their keys as instances do.

use crate::{Error, MemberLauncher, RunningMember};
use quorate_coordination::retry::may_pass;
use quorate_coordination::unstable::Presence;
use quorate_encryption::{Encryption, Marker, Participant};
use quorate_machine::Proposer;
use quorate_macros::async_impl;
use quorate_member::{Member, Role};
use quorate_seams::sync::Mutex;
use quorate_seams::{Seams, Task};
use quorate_store::SharedStore;
use quorate_types::{MemberId, Revision};
use std::sync::Arc;
use std::time::Duration;

/// The pause before the keys are announced again, when there was no leader.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// The failure of a server whose keys do not fit its cluster.
fn unfit(error: quorate_encryption::Error) -> Error {
    match error {
        quorate_encryption::Error::Store(error) => error.into(),
        quorate_encryption::Error::NoKeys => EncryptingLauncher::no_keys(),
        other => Error::Setting { field: "encryption_config", reason: other.to_string() },
    }
}

/// A launcher whose members encrypt what they store.
#[derive(Debug)]
pub struct EncryptingLauncher {
    launcher: Arc<dyn MemberLauncher>,
    /// `None` if there is no configuration.
    with: Option<Arc<Encryption>>,
    seams: Seams,
}

impl EncryptingLauncher {
    /// Without a configuration, members only check that their store has no encrypted values.
    pub fn new(launcher: Arc<dyn MemberLauncher>, with: Option<Encryption>, seams: &Seams) -> Self {
        Self { launcher, with: with.map(Arc::new), seams: seams.clone() }
    }

    /// The error for a store with encrypted values, when there is no configuration.
    #[doc(hidden)]
    #[must_use]
    pub fn no_keys() -> Error {
        let reason = "the store holds encrypted values: name the file that has their keys \
                      (--encryption-provider-config)";
        Error::Setting { field: "encryption_config", reason: reason.into() }
    }
}

#[async_impl]
impl MemberLauncher for EncryptingLauncher {
    fn ids(&self) -> Vec<MemberId> {
        self.launcher.ids()
    }

    async fn start(&self, id: MemberId) -> Result<Arc<dyn RunningMember>, Error> {
        let member = self.launcher.start(id).await?;
        // A full store accepts these writes as well.
        let store = member.reserve();
        // Members that share a process share their configuration too, and have nothing to announce.
        let start_presence = |(name, _): (String, String)| {
            Presence::start(store.clone(), &name, Presence::MAX_TTL, self.seams.clock.clone())
        };
        let (presence, renewal) = self.launcher.name_and_host().map(start_presence).unzip();
        Ok(Arc::new(EncryptedMember {
            participant: Participant::new(store, self.with.clone(), presence, &self.seams),
            member,
            with: self.with.clone(),
            seams: self.seams.clone(),
            renewal: Mutex::new(renewal),
            upkeep: Mutex::default(),
        }))
    }

    fn voter_policy(&self) -> Option<crate::VoterPolicy> {
        self.launcher.voter_policy()
    }

    fn peer_scheme(&self) -> Option<&'static str> {
        self.launcher.peer_scheme()
    }

    fn name_and_host(&self) -> Option<(String, String)> {
        self.launcher.name_and_host()
    }

    fn epoch_offset(&self) -> i64 {
        self.launcher.epoch_offset()
    }

    fn restored_at(&self) -> Option<Revision> {
        self.launcher.restored_at()
    }

    fn server(&self) -> Option<crate::Server> {
        self.launcher.server()
    }
}

/// A member whose store is only accessible through encryption.
#[derive(Debug)]
struct EncryptedMember {
    member: Arc<dyn RunningMember>,
    with: Option<Arc<Encryption>>,
    participant: Arc<Participant>,
    seams: Seams,
    /// Keeps this server's keys announced.
    renewal: Mutex<Option<Task<()>>>,
    /// Follows the keys of the cluster, and rewrites stored values while this member leads.
    upkeep: Mutex<Option<Task<()>>>,
}

impl EncryptedMember {
    /// Checks the keys and announces them, before any value is encrypted.
    async fn begin(&self, limit: Duration) -> Result<(), Error> {
        self.check_members().await?;
        let clock = &self.seams.clock;
        let deadline = clock.now() + limit;
        let upkeep = loop {
            match self.participant.join().await.map_err(unfit) {
                Err(Error::Store(error)) if may_pass(&error) && clock.now() < deadline => {}
                joined => break joined?,
            }
            clock.sleep(RETRY_INTERVAL).await;
        };
        *self.upkeep.lock() = Some(upkeep);
        Ok(())
    }

    /// Fails if this server would encrypt although it joins a cluster that does not.
    async fn check_members(&self) -> Result<(), Error> {
        let Some(with) = &self.with else { return Ok(()) };
        let store = self.member.reserve();
        if with.seals()
            && let Some(member) = self.member.durable()
        {
            let is_joining =
                member.members().iter().any(|it| it.id == member.id() && it.role == Role::Learner);
            if is_joining && Marker::read(&store).await?.is_none() {
                let reason = "the cluster does not encrypt, so its servers could not read what this one writes: \
                              join without --encryption-provider-config, then turn encryption on for all";
                return Err(Error::Setting { field: "encryption_config", reason: reason.into() });
            }
        }
        Ok(())
    }

    fn end(&self) {
        drop(self.upkeep.lock().take());
        drop(self.renewal.lock().take());
    }
}

#[async_impl]
impl RunningMember for EncryptedMember {
    fn store(&self) -> SharedStore {
        self.participant.wrap(self.member.store())
    }

    fn reserve(&self) -> SharedStore {
        self.participant.wrap(self.member.reserve())
    }

    fn proposer(&self) -> Option<Arc<dyn Proposer>> {
        self.member.proposer()
    }

    fn durable(&self) -> Option<&Member> {
        self.member.durable()
    }

    async fn ready(&self, limit: Duration) -> Result<(), Error> {
        self.member.ready(limit).await?;
        self.begin(limit).await
    }

    async fn failed(&self) -> Error {
        tokio::select! {
            biased;
            failure = self.member.failed() => failure,
            refusal = self.participant.refused() => unfit(refusal),
        }
    }

    async fn shut_down(&self) -> Result<(), Error> {
        self.end();
        self.member.shut_down().await
    }

    async fn kill(&self) {
        self.end();
        self.member.kill().await;
    }
}

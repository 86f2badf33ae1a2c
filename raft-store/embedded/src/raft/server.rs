//! Servers that join their cluster with a token, and get their peer certificates from it.
//!
//! ```text
//! launcher    starts the member from `server.json`; a new server first asks another one to admit it
//! admission   the other side of that request: checks the token, adds a learner, hands out the authority
//! registry    one value in the store: the peer authority, tokens, and a record of each server
//! sync        keeps certificate, `server.json` and the own record in line with the registry
//! standby     removes abandoned learners, and replaces silent voters
//! founding    looks for signs of an earlier cluster before a server founds one
//! recovery    begins a new incarnation of the cluster, from a backup or from one member
//! incarnation keeps two incarnations, or two copies of a server, from serving side by side
//! ```
//!
//! Invariants: a new server gets its vote only when its whole start has succeeded, so one that fails or dies on the
//! way costs no quorum; a server can issue its own certificate before it reaches any other; an authority signs
//! only once all members trust it, and is dropped only once none uses it.

mod address;
mod admission;
mod founding;
mod identity;
mod incarnation;
mod launcher;
mod recovery;
mod registry;
mod standby;
mod sync;
#[cfg(test)]
mod tests;

pub use address::AdvertisedAddress;
pub(super) use incarnation::first_revision;
pub use incarnation::{ServerClient, Unanswered};
pub use launcher::{JoinClient, ServerLauncher, ServerSettings};
pub(super) use registry::Registry;
pub use registry::{SERVER_TOKEN_PREFIX, SERVERS_KEY};

use super::raft_member;
use crate::{Error, MemberSettings, RunningMember, VoterPolicy};
use identity::Credentials;
use quorate_seams::sync::Mutex;
use quorate_seams::{Task, spawn};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;
use tokio::sync::{Notify, watch};

/// The URLs of the API of all servers, by name.
pub type ServerUrls = watch::Receiver<BTreeMap<String, String>>;

/// This process's server among those of its cluster. Clones share it.
#[derive(Clone, Debug)]
pub struct Server(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    name: String,
    address: AdvertisedAddress,
    settings: MemberSettings,
    credentials: Mutex<Credentials>,
    urls: watch::Sender<BTreeMap<String, String>>,
    /// The secret of the token with which any number of servers can join.
    token: watch::Sender<String>,
    /// The secret that a new registry gets in place of a random one.
    first_token: Option<String>,
    /// Ends the pause between two rounds of [`Server::keep_in_sync`].
    wake: Notify,
    client: Option<Arc<dyn ServerClient>>,
    /// The URL of a server of a later incarnation, once one is known.
    superseded_by: watch::Sender<Option<String>>,
    voters: Option<VoterPolicy>,
    /// Whether it has started, and found no vacant vote.
    is_standby: AtomicBool,
}

impl Server {
    /// The servers of the cluster, as they join and leave.
    #[must_use]
    pub fn urls(&self) -> ServerUrls {
        self.0.urls.subscribe()
    }

    /// The secret of the token with which any number of servers can join. It is empty before [`Self::register`].
    #[must_use]
    pub fn token(&self) -> watch::Receiver<String> {
        self.0.token.subscribe()
    }

    /// Enters this server in the registry, once its member is ready. The task keeps its certificate and its record
    /// up to date.
    pub async fn register(&self, running: &Arc<dyn RunningMember>) -> Result<Task<()>, Error> {
        let member = raft_member(running, "joined")?;
        if member.members().len() == 1 {
            // The first one to join calls it at the recorded address.
            let moved = member.core().relocate(member.id(), self.0.address.peer_url()).await;
            moved.map_err(|error| Error::member(member.id(), error))?;
        }
        let (member, store) = (member.core().clone(), running.reserve());
        let clock = &*self.0.settings.seams.clock;
        let waiting = crate::unstable::Waiting::begin(clock);
        let revision = loop {
            match self.sync(&member, &store).await {
                Err(Error::Store(error)) if error.is_transient() => {
                    waiting.log(clock, &error);
                    clock.sleep(sync::RETRY_INTERVAL).await;
                }
                synced => break synced?,
            }
        };
        Ok(spawn(self.clone().keep_in_sync(member, store, revision)))
    }

    /// Waits until the member is a voter, unless there are enough of them. This is the last step of a start.
    pub async fn vote(&self, running: &Arc<dyn RunningMember>) -> Result<(), Error> {
        tokio::select! {
            biased;
            () = self.vote_or_stand_by(raft_member(running, "joined")?.core()) => Ok(()),
            failure = running.failed() => Err(failure),
        }
    }

    /// Creates the secret of a token with which one server can join within this time.
    pub async fn create_token(
        &self,
        running: &Arc<dyn RunningMember>,
        ttl: Duration,
    ) -> Result<String, Error> {
        let seams = &self.0.settings.seams;
        let (secret, now) = (registry::new_token(seams), seams.clock.wall());
        Registry::update(running, |registry| registry.add_token(&secret, now, ttl)).await?;
        Ok(secret)
    }

    /// Begins to replace the peer authority, and revokes all tokens of servers. The new authority takes over once every
    /// member has seen it.
    pub async fn rotate(&self, running: &Arc<dyn RunningMember>) -> Result<(), Error> {
        let seams = &self.0.settings.seams;
        let token = registry::new_token(seams);
        Registry::update(running, |registry| {
            registry.revoke_tokens(&token);
            registry.authorities.add(seams.clock.wall())
        })
        .await?;
        self.0.token.send_replace(token);
        Ok(())
    }

    pub(super) fn sync_soon(&self) {
        self.0.wake.notify_one();
    }
}

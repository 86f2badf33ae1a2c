//! A running member whose peers have processes of their own.

use super::member::{DurableMember, raft_timing};
use super::server::Server;
use crate::unstable::Waiting;
use crate::{Error, MemberSettings, RunningMember};
use quorate_macros::async_impl;
use quorate_member::{Member, MemberOptions, MemberStore};
use quorate_seams::{SharedClock, Task, spawn};
use quorate_store::SharedStore;
use std::time::Duration;

/// How often the log repeats that this member waits for the others.
const WAIT_LOG_INTERVAL: Duration = Duration::from_secs(10);
/// How often the log repeats that the others cannot follow this member to its new address.
const MOVE_LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Tells the others this member's address, again and again, since any of them may restart with outdated peers. Records
/// a new address in the membership once another member calls it.
async fn announce(store: MemberStore, url: String, every: Duration, clock: SharedClock) {
    let mut remind = clock.now() + every;
    loop {
        let answers = store.consensus().announce(&url).await;
        let recorded = store.members().into_iter().find(|member| member.id == store.id());
        if let Some(own) = recorded.filter(|own| own.addr != url) {
            let failures: Vec<String> = answers
                .iter()
                .filter_map(|answer| Some(answer.as_ref().err()?.to_string()))
                .collect();
            if answers.is_empty() || answers.iter().flatten().any(|called| *called == url) {
                if let Err(error) = store.relocate(own.id, url.clone()).await {
                    tracing::debug!(%error, "the new address of this member is not recorded yet");
                }
            } else if failures.len() == answers.len() && clock.now() >= remind {
                remind = clock.now() + MOVE_LOG_INTERVAL;
                tracing::warn!(
                    "member {} has moved from {} to {url}, but no other member follows it there: {}; check that \
                     they run, that they can reach the new address, and that this member's peer certificate names it",
                    own.label(),
                    own.addr,
                    failures.join("; ")
                );
            }
        }
        clock.sleep(every).await;
    }
}

/// A member that waits without limit for the others, because other people or systems start them. It ends if they remove
/// it from the cluster.
#[derive(Debug)]
pub(super) struct PeerMember {
    pub(super) member: DurableMember,
    name: String,
    clock: SharedClock,
    /// The URLs of the API beside it, as far as they are published.
    pub(super) client_urls: Vec<String>,
    server: Option<Server>,
    tasks: Vec<Task<()>>,
}

impl PeerMember {
    /// Starts a member. It announces `url` to the others, unless they cannot call it there.
    pub(super) async fn start(
        name: &str,
        url: Option<String>,
        options: MemberOptions,
        settings: &MemberSettings,
    ) -> Result<Self, Error> {
        let member = DurableMember::start(options, settings).await;
        let member = member.map_err(|error| error.named(name))?;
        let every = raft_timing(settings.timing).election_max;
        let (store, clock) = (member.member.core().clone(), settings.seams.clock.clone());
        let tasks = url.map(|url| spawn(announce(store, url, every, clock))).into_iter().collect();
        let clock = settings.seams.clock.clone();
        Ok(Self {
            member,
            name: name.to_owned(),
            clock,
            client_urls: Vec::new(),
            server: None,
            tasks,
        })
    }

    /// If it was added as a learner, it asks for its vote as soon as it has caught up.
    pub(super) fn asking_for_vote(mut self) -> Self {
        let store = self.member.member.core().clone();
        self.tasks.push(spawn(async move { store.ask_for_vote().await }));
        self
    }

    /// It ends when its server finds a later incarnation of the cluster.
    pub(super) fn of_server(mut self, server: &Server) -> Self {
        self.tasks
            .push(spawn(server.clone().watch_incarnations(self.member.member.core().clone())));
        Self { server: Some(server.clone()), ..self }
    }

    pub(super) fn core(&self) -> &MemberStore {
        self.member.member.core()
    }

    /// Shuts down without handing leadership over.
    pub(super) async fn close(&self) -> Result<(), Error> {
        self.member.close().await.map_err(|error| error.named(&self.name))
    }

    async fn superseded(&self) -> Error {
        let Some(server) = &self.server else { return std::future::pending().await };
        server.superseded().await
    }

    /// Waits for a majority, and publishes this member's name.
    pub(super) async fn majority(&self) -> Result<(), Error> {
        let waiting = Waiting::begin(&*self.clock);
        loop {
            match self.member.member.wait_ready(WAIT_LOG_INTERVAL).await {
                Ok(_) => {
                    self.publish().await;
                    return self.member.publish_machines().await;
                }
                Err(error) if error.is_transient() => {
                    waiting.log(&*self.clock, &self.core().explain(error));
                }
                Err(error) => return Err(Error::member(self.member.member.id(), error)),
            }
        }
    }

    /// Waits until the cluster has removed this member, whose data is outdated from then on.
    async fn removed(&self) -> Error {
        let member = &self.member.member;
        member.core().removed().await;
        let reason = "was removed from its cluster, and its data directory cannot be used again: to bring it back, add \
                      it, and let it join with an empty directory";
        Error::Member { member: member.id(), reason: reason.to_owned(), source: None }
    }

    /// Publishes the member's name, for people who list the members.
    async fn publish(&self) {
        let core = self.member.member.core();
        let known = core.members().into_iter().find(|one| one.id == core.id());
        if known
            .is_some_and(|known| known.name == self.name && known.client_urls == self.client_urls)
        {
            return;
        }
        if let Err(error) = core.publish(self.name.clone(), self.client_urls.clone()).await {
            tracing::debug!(%error, "cannot tell the other members this one's name");
        }
    }
}

#[async_impl]
impl RunningMember for PeerMember {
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
        let ready = tokio::select! {
            biased;
            superseded = self.superseded() => Err(superseded),
            ready = self.majority() => ready,
            removed = self.removed() => Err(removed),
        };
        ready.map_err(|error| error.named(&self.name))
    }

    async fn failed(&self) -> Error {
        let failure = tokio::select! {
            biased;
            superseded = self.superseded() => superseded,
            failure = self.member.failed() => failure,
            removed = self.removed() => removed,
        };
        failure.named(&self.name)
    }

    async fn shut_down(&self) -> Result<(), Error> {
        self.member.shut_down().await.map_err(|error| error.named(&self.name))
    }

    async fn kill(&self) {
        self.member.kill().await;
    }
}

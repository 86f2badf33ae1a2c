//! What the tasks of one instance share.

use super::protocol::{self, CallError, Greeting, Request};
use super::roster::Roster;
use super::settings::split;
use super::state::{InstanceId, Lineage, State};
use crate::raft::peer_member::PeerMember;
use crate::raft::voters::{Exit, Phase};
use crate::remote::{Port, SharedNetwork};
use crate::{AutopilotSettings, Error, FailoverStore, MemberSettings, RunningMember};
use quorate_member::MemberStore;
use quorate_seams::Clock;
use quorate_seams::sync::Mutex;
use quorate_seams::unstable::is_system_thread;
use quorate_store::{Error as StoreError, Store};
use quorate_types::MemberId;
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, oneshot, watch};

/// Enough for TCP, TLS and a request across the world.
const MIN_CALL_TIMEOUT: Duration = Duration::from_secs(3);
/// The least time for which the store repeats a request that was certainly not executed.
const MIN_RETRY_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) struct Context {
    pub id: InstanceId,
    pub name: String,
    pub own: AutopilotSettings,
    pub settings: MemberSettings,
    pub network: SharedNetwork,
    /// `None` in a simulation.
    pub port: Option<Arc<Port>>,
    /// Whether others may know its address from an earlier run.
    pub has_fixed_port: bool,
    pub store: Arc<FailoverStore>,
    pub status: watch::Sender<Status>,
    /// The greetings that the driver has not read yet, by address.
    pub inbox: Mutex<BTreeMap<String, Greeting>>,
    /// Where members have greeted from since the leader last answered.
    pub sightings: Mutex<BTreeMap<MemberId, String>>,
    /// Why addresses have not answered in the latest search.
    pub search_failures: Mutex<Vec<String>>,
    /// Why this instance has not founded a cluster at its latest attempt.
    pub obstacle: Mutex<Option<String>>,
    /// Callers that wait for this instance to found the cluster.
    pub founding_requests: Mutex<Vec<oneshot::Sender<Result<Lineage, String>>>>,
    pub roster: Mutex<Roster>,
    /// Changes whenever this instance, as the leader, has decided on the exits in its roster.
    pub rounds: watch::Sender<()>,
    pub wake_leader: Notify,
    pub wake_driver: Notify,
    pub wake_discovery: Notify,
    /// As it is on disk. Only the driver changes it.
    state: Mutex<State>,
    /// The first caller that asks for the failure gets it with its kind and source.
    failure: Mutex<Option<Error>>,
}

/// What callers can wait for.
#[derive(Debug, Default)]
pub(super) struct Status {
    /// The cluster, from the moment when the application may use it.
    pub joined: Option<Lineage>,
    /// The address of the leader, if it has answered the latest heartbeat.
    pub leader: Option<String>,
    /// Whether no leader has answered for longer than a failover takes.
    pub is_leaderless: bool,
    /// Whether the cluster has a leader, but this instance cannot call it, or its member does not hear from it.
    pub is_cut_off: bool,
    pub voters: Vec<String>,
    /// True from before the member starts until its data is deleted.
    pub is_member: bool,
    pub member: Option<Arc<PeerMember>>,
    /// Whether the member has caught up.
    pub is_ready: bool,
    /// Whether the member takes requests, or still has some under way.
    pub is_serving: bool,
    /// Whether the member is to take no more requests.
    pub is_closing: bool,
    /// How far an orderly stop has come.
    pub stop: Option<Phase>,
    /// What the leader has last answered to a heartbeat in that phase.
    pub exit: Option<Exit>,
    /// Set when the instance is asked to leave; an error once that is refused.
    pub departure: Option<Result<(), &'static str>>,
    pub is_vote_allowed: bool,
    pub is_stopped: bool,
    failure: Option<String>,
}

impl Status {
    pub(super) fn ready_member(&self) -> Option<Arc<PeerMember>> {
        if self.is_ready { self.member.clone() } else { None }
    }

    /// Whether a stop waits for the leader to change its answer.
    pub(super) fn awaits_leader(&self) -> bool {
        match self.stop {
            Some(Phase::Draining) => self.is_member && self.exit.is_none_or(|it| it.is_moving),
            Some(Phase::Done) => true,
            None => false,
        }
    }

    pub(super) fn is_leaving(&self) -> bool {
        self.departure == Some(Ok(()))
    }
}

impl Context {
    /// Binds the port and reads the state. Nothing is served or saved yet.
    pub(super) async fn open(
        own: AutopilotSettings,
        settings: MemberSettings,
    ) -> Result<Self, Error> {
        let mut own = own.normalized()?;
        settings.layout.prepare(&settings.seams)?;
        let has_fixed_port = !own.address.ends_with(":0");
        let mut port = None;
        let network: SharedNetwork = match own.network.clone() {
            Some(simulated) => simulated,
            None => port
                .insert(Port::bind(&own.listen_address(), &own.secret, &settings.seams).await?)
                .clone(),
        };
        if let Some(port) = &port
            && let (host, "0") = split(&own.address)
        {
            own.address = format!("{host}:{}", port.local_addr().port());
        }
        if own.seeds.is_empty() && own.dns.is_none() {
            own.seeds.push(own.address.clone());
        }
        let state = State::read(&own, &settings)?;
        let retry_timeout = MIN_RETRY_TIMEOUT.max(5 * settings.timing.election);
        Ok(Self {
            id: state.id,
            name: own.name.clone().unwrap_or_else(|| format!("instance-{}", state.id)),
            store: FailoverStore::new(settings.seams.clone(), retry_timeout),
            own,
            settings,
            network,
            port,
            has_fixed_port,
            status: watch::Sender::default(),
            inbox: Mutex::default(),
            sightings: Mutex::default(),
            search_failures: Mutex::default(),
            obstacle: Mutex::default(),
            founding_requests: Mutex::default(),
            roster: Mutex::default(),
            rounds: watch::Sender::default(),
            wake_leader: Notify::new(),
            wake_driver: Notify::new(),
            wake_discovery: Notify::new(),
            state: Mutex::new(state),
            failure: Mutex::default(),
        })
    }

    pub(super) fn clock(&self) -> &dyn Clock {
        &*self.settings.seams.clock
    }

    /// The time between two heartbeats, and the unit of most other times.
    pub(super) fn interval(&self) -> Duration {
        self.settings.timing.election
    }

    pub(super) fn call_timeout(&self) -> Duration {
        MIN_CALL_TIMEOUT.max(2 * self.interval())
    }

    /// Within this time, an instance gives up on a silent leader and finds the next one.
    pub(super) fn failover_time(&self) -> Duration {
        self.call_timeout() + 2 * self.interval()
    }

    pub(super) async fn call<R: Request>(
        &self,
        address: &str,
        request: &R,
    ) -> Result<R::Answer, CallError> {
        protocol::call(&*self.network, self.clock(), address, request, self.call_timeout()).await
    }

    pub(super) fn state(&self) -> State {
        self.state.lock().clone()
    }

    pub(super) fn lineage(&self) -> Option<Lineage> {
        self.state.lock().lineage
    }

    /// Makes the state durable before anybody learns it: it may be new, or a crash may have interrupted its last write.
    pub(super) fn save(&self) -> Result<(), Error> {
        match self.state().write(&self.settings) {
            // A full disk must not keep an instance out of the cluster that it has.
            Err(Error::Io { source, .. })
                if source.kind() == ErrorKind::StorageFull && self.lineage().is_some() =>
            {
                Ok(())
            }
            written => written,
        }
    }

    /// Changes the state on disk, and only then in memory.
    pub(super) fn update(&self, change: impl FnOnce(&mut State)) -> Result<(), Error> {
        let mut next = self.state();
        change(&mut next);
        if next != *self.state.lock() {
            wait_for_disk(|| next.write(&self.settings))?;
            *self.state.lock() = next;
        }
        Ok(())
    }

    /// Forgets a member whose removal is committed, even if the disk fails: after a restart, the leader would tell of the
    /// removal again.
    pub(super) fn forget_member(&self) -> Result<(), Error> {
        let saved = self.update(|state| state.set_member(None));
        self.state.lock().set_member(None);
        saved
    }

    pub(super) fn member(&self) -> Option<MemberStore> {
        self.status.borrow().member.as_ref().map(|it| it.core().clone())
    }

    /// The member, if it leads.
    pub(super) fn leader(&self) -> Option<MemberStore> {
        self.member().filter(|it| it.status().leading().is_some())
    }

    /// Takes the member out of service, for the caller to stop it.
    pub(super) fn take_member(&self) -> Option<Arc<PeerMember>> {
        let mut member = None;
        self.status.send_modify(|status| {
            status.is_ready = false;
            status.is_serving = false;
            member = status.member.take();
        });
        member.inspect(|it| self.store.remove(it.core().id()))
    }

    /// Kills the member, and closes the port.
    pub(super) async fn close(&self) {
        if let Some(member) = self.take_member() {
            member.kill().await;
        }
        if let Some(port) = &self.port {
            port.close().await;
        }
    }

    /// Waits until the status yields a value, or the instance has stopped.
    pub(super) async fn wait_for<T>(
        &self,
        value: impl Fn(&Status) -> Option<T>,
    ) -> Result<T, Error> {
        let mut status = self.status.subscribe();
        let found = status.wait_for(|it| it.is_stopped || value(it).is_some()).await;
        found.ok().and_then(|it| value(&it)).ok_or_else(|| self.cause_of_stop())
    }

    pub(super) fn fail(&self, error: Error) {
        let text = error.to_string();
        *self.failure.lock() = Some(error);
        self.status.send_modify(|status| {
            status.is_stopped = true;
            status.failure = Some(text);
        });
    }

    pub(super) async fn failed(&self) -> Error {
        // The sender is part of `self`, so the wait cannot fail.
        drop(self.status.subscribe().wait_for(|it| it.failure.is_some()).await);
        self.cause_of_stop()
    }

    fn cause_of_stop(&self) -> Error {
        let text = self.status.borrow().failure.clone();
        let reason = text.unwrap_or_else(|| "the instance has stopped".to_owned());
        self.failure.lock().take().unwrap_or(StoreError::Fatal { reason }.into())
    }
}

/// Runs a rare call to the disk. On a system runtime, another thread takes over the other tasks meanwhile.
pub(super) fn wait_for_disk<T>(call: impl FnOnce() -> T) -> T {
    if is_system_thread() { tokio::task::block_in_place(call) } else { call() }
}

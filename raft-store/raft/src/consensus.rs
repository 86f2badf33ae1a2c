//! One member's part in consensus: this module assembles, starts and stops its components.
//! The modules below serve its requests, and run its tasks.

pub(crate) mod admission;
pub(crate) mod announcement;
pub(crate) mod bootstrap;
mod check_quorum;
mod fetches;
pub(crate) mod fitness;
pub(crate) mod inbound;
mod lineage_monitor;
mod log_damage;
pub(crate) mod membership;
pub(crate) mod removal;
pub(crate) mod requests;
pub(crate) mod retention;
pub(crate) mod shared_request;
mod status;

use crate::backlog::Backlog;
use crate::error::{Error, start_error};
use crate::incarnation::LogIncarnation;
use crate::leader_client::LeaderClient;
use crate::lineage::{Fence, FencedTransport};
use crate::linearizer::Linearizer;
use crate::network::Network;
use crate::network::hello::probe_all;
use crate::network::rollback::{self, LeaderCheck, RollbackDetector};
use crate::node::applier::Fault;
use crate::node::leadership::{Leadership, LeadershipWatch};
use crate::node::log_store::LogStore;
use crate::node::sole_leader::SoleLeader;
use crate::node::state_machine::StateMachine;
use crate::node::{Raft, RaftNode};
use crate::options::Options;
use crate::peers::Peers;
use crate::proposals::Proposals;
use crate::release_check::ReleaseCheck;
use crate::runtime::with_distance;
use crate::scratch::Scratch;
use crate::snapshot::{SnapshotTraffic, Snapshots};
use crate::state_handle::{StateHandle, StateReleased};
use crate::task_bundle::bundled;
use crate::transport::Transport;
use bootstrap::bootstrap;
use check_quorum::check_quorum;
use fetches::Fetches;
use fitness::monitor::{Monitor, Subject};
use fitness::probe::probe_voters;
use lineage_monitor::LineageMonitor;
use membership::{Members, finish_changes, keep_incarnations};
use quorate_log::RaftLog;
use quorate_mvcc::Mvcc;
use quorate_seams::{Seams, TaskSet, spawn_detached};
use quorate_types::{LogIndex, MemberId, Term};
use requests::read_index;
use shared_request::SharedRequest;
use std::sync::Arc;
use tokio::sync::watch;
use tracing::Instrument;

/// What a member's consensus is built on.
#[derive(Debug)]
pub struct Parts {
    /// The opened log.
    pub log: RaftLog,
    /// The opened state.
    pub state: Arc<Mvcc>,
    /// The connection to other members.
    pub transport: Arc<dyn Transport>,
    /// Clock, randomness, disk.
    pub seams: Seams,
}

/// A running member of a cluster. Clones share it.
#[derive(Clone, Debug)]
pub struct Consensus {
    pub(crate) inner: Arc<Inner>,
}

/// The components; see the module.
#[derive(Debug)]
pub(crate) struct Inner {
    pub(crate) node: Arc<RaftNode>,
    pub(crate) leadership: LeadershipWatch,
    pub(crate) leader: LeaderClient,
    pub(crate) proposals: Proposals,
    pub(crate) backlog: Arc<Backlog>,
    pub(crate) read_indexes: SharedRequest<LogIndex>,
    pub(crate) confirmations: SharedRequest<Option<(Term, LogIndex)>>,
    pub(crate) linearizer: Arc<Linearizer>,
    pub(crate) members: Arc<Members>,
    pub(crate) snapshots: Snapshots,
    pub(crate) incarnation: Arc<LogIncarnation>,
    pub(crate) rollback: Arc<RollbackDetector>,
    pub(crate) leader_check: LeaderCheck,
    pub(crate) sole: Arc<SoleLeader>,
    pub(crate) fetches: Fetches,
    pub(crate) releases: Arc<ReleaseCheck>,
    pub(crate) network: Arc<Network>,
    lineage_monitor: Arc<LineageMonitor>,
    fault: Fault,
    state_released: StateReleased,
    tasks: TaskSet,
}

impl Consensus {
    /// Starts from the log and the state: replays the committed entries and then takes part in
    /// consensus. A member that has never run forms the cluster with its peers.
    ///
    /// # Errors
    /// The options are invalid, log and state cannot be read or do not match, another member has
    /// seen more of the log than it holds, or half of the voters run a release that is too old.
    #[quorate_macros::boxed]
    pub async fn start(options: Options, parts: Parts) -> Result<Self, Error> {
        let Parts { log, state, transport, seams: Seams { clock, random, .. } } = parts;
        let releases = Arc::new(ReleaseCheck::new(transport));
        let unfenced: Arc<dyn Transport> = Arc::clone(&releases) as _;
        let fence = Arc::new(Fence::new(log.clone()).map_err(start_error)?);
        let transport: Arc<dyn Transport> =
            Arc::new(FencedTransport { fence: Arc::clone(&fence), inner: Arc::clone(&unfenced) });
        let config = Arc::new(options.config()?);
        let scratch = Scratch::open(&options.scratch).map_err(|error| Error::Directory {
            path: options.scratch.display().to_string(),
            reason: error.to_string(),
        })?;
        let (peers, machines) = (Arc::new(Peers::new(options.timing)), state.machines().clone());
        if log.vote().is_some() {
            peers.lease.after_restart();
        }
        let (state, state_released) = StateHandle::new(state);
        let snapshots = Snapshots::new(scratch.clone(), state.downgrade());
        let weak_state = state.downgrade();
        let (mut machine, applied) = StateMachine::new(state.clone(), scratch);
        machine.check_against(log.clone());
        machine.time_flushes(peers.fitness.flush.clone());
        let (made_durable, fault) = (machine.durable(), machine.fault());
        let backlog = Arc::new(options.retention.backlog());
        let mut store =
            LogStore::new(log.clone(), Arc::clone(&fence), state, options.id, Arc::clone(&backlog));
        let sole = store.sole();
        let members = rollback::refuse_rolled_back_log(
            &options,
            &mut store,
            &mut machine,
            &*transport,
            &*clock,
        )
        .await?;
        releases.check_majority(&members)?;
        let leader_check = LeaderCheck::new(log.clone(), &machine);

        let incarnation = Arc::new(LogIncarnation::new(log.incarnation()));
        let rollback = Arc::<RollbackDetector>::default();
        let network = Arc::new(Network {
            transport: Arc::clone(&transport),
            peers: Arc::clone(&peers),
            snapshots: snapshots.clone(),
            rollback: Arc::clone(&rollback),
            outages: Default::default(),
            candidacy: Default::default(),
            forwarded: Default::default(),
            log,
            overdue: Default::default(),
            open_heartbeats: Default::default(),
            is_stopped: Default::default(),
        });
        let raft = Raft::build(options.id.0, config, Arc::clone(&network), store, machine).await;
        let raft = raft.map_err(start_error)?;
        let node = Arc::new(RaftNode { options, raft, clock, transport, peers });
        let RaftNode { options, raft, clock, peers, .. } = &*node;
        with_distance(peers, async { bundled(|| raft.run()) }).await;

        let tasks = TaskSet::new();
        let (leadership, observe) =
            LeadershipWatch::new(raft, options.id, &incarnation, fault.clone(), Arc::clone(peers));
        tasks.spawn(observe.in_current_span());
        let linearizer =
            Arc::new(Linearizer::new(Arc::clone(&node), Arc::clone(&network), applied.clone()));
        let proposals = Proposals::start(
            &tasks,
            &node,
            &backlog,
            Arc::clone(&linearizer),
            machines,
            weak_state.clone(),
            random.clone(),
        );
        tasks.spawn(check_quorum(Arc::clone(&node), leadership.clone()).in_current_span());
        let monitor = Monitor::new(Subject {
            node: Arc::clone(&node),
            leadership: leadership.clone(),
            log: network.log.clone(),
            backlog: Arc::clone(&backlog),
            state: weak_state,
            applied,
        });
        tasks.spawn(monitor.run().in_current_span());
        let purge = retention::drive(
            raft.clone(),
            Arc::clone(&network),
            Arc::clone(clock),
            made_durable,
            Arc::clone(&backlog),
            options.keep_entries,
            options.retention,
        );
        tasks.spawn(purge.in_current_span());
        let leader = LeaderClient::new(Arc::clone(&node), leadership.clone());
        let read_indexes = start_read_indexes(&tasks, &node, leader.clone(), &linearizer);
        let confirmations = start_confirmations(&tasks, &node, &linearizer);
        let members = start_members(&tasks, &node, &incarnation, &linearizer);
        bootstrap(&node, &incarnation, &leadership, &tasks).await?;
        tasks.spawn(probe_all(Arc::clone(&node)).in_current_span());
        tasks.spawn(probe_voters(Arc::clone(&node)).in_current_span());
        let lineage_monitor = Arc::new(LineageMonitor {
            node: Arc::clone(&node),
            fence,
            transport: unfenced,
            incarnation: incarnation.own(),
            reports: Default::default(),
            reported: Default::default(),
        });
        tasks.spawn(Arc::clone(&lineage_monitor).run(random, fault.clone()).in_current_span());
        let inner = Inner {
            node,
            leadership,
            leader,
            proposals,
            backlog,
            read_indexes,
            confirmations,
            linearizer,
            members,
            snapshots,
            incarnation,
            rollback,
            leader_check,
            sole,
            fetches: Fetches::default(),
            releases,
            network,
            lineage_monitor,
            fault,
            state_released,
            tasks,
        };
        Ok(Self { inner: Arc::new(inner) })
    }

    /// Stops taking part, and waits until log and state are no longer in use. Pending requests fail
    /// with an error whose outcome is unknown.
    #[quorate_macros::boxed]
    pub async fn shutdown(&self) {
        self.inner.sole.forget_members();
        self.inner.tasks.stop().await;
        if let Err(error) = self.inner.node.raft.shutdown().await {
            tracing::warn!(%error, "consensus had already stopped");
        }
        self.inner.network.is_stopped.send_replace(true);
        self.inner.fetches.stop().await;
        self.inner.state_released.wait().await;
    }

    /// Stops taking part because of a failure that consensus has not met itself, such as damage that
    /// a read has found. [`Consensus::ended`] then returns the reason, unless there was an earlier
    /// one.
    pub fn fail(&self, reason: String) {
        self.inner.fault.get_or_init(|| reason);
        let raft = self.inner.node.raft.clone();
        drop(spawn_detached(async move {
            if let Err(error) = raft.shutdown().await {
                tracing::warn!(%error, "consensus had already stopped");
            }
        }));
    }

    /// Waits until this member has stopped taking part in consensus. A failed disk stops it: from
    /// the first failed write or sync on, nothing is acknowledged, and only a restart, which
    /// verifies what is on disk, can recover the member.
    ///
    /// # Errors
    /// The reason why it stopped, unless [`Consensus::shutdown`] was called.
    #[quorate_macros::boxed]
    pub async fn ended(&self) -> Result<(), Error> {
        self.inner.leadership.ended().await
    }

    /// The current leader; changes whenever the leader or the term does. A leader that no
    /// majority answers steps down within two election timeouts.
    #[must_use]
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.inner.leadership.subscribe()
    }

    /// The last entry applied to the state.
    #[must_use]
    pub fn applied(&self) -> watch::Receiver<Option<LogIndex>> {
        self.inner.linearizer.applied()
    }

    /// Transfers leadership to another voter, if this member leads. Returns once the request is
    /// sent; [`Consensus::leadership`] shows whether it succeeds.
    #[quorate_macros::boxed]
    pub async fn transfer_leadership(&self, to: MemberId) {
        // openraft steps down and waits for the named member, even if that is this member itself or
        // one without a vote.
        let can_lead = self.inner.node.membership().voter_ids().any(|id| id == to.0);
        if to == self.inner.node.id() || !can_lead {
            return;
        }
        if let Err(error) = self.inner.node.raft.trigger().transfer_leader(to.0).await {
            tracing::debug!(%error, "leadership is not transferred: the member is stopping");
        }
    }

    /// Makes the state durable, so that the log before it can be purged.
    #[quorate_macros::boxed]
    pub async fn make_durable(&self) {
        if let Err(error) = self.inner.node.raft.trigger().snapshot().await {
            tracing::debug!(%error, "no snapshot is built: the member is stopping");
        }
    }

    /// Totals of the snapshots sent and received since the start.
    #[must_use]
    pub fn snapshot_traffic(&self) -> SnapshotTraffic {
        self.inner.snapshots.traffic.so_far()
    }
}

/// The queue of read index requests, served as long as the member lives; does not keep it alive.
fn start_read_indexes(
    tasks: &TaskSet,
    node: &Arc<RaftNode>,
    leader: LeaderClient,
    linearizer: &Arc<Linearizer>,
) -> SharedRequest<LogIndex> {
    let linearizer = Arc::downgrade(linearizer);
    let peers = Arc::clone(&node.peers);
    let distance = move || peers.distance();
    let (queue, drive) = SharedRequest::new(Arc::clone(&node.clock), distance, move || {
        let (leader, linearizer) = (leader.clone(), linearizer.upgrade());
        async move { Some(read_index(&leader, &*linearizer?).await) }
    });
    tasks.spawn(drive.in_current_span());
    queue
}

/// The queue of requests to confirm that this member leads; served and kept like the one above.
fn start_confirmations(
    tasks: &TaskSet,
    node: &Arc<RaftNode>,
    linearizer: &Arc<Linearizer>,
) -> SharedRequest<Option<(Term, LogIndex)>> {
    let linearizer = Arc::downgrade(linearizer);
    let peers = Arc::clone(&node.peers);
    let distance = move || peers.distance();
    let (queue, drive) = SharedRequest::new(Arc::clone(&node.clock), distance, move || {
        let linearizer = linearizer.upgrade();
        async move { Some(Ok(linearizer?.confirm().await)) }
    });
    tasks.spawn(drive.in_current_span());
    queue
}

/// The membership, with the tasks that complete changes which were left unfinished.
fn start_members(
    tasks: &TaskSet,
    node: &Arc<RaftNode>,
    incarnation: &Arc<LogIncarnation>,
    linearizer: &Arc<Linearizer>,
) -> Arc<Members> {
    let members = Members::new(Arc::clone(node), Arc::clone(incarnation), Arc::clone(linearizer));
    let members = Arc::new(members);
    let (clock, every) = (&node.clock, node.options.timing.election_min);
    tasks.spawn(
        keep_incarnations(Arc::downgrade(&members), Arc::clone(clock), every).in_current_span(),
    );
    tasks.spawn(
        finish_changes(Arc::downgrade(&members), Arc::clone(clock), every).in_current_span(),
    );
    members
}

//! The members of a run: their disks, which survive crashes, and how they start and stop.

mod open_log;

use crate::check::leadership::claims;
use crate::history::Findings;
use crate::machine::Puts;
use crate::plan::Plan;
use crate::slow::Slow;
use crate::toggles::Toggles;
use bytes::Bytes;
use quorate_member::MemberStore;
use quorate_mvcc::{Machines, MemoryDb, Mvcc};
use quorate_raft::{ClusterMember, Parts, Retention, Role};
use quorate_seams::sync::Mutex;
use quorate_seams::{Control, Crash, Host, Random, Seams, SharedClock, SharedRandom, SimDisk};
use quorate_sim_hosts::unstable::PartialFailure;
use quorate_sim_hosts::{Listener, Net, SimTransport};
use quorate_store::Store;
use quorate_types::{ClusterId, LogIndex, MemberId, Term};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, MutexGuard};

const CLUSTER: ClusterId = ClusterId(7);
pub(crate) const LOG_DIR: &str = "/data/log";

/// The condition of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Health {
    Down,
    Starting,
    Up,
    /// Durable data was damaged or lost. The member has detected it, and does not start again.
    Lost,
    /// The operator has removed it from the cluster.
    Gone,
}

/// One member's machine.
pub(crate) struct Node {
    pub(crate) disk: SimDisk,
    db: Arc<MemoryDb>,
    pub(crate) addr: String,
    /// Whether it joined an existing cluster.
    joins: bool,
    /// Whether it is known to be a voter.
    pub(crate) voter: bool,
    pub(crate) health: Health,
    /// How often it has started.
    pub(crate) incarnation: u64,
    /// Whether durable data was damaged.
    pub(crate) damaged: bool,
    /// The disk of a lone member before it was damaged, until the member has opened its log again.
    pub(crate) intact_disk: Option<SimDisk>,
    /// Whether its disk was replaced by an empty one.
    pub(crate) wiped: bool,
    /// Whether its disk was restored from an older copy, and lacks writes that it had acknowledged.
    pub(crate) rolled_back: bool,
    /// Whether it reached nobody when it started from that copy.
    pub(crate) started_cut_off: bool,
    /// Whether its disk has faults that may make the member fail.
    pub(crate) faulty_disk: bool,
    /// Whether the operator is stopping it.
    pub(crate) stopping: bool,
    /// Whether it was forced into a cluster of its own.
    forced: bool,
    pub(crate) core: Option<MemberStore>,
}

impl Node {
    fn new(addr: String, joins: bool) -> Self {
        Self {
            disk: SimDisk::new(),
            db: Arc::new(MemoryDb::new()),
            addr,
            joins,
            voter: !joins,
            health: Health::Down,
            incarnation: 0,
            damaged: false,
            intact_disk: None,
            wiped: false,
            rolled_back: false,
            started_cut_off: false,
            faulty_disk: false,
            stopping: false,
            forced: false,
            core: None,
        }
    }

    /// Whether it forms another cluster. This happens if it had formed the first one alone, because with an empty disk
    /// it then has no other member to ask. It leads its own cluster until the others contact it. Clients do not use it,
    /// but the other members may forward requests to it.
    fn forms_other_cluster(&self, founders: u64) -> bool {
        founders == 1 && self.wiped && !self.joins
    }

    /// Whether durable data is damaged or lost.
    pub(crate) fn is_damaged(&self) -> bool {
        self.damaged || self.wiped || self.rolled_back || self.health == Health::Lost
    }
}

/// The host of a member.
pub(crate) fn host_of(member: MemberId) -> Host {
    Host(u32::try_from(member.0).unwrap_or(u32::MAX))
}

fn first_addr(id: MemberId) -> String {
    format!("member-{id}:1")
}

/// All members of a run.
pub(crate) struct Cluster {
    pub(crate) plan: Plan,
    pub(crate) control: Control,
    pub(crate) clock: SharedClock,
    pub(crate) net: Arc<Net>,
    pub(crate) random: SharedRandom,
    pub(crate) findings: Findings,
    /// Whether the operator is changing the membership.
    pub(crate) changing: AtomicBool,
    /// Whether progress is demanded, so that no state machine may deviate.
    pub(crate) must_progress: AtomicBool,
    scratch: PathBuf,
    nodes: Mutex<BTreeMap<MemberId, Node>>,
    leaders: Mutex<BTreeMap<Term, MemberId>>,
}

impl Cluster {
    pub(crate) fn new(
        plan: Plan,
        control: Control,
        random: SharedRandom,
        net: Arc<Net>,
        scratch: &Path,
    ) -> Arc<Self> {
        let ids = (1..=plan.members).map(MemberId);
        let nodes = ids.map(|id| (id, Node::new(first_addr(id), false))).collect();
        let clock = control.clock(Host::HARNESS);
        Arc::new(Self {
            plan,
            control,
            clock,
            net,
            random,
            findings: Findings::default(),
            changing: AtomicBool::new(false),
            must_progress: AtomicBool::new(false),
            scratch: scratch.to_owned(),
            nodes: Mutex::new(nodes),
            leaders: Mutex::default(),
        })
    }

    pub(crate) fn nodes(&self) -> MutexGuard<'_, BTreeMap<MemberId, Node>> {
        self.nodes.lock()
    }

    /// All members that have not been removed.
    pub(crate) fn ids(&self) -> Vec<MemberId> {
        let nodes = self.nodes();
        let here = nodes.iter().filter(|(_, node)| node.health != Health::Gone);
        here.map(|(id, _)| *id).collect()
    }

    /// Cuts or restores a link in one direction.
    pub(crate) fn set_cut(&self, from: MemberId, to: MemberId, cut: bool) {
        self.net.set_cut(host_of(from), host_of(to), cut);
    }

    /// Cuts or restores the links between a member and others, in both directions.
    pub(crate) fn set_isolated(&self, member: MemberId, others: &[MemberId], cut: bool) {
        for other in others {
            self.set_cut(member, *other, cut);
            self.set_cut(*other, member, cut);
        }
    }

    /// Begins a partial failure of a member, or ends it.
    pub(crate) fn set_failure(&self, member: MemberId, failure: PartialFailure, lasts: bool) {
        let hosts: Vec<Host> = self.nodes().keys().copied().map(host_of).collect();
        failure.set(&self.control, &self.net, host_of(member), &hosts, lasts);
    }

    /// The highest id of any member so far.
    pub(crate) fn newest_id(&self) -> u64 {
        self.nodes().keys().next_back().map_or(0, |id| id.0)
    }

    /// An empty machine for a new member.
    pub(crate) fn add_machine(&self) -> (MemberId, String) {
        let id = MemberId(self.newest_id() + 1);
        let addr = first_addr(id);
        self.nodes().insert(id, Node::new(addr.clone(), true));
        (id, addr)
    }

    /// Removes the machine of a member that was removed from the cluster.
    pub(crate) fn retire(&self, id: MemberId) {
        self.take_down(id, Crash::KeepAll);
        if let Some(node) = self.nodes().get_mut(&id) {
            node.health = Health::Gone;
        }
    }

    /// The voters, and how many of all members are damaged.
    pub(crate) fn voters_and_damaged(&self) -> (Vec<MemberId>, usize) {
        let nodes = self.nodes();
        let here = || nodes.iter().filter(|(_, node)| node.health != Health::Gone);
        let voters = here().filter(|(_, node)| node.voter).map(|(id, _)| *id).collect();
        (voters, here().filter(|(_, node)| node.is_damaged()).count())
    }

    /// The members in this condition.
    pub(crate) fn with_health(&self, health: Health) -> Vec<MemberId> {
        let nodes = self.nodes();
        nodes.iter().filter(|(_, node)| node.health == health).map(|(id, _)| *id).collect()
    }

    /// The store of a running member, and its incarnation.
    pub(crate) fn core(&self, id: MemberId) -> Option<(MemberStore, u64)> {
        let nodes = self.nodes();
        let node = nodes.get(&id).filter(|node| node.health == Health::Up)?;
        Some((node.core.clone()?, node.incarnation))
    }

    /// A random running member.
    pub(crate) fn any(&self, random: &dyn Random) -> Option<(MemberId, MemberStore, u64)> {
        let up = self.with_health(Health::Up);
        let id = *up.get(usize::try_from(random.below(up.len() as u64)).unwrap_or(0))?;
        self.core(id).map(|(core, incarnation)| (id, core, incarnation))
    }

    /// Whether any member knows of a membership change that is still in joint consensus.
    pub(crate) fn in_transition(&self) -> bool {
        let mut cores = self.ids().into_iter().filter_map(|id| self.core(id));
        cores.any(|(core, _)| core.consensus().in_transition())
    }

    /// Whether another member may be damaged permanently.
    pub(crate) fn can_spare_one(&self) -> bool {
        let (voters, damaged) = self.voters_and_damaged();
        !self.changing.load(Ordering::Relaxed)
            && !self.in_transition()
            && damaged * 2 + 2 < voters.len()
    }

    /// Starts a member from its disk, on the member's own host.
    pub(crate) fn start(self: &Arc<Self>, id: MemberId) {
        let incarnation = {
            let mut nodes = self.nodes();
            let Some(node) = nodes.get_mut(&id).filter(|node| node.health == Health::Down) else {
                return;
            };
            node.health = Health::Starting;
            node.incarnation += 1;
            node.incarnation
        };
        self.net.wan.reset(host_of(id));
        let cluster = Arc::clone(self);
        drop(self.control.spawn_on(host_of(id), async move {
            let started = cluster.open(id).await;
            cluster.started(id, incarnation, started);
        }));
    }

    async fn open(self: &Arc<Self>, id: MemberId) -> Result<MemberStore, Failure> {
        let db = Arc::clone(&self.nodes()[&id].db);
        let plan = &self.plan;
        let toggles = Toggles { release: self.random.next_u64() };
        let puts = Puts(Arc::downgrade(self));
        let options = quorate_mvcc::Options {
            machines: Machines::default()
                .with(Arc::new(puts))
                .with(Arc::new(toggles))
                .with(Arc::new(Slow::new(self))),
            cluster: Some(CLUSTER),
            ring_events: plan.ring_events,
            compaction_step: plan.compaction_step,
            ..Default::default()
        };
        let state = Mvcc::open(db, options).map_err(|error| Failure::Other(error.to_string()))?;
        let clock = self.control.clock(host_of(id));
        let transport = SimTransport {
            net: Arc::clone(&self.net),
            host: host_of(id),
            cluster: CLUSTER,
            clock: Arc::clone(&clock),
            route: |peer| host_of(peer.id),
        };
        let log = self.open_log(id, &state, &transport).await?;
        let disk = self.nodes()[&id].disk.shared();
        let seams = Seams { clock, random: Arc::clone(&self.random), disk };
        if self.nodes()[&id].forced {
            let alone = ClusterMember::new(id, self.nodes()[&id].addr.clone(), Role::Voter);
            // After a failed write the log takes no other, which ends the member.
            quorate_raft::force_new_cluster(
                &log,
                &alone,
                quorate_seams::WallTime::default(),
                Box::new(drop),
            )
            .map_err(|error| Failure::Other(error.to_string()))?;
        }
        let parts = Parts { log, state, transport: Arc::new(transport), seams };
        Ok(MemberStore::start(self.raft_options(id), parts).await?)
    }

    fn raft_options(&self, id: MemberId) -> quorate_raft::Options {
        let plan = &self.plan;
        let (joins, addr) =
            self.nodes().get(&id).map(|node| (node.joins, node.addr.clone())).unwrap_or_default();
        let first = if joins { id.0..=id.0 } else { 1..=plan.members };
        let mut peers: BTreeMap<_, _> =
            first.map(MemberId).map(|id| (id, first_addr(id))).collect();
        peers.insert(id, addr);
        quorate_raft::Options {
            form: !joins,
            cluster: CLUSTER,
            id,
            peers,
            timing: plan.timing,
            request_timeout: plan.request_timeout,
            snapshot_after: plan.snapshot_after,
            keep_entries: plan.keep_entries,
            // As small as the segments, so that every run exceeds both limits.
            retention: Retention {
                snapshot_bytes: plan.segment_bytes,
                keep_bytes: plan.segment_bytes,
            },
            scratch: self.scratch.join(format!("member-{id}")),
        }
    }

    fn started(
        self: &Arc<Self>,
        id: MemberId,
        incarnation: u64,
        started: Result<MemberStore, Failure>,
    ) {
        let mut nodes = self.nodes();
        let Some(node) = nodes.get_mut(&id).filter(|node| node.incarnation == incarnation) else {
            return;
        };
        match started {
            Ok(_) if node.rolled_back && !node.started_cut_off => {
                drop(nodes);
                let found = format!("member {id} takes part although its disk was rolled back");
                self.findings.violation(found);
            }
            Ok(core) => {
                let listener = Listener {
                    cluster: CLUSTER,
                    member: id,
                    addr: node.addr.clone(),
                    inbound: core.service(),
                };
                self.net.connect(host_of(id), listener);
                node.core = Some(core.clone());
                if !node.forms_other_cluster(self.plan.members) && !node.rolled_back {
                    node.health = Health::Up;
                }
                // A forced member has terms of its own.
                if node.health == Health::Up && !node.forced {
                    let claims = claims(Arc::clone(self), core.clone());
                    drop(self.control.spawn_on(host_of(id), claims));
                }
                drop(nodes);
                drop(self.control.spawn_on(host_of(id), Arc::clone(self).follow(id, core)));
            }
            // It may know none of the current members. Otherwise it has to heal once the faults end.
            Err(Failure::Damaged(_)) if node.damaged && self.plan.faults.members => {
                node.health = Health::Lost;
            }
            // An emptied disk must not take part, so it need not heal either.
            Err(Failure::Damaged(_)) if node.damaged && node.wiped => node.health = Health::Lost,
            Err(Failure::SetBack(_)) if node.rolled_back => node.health = Health::Lost,
            // The harness stops it, and starts it again once the disk works.
            Err(_) if node.faulty_disk || node.damaged => node.health = Health::Starting,
            Err(Failure::Damaged(reason) | Failure::SetBack(reason) | Failure::Other(reason)) => {
                node.health = Health::Starting;
                drop(nodes);
                self.findings.violation(format!("member {id} cannot start: {reason}"));
            }
        }
    }

    /// Records the leader of each term, and reports it if the member fails.
    async fn follow(self: Arc<Self>, id: MemberId, core: MemberStore) {
        let mut leadership = core.consensus().leadership();
        let founders = self.plan.members;
        let astray = self
            .nodes()
            .get(&id)
            .is_some_and(|node| node.forced || node.forms_other_cluster(founders));
        loop {
            let view = leadership.borrow_and_update().clone();
            // Another cluster has separate terms.
            if let Some(leader) = view.leader.filter(|_| !astray) {
                self.led(view.term, leader, id);
            }
            if let Some(reason) = view.failed {
                self.gave_up(id, &reason);
            }
            if leadership.changed().await.is_err() {
                return;
            }
        }
    }

    fn led(&self, term: Term, leader: MemberId, seen_by: MemberId) {
        let mut leaders = self.leaders.lock();
        let first = *leaders.entry(term).or_insert(leader);
        drop(leaders);
        if first != leader {
            self.findings.violation(format!(
                "term {term} has two leaders: {first} and, as member {seen_by} sees it, {leader}"
            ));
        }
    }

    /// The status of all members, for error messages.
    pub(crate) fn status_report(&self) -> String {
        let nodes = self.nodes();
        let reports = nodes.iter().map(|(id, node)| {
            let status = node.core.as_ref().map(|core| {
                let status = core.status();
                let applied = *core.consensus().applied().borrow();
                let failed = core.consensus().leadership().borrow().failed.clone();
                let members = core.members();
                (applied, status.revision, status.term, status.leader, failed, members)
            });
            format!("member {id} at {} {:?} {status:?}", node.addr, node.health)
        });
        reports.collect::<Vec<_>>().join("; ")
    }

    /// The running member that claims to lead in the latest term.
    pub(crate) fn leader(&self) -> Option<MemberStore> {
        let cores = self.ids().into_iter().filter_map(|id| Some(self.core(id)?.0));
        cores.filter(|it| it.status().leading().is_some()).max_by_key(|it| it.status().term)
    }

    /// The last term that had a leader.
    pub(crate) fn last_term(&self) -> Option<Term> {
        self.leaders.lock().keys().next_back().copied()
    }

    /// The number of terms that had a leader.
    pub(crate) fn terms(&self) -> usize {
        self.leaders.lock().len()
    }

    fn gave_up(self: &Arc<Self>, id: MemberId, reason: &str) {
        if self.nodes().get(&id).is_some_and(|node| node.wiped || node.rolled_back) {
            let cluster = Arc::clone(self);
            // On another host, because the member's own is about to be crashed.
            drop(self.control.spawn_on(Host::HARNESS, async move { cluster.lose(id) }));
            return;
        }
        let excused = self
            .nodes()
            .get(&id)
            .is_some_and(|node| node.faulty_disk || node.damaged || node.stopping);
        if !excused {
            self.findings
                .violation(format!("member {id} stopped without an injected fault: {reason}"));
        }
    }

    /// Crashes a member; `crash` decides what happens to data that is not durable.
    pub(crate) fn take_down(&self, id: MemberId, crash: Crash) {
        let host = host_of(id);
        let seed = self.random.next_u64();
        let taken = {
            let mut nodes = self.nodes();
            let Some(node) = nodes
                .get_mut(&id)
                .filter(|node| !matches!(node.health, Health::Lost | Health::Gone))
            else {
                return;
            };
            // The disk is detached before anything is dropped, so that no destructor can write to it.
            node.disk = node.disk.crash(crash, seed);
            let survivor = Arc::new(node.db.survivor());
            let db = std::mem::replace(&mut node.db, survivor);
            node.health = Health::Down;
            node.faulty_disk = false;
            node.stopping = false;
            (node.core.take(), db)
        };
        let inbound = self.net.disconnect(host);
        self.control.crash(host);
        self.control.act_as_dying(host, || drop((inbound, taken)));
    }

    /// Called when a member has found out that the cluster knows a different log under its id.
    fn lose(&self, id: MemberId) {
        self.take_down(id, Crash::KeepAll);
        if let Some(node) = self.nodes().get_mut(&id).filter(|it| it.health == Health::Down) {
            node.health = Health::Lost;
        }
    }

    /// Replaces the disk of a stopped member by an empty one.
    pub(crate) fn wipe(&self, id: MemberId) {
        if let Some(node) = self.nodes().get_mut(&id).filter(|it| it.health == Health::Down) {
            node.disk = SimDisk::new();
            node.db = Arc::new(MemoryDb::new());
            node.wiped = true;
        }
    }

    /// Crashes a member, which starts as with `--force-new-cluster` from then on. The others may end.
    pub(crate) fn force_new_cluster(&self, id: MemberId) {
        self.take_down(id, Crash::LoseAll);
        for (other, node) in self.nodes().iter_mut() {
            node.forced = *other == id;
            node.stopping = *other != id;
        }
    }

    /// A copy of a member's durable data.
    pub(crate) fn copy(&self, id: MemberId) -> Option<Copy> {
        let seed = self.random.next_u64();
        let nodes = self.nodes();
        let node = nodes.get(&id)?;
        let log = node.core.as_ref()?.log();
        let (last, vote) = (log.durable()?.index, log.vote());
        let (disk, db) = (node.disk.survivor(Crash::LoseAll, seed), node.db.survivor());
        Some(Copy { disk, db: Arc::new(db), last, vote })
    }

    /// Replaces the disk of a stopped member by an older copy. `lacks` says whether the copy lacks writes that other
    /// members rely on.
    pub(crate) fn roll_back_disk(&self, id: MemberId, copy: Copy, lacks: bool) {
        if let Some(node) = self.nodes().get_mut(&id).filter(|it| it.health == Health::Down) {
            (node.disk, node.db) = (copy.disk, copy.db);
            node.rolled_back = lacks;
        }
    }

    /// Flushes a member's state unexpectedly, as a database may do at any time.
    pub(crate) fn flush_state(&self, id: MemberId) {
        use quorate_mvcc::StateDb;
        if let Some(node) = self.nodes().get(&id) {
            // The in-memory database cannot fail.
            let _ = node.db.flush();
        }
    }
}

/// A copy of a machine's disk.
pub(crate) struct Copy {
    disk: SimDisk,
    db: Arc<MemoryDb>,
    /// The last entry in its log.
    pub(crate) last: LogIndex,
    pub(crate) vote: Option<Bytes>,
}

/// Why a member does not start.
enum Failure {
    Damaged(String),
    SetBack(String),
    Other(String),
}

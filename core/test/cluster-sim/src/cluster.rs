//! What all parts of a run share.

use crate::history::History;
use crate::network::Links;
use crate::node::Machine;
use crate::plan::Plan;
use crate::report::Counts;
use crate::server;
use quorate_resources::Registry;
use quorate_resources::incarnation::Fence;
use quorate_seams::sync::Mutex;
use quorate_seams::{Control, Host, Seams, SharedClock, SharedDisk, SharedRandom, World};
use quorate_sim_hosts::Wan;
use quorate_types::{ClusterId, Revision};
use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, MutexGuard};
use std::time::Duration;
use tokio::sync::watch;

/// How often the state is looked at.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub(crate) type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// The servers and nodes of a run.
pub(crate) struct Cluster {
    pub(crate) plan: Plan,
    pub(crate) control: Control,
    /// The true time, which no fault changes.
    pub(crate) clock: SharedClock,
    pub(crate) random: SharedRandom,
    pub(crate) wan: Wan,
    /// A real directory for all machines.
    pub(crate) scratch: PathBuf,
    pub(crate) user_fence: Arc<Fence>,
    pub(crate) registry: Arc<Registry>,
    /// The revision that the history has reached.
    pub(crate) observed: watch::Sender<Revision>,
    state: Mutex<State>,
}

/// What is true in the world, whatever servers and agents believe.
pub(crate) struct State {
    pub(crate) plan: Plan,
    pub(crate) control: Control,
    pub(crate) history: History,
    pub(crate) machines: BTreeMap<Host, Machine>,
    pub(crate) servers: BTreeMap<Host, server::Machine>,
    pub(crate) links: Links,
    /// The token with which servers join.
    pub(crate) token: String,
    /// Those that the operator has begun, in their order.
    pub(crate) incarnations: Vec<ClusterId>,
    /// The server that is about to begin the next one.
    pub(crate) founder: Option<Host>,
    /// When the faults that were injected so far end.
    pub(crate) faults_end: Option<Duration>,
    /// The metric that autoscalers read.
    pub(crate) load: i64,
    pub(crate) counts: Counts,
    pub(crate) violations: Vec<String>,
}

impl Cluster {
    pub(crate) fn new(world: &World, seed: u64, scratch: &Path) -> Arc<Self> {
        let plan = Plan::draw(seed, &*world.random("plan"));
        let machine = |host: &Host| (*host, Machine::new(*host, scratch));
        let state = State {
            plan: plan.clone(),
            control: world.control(),
            history: History::default(),
            machines: plan.nodes.iter().map(machine).collect(),
            servers: BTreeMap::new(),
            links: Links::default(),
            token: String::new(),
            incarnations: Vec::new(),
            founder: None,
            faults_end: None,
            load: 2,
            counts: Counts::default(),
            violations: Vec::new(),
        };
        Arc::new(Self {
            wan: Wan::new(plan.distances, world.control()),
            plan,
            control: world.control(),
            clock: world.clock(Host::HARNESS),
            random: world.random("cluster"),
            scratch: scratch.to_owned(),
            user_fence: Arc::default(),
            registry: Arc::new(quorate_kinds::registry()),
            observed: watch::Sender::new(Revision::NONE),
            state: Mutex::new(state),
        })
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub(crate) async fn wait_for(&self, is_reached: impl Fn(&State) -> bool) {
        while !is_reached(&self.state()) {
            self.clock.sleep(POLL_INTERVAL).await;
        }
    }

    /// The seams of a process on this host.
    pub(crate) fn seams(&self, host: Host, disk: SharedDisk) -> Seams {
        Seams { clock: self.control.clock(host), random: Arc::clone(&self.random), disk }
    }
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Cluster")
    }
}

impl State {
    pub(crate) fn machine(&mut self, host: Host) -> &mut Machine {
        self.machines.get_mut(&host).expect("every node of the plan has a machine")
    }

    pub(crate) fn server(&mut self, host: Host) -> &mut server::Machine {
        self.servers.entry(host).or_default()
    }

    /// Logs what has happened, and makes it part of the run's hash.
    pub(crate) fn note(&self, event: &str) {
        tracing::info!(target: "sim", "{:.3?} {event}", self.control.now());
        self.control
            .note(event.bytes().fold(0, |hash: u64, byte| hash.rotate_left(7) ^ u64::from(byte)));
    }

    pub(crate) fn violation(&mut self, text: &str) {
        self.note(&format!("VIOLATION {text}"));
        self.violations.push(format!("at {:.3?}: {text}", self.control.now()));
    }
}

//! What all parts of a run share.

use crate::history::History;
use crate::node::Machine;
use crate::plan::Plan;
use crate::report::Counts;
use crate::server::Request;
use quorate_resources::Registry;
use quorate_seams::sync::Mutex;
use quorate_seams::{Control, Host, Seams, SharedClock, SharedDisk, SharedRandom, World};
use quorate_sim::Members;
use quorate_types::Revision;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;
use tokio::sync::{mpsc, watch};

/// The servers and nodes of a run.
pub(crate) struct Cluster {
    pub(crate) plan: Plan,
    pub(crate) control: Control,
    /// The true time, which no fault changes.
    pub(crate) clock: SharedClock,
    pub(crate) random: SharedRandom,
    pub(crate) members: Members,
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
    /// Closed for servers that are down.
    pub(crate) servers: BTreeMap<Host, mpsc::UnboundedSender<Request>>,
    /// When the faults that were injected so far end.
    pub(crate) faults_end: Option<Duration>,
    pub(crate) counts: Counts,
    pub(crate) violations: Vec<String>,
}

impl Cluster {
    pub(crate) fn new(world: &World, members: Members) -> Arc<Self> {
        let plan = Plan::draw(&*world.random("plan"));
        let machine = |host: &Host| (*host, Machine::new(*host, members.scratch()));
        let state = State {
            plan: plan.clone(),
            control: world.control(),
            history: History::default(),
            machines: plan.nodes.iter().map(machine).collect(),
            servers: BTreeMap::new(),
            faults_end: None,
            counts: Counts::default(),
            violations: Vec::new(),
        };
        Arc::new(Self {
            plan,
            control: world.control(),
            clock: world.clock(Host::HARNESS),
            random: world.random("cluster"),
            members,
            registry: Arc::new(quorate_kinds::registry()),
            observed: watch::Sender::new(Revision::NONE),
            state: Mutex::new(state),
        })
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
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

//! What guests need from their node: the rules for egress, policies, events and the store.
//!
//! In the agent's process these are calls. A worker asks the agent's instance of [`Node`] through a
//! [socket](crate::workers::socket), and keeps the last rules while the agent is away.

use crate::WasmHost;
use crate::egress::EgressRules;
use crate::workers::socket::{Question, ask};
use quorate_executor::{NodeServices, TaskRef, Traffic};
use quorate_keyvalue::{Buckets, Error, Request, Response};
use quorate_seams::sync::Mutex;
use quorate_seams::{Monotonic, SharedClock, spawn};
use quorate_store::SharedStore;
use quorate_types::fnv;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;

/// For how long the addresses of the cluster are used before they are read again.
const REFRESH_INTERVAL: Duration = Duration::from_secs(2);
/// The same while the list of nodes is missing, without which most connections are refused.
const INCOMPLETE_REFRESH_INTERVAL: Duration = Duration::from_millis(100);
/// Each lookup takes a thread.
const MAX_CONCURRENT_LOOKUPS: usize = 16;

/// The node of an executor.
pub(crate) struct Node {
    pub(crate) clock: SharedClock,
    /// In a worker, the directory with the agent's socket.
    agent: Option<PathBuf>,
    services: Mutex<Option<Arc<dyn NodeServices>>>,
    /// The application's store, and the quota of each namespace in it.
    store: Option<(SharedStore, u64)>,
    rules: Mutex<Arc<EgressRules>>,
    refreshed: tokio::sync::Mutex<Option<Monotonic>>,
    lookups: Semaphore,
    /// Writes of one namespace would conflict in the store, so they take turns.
    writers: [tokio::sync::Mutex<()>; 32],
}

impl std::fmt::Debug for Node {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Node").field("rules", &self.rules).finish_non_exhaustive()
    }
}

impl Node {
    pub(crate) fn new(host: &WasmHost, clock: SharedClock) -> Self {
        let rules = EgressRules { allowed: host.egress.clone(), ..EgressRules::default() };
        Self {
            clock,
            agent: None,
            services: Mutex::default(),
            store: host.store.clone(),
            rules: Mutex::new(Arc::new(rules)),
            refreshed: tokio::sync::Mutex::default(),
            lookups: Semaphore::new(MAX_CONCURRENT_LOOKUPS),
            writers: Default::default(),
        }
    }

    pub(crate) fn of_worker(agent: PathBuf, rules: EgressRules, clock: SharedClock) -> Self {
        let rules = Mutex::new(Arc::new(rules));
        Self { agent: Some(agent), rules, ..Self::new(&WasmHost::default(), clock) }
    }

    pub(crate) fn is_worker(&self) -> bool {
        self.agent.is_some()
    }

    pub(crate) fn set_services(&self, services: Arc<dyn NodeServices>) {
        *self.services.lock() = Some(services);
        let mut rules = self.rules.lock();
        *rules = Arc::new(EgressRules { has_node: true, ..EgressRules::clone(&rules) });
    }

    pub(crate) fn has_egress(&self) -> bool {
        !self.rules.lock().allowed.is_empty()
    }

    /// The current rules.
    pub(crate) async fn egress(&self) -> Arc<EgressRules> {
        let mut refreshed = self.refreshed.lock().await;
        let lacks_nodes = self.rules.lock().lacks_nodes();
        let interval = if lacks_nodes { INCOMPLETE_REFRESH_INTERVAL } else { REFRESH_INTERVAL };
        if refreshed.is_none_or(|at| at + interval <= self.clock.now()) {
            if let Some(mut new) = self.read_rules().await {
                let mut rules = self.rules.lock();
                new.inherit_nodes(&rules);
                *rules = Arc::new(new);
            }
            *refreshed = Some(self.clock.now());
        }
        self.rules.lock().clone()
    }

    async fn read_rules(&self) -> Option<EgressRules> {
        if let Some(agent) = self.agent.clone() {
            // The caller is throttled with its guest, which could so make the question time out.
            let clock = self.clock.clone();
            let asking =
                spawn(async move { ask::<EgressRules>(&agent, &Question::Egress, &clock).await });
            return asking.join().await?.ok();
        }
        let cluster = self.services()?.addresses();
        Some(EgressRules { allowed: self.rules.lock().allowed.clone(), cluster, has_node: true })
    }

    /// The addresses that the machine's resolver finds for a name; none if it fails.
    pub(crate) async fn resolve(&self, name: &str) -> Vec<IpAddr> {
        // The semaphore is never closed.
        let _turn = self.lookups.acquire().await;
        if let Some(agent) = &self.agent {
            let question = Question::Resolve(name.to_owned());
            return ask(agent, &question, &self.clock).await.unwrap_or_default();
        }
        let found = tokio::net::lookup_host((name, 0)).await;
        found.into_iter().flatten().map(|address| address.ip().to_canonical()).collect()
    }

    /// Whether NetworkPolicies allow this. For a worker they are up to the kernel, as for any process.
    pub(crate) async fn allows(&self, task: &TaskRef, traffic: Traffic) -> bool {
        match self.services() {
            Some(services) => services.allows(task, traffic).await,
            None => true,
        }
    }

    /// Records an event of the task's pod.
    pub(crate) async fn warn(&self, task: &TaskRef, reason: &str, message: String) {
        if let Some(agent) = &self.agent {
            let question =
                Question::Warn { task: task.clone(), reason: reason.to_owned(), message };
            // Without an agent, nobody could write the event.
            let _ = ask::<()>(agent, &question, &self.clock).await;
        } else if let Some(services) = self.services() {
            services.warn(task, reason, &message);
        } else {
            tracing::warn!(task = %task.id, "{message}");
        }
    }

    /// Carries out a request on the buckets of the task's namespace.
    pub(crate) async fn key_value(
        &self,
        task: &TaskRef,
        request: Request,
    ) -> Result<Response, Error> {
        request.check()?;
        if let Some(agent) = &self.agent {
            let question = Question::KeyValue { task: task.clone(), request };
            let answer = ask(agent, &question, &self.clock).await;
            return answer.unwrap_or_else(|error| {
                Err(Error::unavailable(format!("the node's agent does not answer: {error}")))
            });
        }
        let hash = fnv::hash64(task.namespace.bytes()).to_le_bytes()[0];
        let writers = &self.writers[usize::from(hash) % self.writers.len()];
        let _turn = if request.is_write() { Some(writers.lock().await) } else { None };
        match (&self.store, self.services()) {
            (Some((store, quota)), _) => {
                Buckets::new(store.clone(), &task.namespace, *quota).execute(&request).await
            }
            (None, Some(services)) => services.key_value(task, request).await,
            (None, None) => {
                Err(Error::unavailable("give the executor one with WasmHost::key_value"))
            }
        }
    }

    fn services(&self) -> Option<Arc<dyn NodeServices>> {
        self.services.lock().clone()
    }
}

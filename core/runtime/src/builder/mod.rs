//! The settings that every instance has, and the start of one in memory.

#[cfg(feature = "raft")]
mod disk;
#[cfg(feature = "raft")]
mod env;
#[cfg(feature = "raft")]
mod monitoring;
#[cfg(feature = "raft")]
mod network;
#[cfg(feature = "raft")]
mod offline;
#[cfg(feature = "raft")]
mod system_runtime;
#[cfg(feature = "workloads")]
mod workloads;

#[cfg(feature = "raft")]
pub use offline::Offline;

use crate::assembly::{LocalMembers, Profile, StoreSettings};
use crate::{Error, Instance, Result, StateMachine};
use quorate_embedded::{MemberLauncher, MemoryLauncher};
use quorate_placement::unstable::{MemoryTransport, Propagator};
use quorate_seams::{RuntimeClock, Seams};
use quorate_store::AutoCompaction;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tracing::Span;

/// Configures an [`Instance`]. Nothing runs before [`start`](Self::start).
///
/// | for | begin with |
/// |---|---|
/// | tests | [`Instance::in_memory`] |
/// | one machine | [`Instance::builder`] |
/// | several machines | the same, with [`address`](Self::address), [`seeds`](Self::seeds) and [`secret`](Self::secret) |
/// | whichever the operator chooses | [`Instance::from_env`] |
#[derive(Clone, Debug)]
#[must_use = "an instance runs only after `start`"]
pub struct InstanceBuilder {
    store: StoreSettings,
    profile: Profile,
    memory: Memory,
    #[cfg(feature = "jobs")]
    local_services: quorate_embedded::remote::Services,
    #[cfg(feature = "raft")]
    network: network::NetworkSettings,
    #[cfg(all(feature = "raft", feature = "http"))]
    listeners: crate::status::Listeners,
    #[cfg(feature = "workloads")]
    workloads: Option<workloads::WorkloadSettings>,
}

/// The store of an instance in memory.
#[derive(Clone, Debug)]
enum Memory {
    New,
    SharedWith(Arc<MemoryLauncher>),
    /// [`InstanceBuilder::beside`] was given an instance that has no such store.
    Invalid,
}

/// # Starting in memory
impl Instance {
    /// A builder of an instance that has no disk and no port, for tests. It ignores the settings of
    /// the network and of the disk. Its clock is tokio's, so timers and leases take no time in a
    /// test with `start_paused`.
    ///
    /// ```
    /// # use quorate_runtime::Instance;
    /// # #[tokio::main] async fn main() -> quorate_runtime::Result<()> {
    /// let a = Instance::in_memory().name("a").start().await?;
    /// let b = Instance::in_memory().name("b").beside(&a).start().await?;
    /// a.kill().await;
    /// assert!(b.is_leader());
    /// # Ok(()) }
    /// ```
    pub fn in_memory() -> InstanceBuilder {
        InstanceBuilder::new().seams(Seams { clock: RuntimeClock::shared(), ..Seams::system() })
    }
}

impl InstanceBuilder {
    fn new() -> Self {
        Self {
            store: StoreSettings::default(),
            profile: Profile::default(),
            memory: Memory::New,
            #[cfg(feature = "jobs")]
            local_services: Default::default(),
            #[cfg(feature = "raft")]
            network: network::NetworkSettings::default(),
            #[cfg(all(feature = "raft", feature = "http"))]
            listeners: Default::default(),
            #[cfg(feature = "workloads")]
            workloads: None,
        }
    }

    /// Founds the cluster, joins it or returns to it. It waits without a limit until the cluster
    /// works, and logs what it is waiting for, so start the founders at the same time. It leaves
    /// signals as it finds them: [`run`](Self::run) also handles those.
    ///
    /// An instance on disk runs consensus, leases, deadlines and checks on threads of its own. Your handlers, tasks and
    /// policies run on the runtime that calls this, and the instance ends when that runtime does.
    ///
    /// # Errors
    /// A setting is invalid, the port or the data directory is in use, the cluster needs an
    /// encryption key or a version of a machine that this instance lacks, or a machine declares keys
    /// with another type than the stored ones.
    #[quorate_macros::boxed]
    pub async fn start(self) -> Result<Instance> {
        #[cfg(feature = "raft")]
        return self.start_monitored().await;
        #[cfg(not(feature = "raft"))]
        self.start_parts().await
    }

    /// Adds a state machine. Every instance needs the same ones, because any may become the leader.
    pub fn machine(mut self, machine: impl StateMachine) -> Self {
        self.store.machines.add(machine);
        self
    }

    /// A name that no other instance has. By default it is made up at the first start, and kept in
    /// the data directory.
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.profile.info.name = name.into();
        self
    }

    /// Its failure domain, such as a rack or an availability zone. Voters and the replicas of an
    /// item are spread over zones.
    pub fn zone(mut self, zone: impl Into<String>) -> Self {
        self.profile.info.zone = Some(zone.into());
        self
    }

    /// Adds a label, for filters and scores, and for those who look up an [`Owner`](crate::Owner):
    /// the address of your own service, for example.
    pub fn label(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.profile.info.labels.insert(key.into(), value.into());
        self
    }

    /// The total weight that it accepts in each placement; unlimited by default. Load is shared in
    /// proportion to it.
    pub fn capacity(mut self, capacity: u64) -> Self {
        self.profile.info.capacity = Some(capacity);
        self
    }

    /// Offers an amount of a resource, which all its placements and pools share. `cpu` counts
    /// thousandths of a core and `memory` bytes, and both are unlimited unless they are offered.
    pub fn offer(mut self, resource: impl Into<String>, amount: u64) -> Self {
        let resource = resource.into();
        self.profile.devices.remove(&resource);
        self.profile.info.resources.insert(resource, amount);
        self
    }

    /// Offers a resource whose units have names, such as the numbers of GPUs. Each goes to one task
    /// at a time, which learns its name.
    pub fn offer_devices<N: Into<String>>(
        mut self,
        resource: impl Into<String>,
        names: impl IntoIterator<Item = N>,
    ) -> Self {
        let resource = resource.into();
        let names: Vec<String> = names.into_iter().map(Into::into).collect();
        self.profile.info.resources.insert(resource.clone(), names.len() as u64);
        self.profile.devices.insert(resource, names);
        self
    }

    /// Offers what this machine has: the `cpu` and the `memory` that this process may use within its cgroup, and NVIDIA's GPUs as
    /// `gpu`, by their UUIDs. A later call of [`offer`](Self::offer) replaces an amount.
    #[cfg(feature = "jobs")]
    pub fn offer_detected(mut self) -> Self {
        use quorate_executor::{machine, nvidia};
        if let Ok(cores) = std::thread::available_parallelism() {
            self = self.offer("cpu", cores.get() as u64 * 1000);
        }
        if let Some(bytes) = machine::usable_memory() {
            self = self.offer("memory", bytes.unsigned_abs());
        }
        let gpus = nvidia::gpus();
        if gpus.is_empty() {
            return self;
        }
        self.offer_devices(nvidia::RESOURCE, gpus.into_iter().map(|gpu| gpu.uuid))
    }

    /// How long its items wait for new owners after it has gone silent: 10 seconds by default, and
    /// at least one. It also gives them up itself if it reaches no leader for almost that long.
    pub fn lease(mut self, lease: Duration) -> Self {
        self.profile.lease = lease;
        self
    }

    /// How long a stop waits for its items to move, and for your tasks and servers to finish: 20
    /// seconds by default. The items that are left then get their
    /// [`grace_period`](crate::Policy::grace_period). Keep the sum below the time after which your
    /// supervisor kills the process.
    pub fn drain_timeout(mut self, limit: Duration) -> Self {
        self.profile.drain_timeout = limit;
        self
    }

    /// Makes [`run`](Self::run) and [`Instance::run_until`] stop as [`Instance::leave`] does, for a
    /// disk that does not outlive the process. A voter that cannot leave stops as usual.
    pub fn leave_on_stop(mut self, leaves: bool) -> Self {
        self.profile.leaves_on_stop = leaves;
        self
    }

    /// How long the store keeps old revisions; 5 minutes by default. A mirror that was cut off for
    /// longer reads its tables again.
    pub fn history(mut self, time: Duration) -> Self {
        self.store.limits.kept = AutoCompaction::Periodic(time);
        self
    }

    /// Makes the clients of [`Instance::machine`] query [under the leader's lease](crate::Client::under_leader_lease), which
    /// saves a round trip and relies on the leader's monotonic clock. It is off by default.
    pub fn queries_under_leader_lease(mut self, uses_lease: bool) -> Self {
        self.profile.queries_under_lease = uses_lease;
        self
    }

    /// Lets traces continue through calls to other instances. On the caller, `inject` writes the context
    /// of a span into a map. On the callee, `extract` makes that context the parent of the handler's span.
    pub fn trace_propagation(
        mut self,
        inject: impl Fn(&Span, &mut HashMap<String, String>) + Send + Sync + 'static,
        extract: impl Fn(&Span, &HashMap<String, String>) + Send + Sync + 'static,
    ) -> Self {
        self.profile.propagator =
            Some(Propagator { inject: Arc::new(inject), extract: Arc::new(extract) });
        self
    }

    /// Makes an instance in memory share the store and the clock of another one, which may have
    /// stopped. One of them leads; when that stops, another takes over.
    pub fn beside(mut self, other: &Instance) -> Self {
        self.memory = other.shared.memory.clone().map_or(Memory::Invalid, Memory::SharedWith);
        self.store.seams.clock = other.clock();
        self.profile.transport = other.transport();
        #[cfg(feature = "jobs")]
        {
            self.local_services = other.local_services();
        }
        self
    }

    /// Replaces the clock, the randomness and the disk, for tests.
    pub fn seams(mut self, seams: Seams) -> Self {
        self.store.seams = seams;
        self
    }

    #[quorate_macros::boxed]
    async fn start_parts(self) -> Result<Instance> {
        self.check()?;
        #[cfg(feature = "workloads")]
        if let Some(settings) = self.workloads.clone() {
            return Self { workloads: None, ..self }.start_with_workloads(settings).await;
        }
        #[cfg(feature = "raft")]
        if let Some(dir) = self.store.data_dir.clone() {
            return self.start_on_disk(&dir).await;
        }
        self.start_in_memory().await
    }

    fn check(&self) -> Result<()> {
        let is_shared_in_memory =
            matches!(self.memory, Memory::SharedWith(_)) && self.store.data_dir.is_none();
        if !is_shared_in_memory && !matches!(self.memory, Memory::New) {
            let reason = "needs two instances from `Instance::in_memory`: others join with `seeds`";
            return Err(Error::setting("beside", reason));
        }
        if self.store.data_dir.as_ref().is_some_and(|dir| dir.as_os_str().is_empty()) {
            return Err(Error::setting("data_dir", "must not be empty"));
        }
        self.store.check()?;
        self.profile.check()
    }

    async fn start_in_memory(mut self) -> Result<Instance> {
        #[cfg(feature = "raft")]
        self.store.encryption.take();
        let machines = self.store.configured_machines();
        let launcher = Arc::new(match &self.memory {
            Memory::SharedWith(other) => other.another(machines),
            _ => MemoryLauncher::new(
                self.store.seams.clock.clone(),
                self.store.limits.kept,
                machines,
            ),
        });
        let number = launcher.ids()[0].0;
        self.profile.complete(&format!("instance-{number}"), &format!("memory:{number}"));
        self.profile.transport.get_or_insert_with(|| Arc::new(MemoryTransport::default()));
        let members = LocalMembers::start(launcher.clone(), &self.store).await?;
        let instance = Instance::new(Arc::new(members), self.store, self.profile, Some(launcher));
        #[cfg(feature = "jobs")]
        instance.shared.local_services.get_or_init(|| self.local_services);
        instance.run(Vec::new()).await
    }
}

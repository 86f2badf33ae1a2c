//! The builder of a cluster: settings of the store, the nodes, the plugins and the API server.

mod autoscaling;
mod components;
#[cfg(feature = "server")]
mod ingress;
mod instance;
#[cfg(all(feature = "raft", feature = "server"))]
mod join;
mod network;
mod nodes;
mod offline;
mod plugins;
mod pod_security;
#[cfg(feature = "raft")]
mod raft;
#[cfg(feature = "raft")]
mod recovery;
#[cfg(feature = "raft")]
mod seeds;
#[cfg(all(feature = "raft", feature = "server"))]
mod server_client;
#[cfg(feature = "server")]
mod serving;
#[cfg(feature = "simulated")]
mod simulated;
mod start;
mod stop_pods;
mod store;

pub use network::NetworkConfig;
pub use offline::Offline;
#[cfg(feature = "raft")]
pub use recovery::BackupInfo;
pub use store::StoreConfig;

use crate::Cluster;
use crate::addon::Addon;
use crate::component::Components;
use crate::node::NodeOptions;
use crate::paths::absolute;
use quorate_agent::pod_range::PodNetworks;
use quorate_control_plane::Plugins;
use quorate_controllers::Metrics;
use quorate_embedded::{MemberLauncher, MemberSettings};
use quorate_machine::StateMachine;
use quorate_network::ProxyOptions;
use quorate_reconcile::Reconciler;
use quorate_resources::{Admission, Kind, KindInfo};
use quorate_runtime::assembly::{Profile, StoreSettings};
use quorate_scheduler::SchedulerOptions;
use quorate_seams::Seams;
use quorate_types::GroupKind;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

/// Configures a [`Cluster`]. Nothing runs before [`ClusterBuilder::start`].
///
/// | a cluster | settings |
/// |---|---|
/// | in memory, without nodes | none |
/// | on one machine | [`data_dir`](Self::data_dir) and [`agents`](Self::agents) |
/// | on several machines | also `join_from_env`, of the feature `server`, in the same program on each |
///
/// | to | use |
/// |---|---|
/// | add your own kinds and logic | [`register`](Self::register), [`reconciler`](Self::reconciler), [`machine`](Self::machine), [`admission`](Self::admission), [`plugin`](Self::plugin), [`executor`](Self::executor) |
/// | change the settings of one subject | [`store`](Self::store), [`nodes`](Self::nodes), [`network`](Self::network) |
/// | switch a built-in part on or off | [`enable`](Self::enable), [`disable`](Self::disable) |
/// | restore, check or clean up, in place of a start | [`offline`](Self::offline) |
///
/// ```
/// # #[tokio::main] async fn main() -> quorate::Result<()> {
/// # let data = tempfile::tempdir()?;
/// let cluster = quorate::Cluster::builder().data_dir(data.path()).agents(2).start().await?;
/// cluster.ready(std::time::Duration::from_secs(60)).await?;
/// assert_eq!(cluster.snapshot().list::<quorate::kinds::Node>().count(), 2);
/// # cluster.shutdown().await }
/// ```
pub struct ClusterBuilder {
    store: StoreSettings,
    profile: Profile,
    members: u64,
    agents: u8,
    stops_pods: bool,
    node: NodeOptions,
    #[cfg(feature = "simulated")]
    simulated: Option<quorate_simulated::SimulatedNodes>,
    kinds: Vec<KindInfo>,
    reconcilers: Vec<Arc<dyn Reconciler>>,
    admission: Vec<Arc<dyn Admission>>,
    components: Components,
    metrics: Option<Arc<dyn Metrics>>,
    scheduler: SchedulerOptions,
    plugins: Plugins,
    proxy: ProxyOptions,
    #[cfg(feature = "server")]
    ingress_options: Option<quorate_ingress::IngressOptions>,
    /// Set at the start, if the Ingress proxy runs.
    ingress: Option<Arc<dyn Addon>>,
    peer_launcher: Option<LauncherFactory>,
    #[cfg(all(feature = "raft", feature = "server"))]
    join: join::JoinSettings,
    pod_networks: Option<PodNetworks>,
    expected_kinds: Vec<GroupKind>,
    #[cfg(feature = "server")]
    serve: Option<crate::ServeOptions>,
    encryption_config: Option<PathBuf>,
    #[cfg(feature = "raft")]
    voting: seeds::VotingSettings,
}

/// Creates a launcher of which only one member runs in this process.
type LauncherFactory =
    Arc<dyn Fn(MemberSettings) -> crate::Result<Arc<dyn MemberLauncher>> + Send + Sync>;

impl fmt::Debug for ClusterBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterBuilder")
            .field("data_dir", &self.store.data_dir)
            .field("members", &self.members)
            .field("agents", &self.agents)
            .finish_non_exhaustive()
    }
}

impl Default for ClusterBuilder {
    fn default() -> Self {
        Self {
            store: StoreSettings::default(),
            profile: Profile::default(),
            members: 1,
            agents: 0,
            stops_pods: false,
            node: NodeOptions::default(),
            #[cfg(feature = "simulated")]
            simulated: None,
            kinds: Vec::new(),
            reconcilers: Vec::new(),
            admission: Vec::new(),
            components: Components::default(),
            metrics: None,
            scheduler: SchedulerOptions::default(),
            plugins: Plugins::default(),
            proxy: ProxyOptions::default(),
            #[cfg(feature = "server")]
            ingress_options: None,
            ingress: None,
            peer_launcher: None,
            #[cfg(all(feature = "raft", feature = "server"))]
            join: join::JoinSettings::default(),
            pod_networks: None,
            expected_kinds: Vec::new(),
            #[cfg(feature = "server")]
            serve: None,
            encryption_config: None,
            #[cfg(feature = "raft")]
            voting: seeds::VotingSettings::default(),
        }
    }
}

impl Cluster {
    /// Returns a builder for a new cluster, or for one that exists in a data directory.
    #[must_use]
    pub fn builder() -> ClusterBuilder {
        ClusterBuilder::default()
    }
}

impl ClusterBuilder {
    /// The directory for all persistent data. Without it the store is kept in memory, and the cluster can have no
    /// agents.
    ///
    /// ```
    /// let builder = quorate::Cluster::builder().data_dir("/var/lib/shop");
    /// ```
    #[must_use]
    pub fn data_dir(mut self, dir: impl Into<PathBuf>) -> Self {
        self.store.data_dir = Some(absolute(dir));
        self
    }

    /// The number of store members: 1, 3 or 5; 1 by default. More than one need [`Self::data_dir`].
    ///
    /// ```
    /// let builder = quorate::Cluster::builder().data_dir("data").members(3);
    /// ```
    #[must_use]
    pub fn members(mut self, members: u64) -> Self {
        self.members = members;
        self
    }

    /// Registers a kind of the application: any Rust type that implements [`Kind`].
    ///
    /// ```
    /// # fn example<Backup: quorate::resources::Kind>() {
    /// let builder = quorate::Cluster::builder().register::<Backup>();
    /// # }
    /// ```
    #[must_use]
    pub fn register<K: Kind>(self) -> Self {
        self.kind(KindInfo::of::<K>())
    }

    /// Registers a kind together with what its Rust type cannot express: short names, defaults, validation, printer
    /// columns.
    #[must_use]
    pub fn kind(mut self, kind: KindInfo) -> Self {
        self.kinds.push(kind);
        self
    }

    /// Adds a reconciler. It runs in the process of the store's leader. [`Self::start`] warns if it watches a kind that
    /// does not exist.
    ///
    /// ```
    /// # fn example(backups: impl quorate::reconcile::Reconciler) {
    /// let builder = quorate::Cluster::builder().reconciler(backups);
    /// # }
    /// ```
    #[must_use]
    pub fn reconciler(mut self, reconciler: impl Reconciler) -> Self {
        self.reconcilers.push(Arc::new(reconciler));
        self
    }

    /// Announces a kind that a CustomResourceDefinition will define after the start, so that watching it causes no warning.
    #[must_use]
    pub fn expect_kind(mut self, kind: GroupKind) -> Self {
        self.expected_kinds.push(kind);
        self
    }

    /// Adds a state machine of the application, which every member needs. [`Handle::machine`](crate::Handle::machine)
    /// returns its client.
    #[must_use]
    pub fn machine(mut self, machine: impl StateMachine) -> Self {
        self.store.machines.add(machine);
        self
    }

    /// Adds an admission plugin, which can change or reject objects before they are stored.
    #[must_use]
    pub fn admission(mut self, plugin: impl Admission) -> Self {
        self.admission.push(Arc::new(quorate_resources::Guarded(Arc::new(plugin))));
        self
    }

    /// Clock, randomness and disk, for tests and simulations; those of the machine by default.
    #[must_use]
    pub fn seams(mut self, seams: Seams) -> Self {
        self.store.seams = seams;
        self
    }
}

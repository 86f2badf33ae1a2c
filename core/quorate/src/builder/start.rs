//! Starting the cluster that a builder describes.

use super::ClusterBuilder;
use crate::addon::Addon;
use crate::cluster::{Parts, Reconcilers};
use crate::node::{NodeLauncher, NodeTiming};
use crate::range::RangeSource;
use crate::{Cluster, Error};
use quorate_controllers::{ControllerOptions, DefaultTolerationSeconds, NodeLifecycleOptions};
use quorate_embedded::{Layout, MemberLauncher, MemoryLauncher};
use quorate_resources::Registry;
use std::sync::Arc;

impl ClusterBuilder {
    /// Creates the cluster, or restarts it from its data directory. Returns once the store has a leader and everything
    /// runs. Nodes become ready a little later, see [`Cluster::ready`].
    ///
    /// ```
    /// # #[tokio::main] async fn main() -> quorate::Result<()> {
    /// let in_memory = quorate::Cluster::builder().start().await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// An invalid setting, a directory of another cluster, an address in use, TLS without a provider, or a member or
    /// node that cannot run. Existing data is never overwritten.
    #[quorate_macros::boxed]
    pub async fn start(mut self) -> Result<Cluster, Error> {
        #[cfg(feature = "server")]
        if self.needs_tls() {
            crate::tls::require_provider()?;
        }
        #[cfg(all(feature = "raft", feature = "server"))]
        self.wait_for_address().await;
        self.check()?;
        if self.agents > 0 {
            self.node.check().await?;
        }
        #[cfg(feature = "server")]
        self.resolve_ingress();
        let scheduler = self.components.scheduler.then(|| self.scheduler.clone());
        let scheduler = self.plugins.clone().extend(scheduler).map_err(|field| {
            let reason = "needs the scheduler, which is switched off: leave out `bare()`, or add \
                          `enable(Component::Scheduler)` after it";
            Error::Builder { field, reason: reason.to_owned() }
        })?;
        let lock = self.store.open_data_dir()?;
        let seams = self.store.seams.clone();
        #[cfg(feature = "raft")]
        let backups = self.store.backup_schedule()?;
        #[cfg(feature = "raft")]
        {
            self.store = self.store_with_keys()?;
        }
        let registry = Arc::new(self.registry()?);
        let addons = self.addons();
        let nodes_dir =
            self.store.data_dir.as_ref().map(|dir| Layout::new(dir).nodes()).unwrap_or_default();
        let (range, launcher) = self.launcher().await?;
        #[cfg(feature = "raft")]
        let launcher = self.store.encrypting(launcher).await?;
        #[cfg(feature = "server")]
        let server = self.bind_server(&*launcher, &seams).await?;
        let reconcilers = self.reconcilers(addons.clone());
        self.node.pod_networks = self.pod_networks.unwrap_or_default();
        let stop_pods = (self.stops_pods && self.agents > 0).then(|| self.node.clone());
        let executors = self.node.factories(self.agents, self.store.data_dir.as_deref());
        let tolerations = DefaultTolerationSeconds::new(self.node_lifecycle());
        self.admission.insert(0, Arc::new(tolerations));
        let parts = Parts {
            lock,
            data_dir: self.store.data_dir.clone(),
            seams,
            registry,
            range: Some(range),
            launcher,
            reconcilers,
            own_reconcilers: self.reconcilers,
            expected_kinds: self.expected_kinds,
            controllers: self.store.machines.reconciler_metrics(),
            scheduler,
            admission: self.admission,
            proxy: self.components.service_proxy.then_some(self.proxy),
            addons,
            nodes: NodeLauncher {
                options: self.node,
                executors,
                dir: nodes_dir,
                has_proxy: self.components.service_proxy,
                #[cfg(feature = "server")]
                clients: None,
                #[cfg(feature = "server")]
                kubelet_ports: server.bound.is_some().then(Arc::default),
            },
            agents: self.agents,
            stop_pods,
        };
        let cluster = Cluster::form(parts, self.store, self.profile).await?;
        #[cfg(feature = "server")]
        let cluster = server.serve(cluster).await?;
        cluster.warn_of_abandoned_nodes();
        #[cfg(feature = "raft")]
        cluster
            .tasks
            .lock()
            .extend(backups.map(|schedule| cluster.hosted.schedule_backups(schedule)));
        Ok(cluster)
    }

    pub(super) fn check(&mut self) -> Result<(), Error> {
        #[cfg(all(feature = "raft", feature = "server"))]
        self.resolve_join()?;
        #[cfg(feature = "raft")]
        self.resolve_seeds()?;
        self.store.check()?;
        self.profile.check()?;
        let fail = |field, reason: &str| Err(Error::Builder { field, reason: reason.to_owned() });
        if !matches!(self.members, 1 | 3 | 5) && self.peer_launcher.is_none() {
            return fail("members", "must be 1, 3 or 5, so that a majority is always possible");
        }
        if self.store.data_dir.is_none() && self.members > 1 {
            return fail("members", "more than one member requires a data_dir");
        }
        if self.store.data_dir.is_none() && self.peer_launcher.is_some() {
            return fail("peers", "require a data_dir");
        }
        if self.store.data_dir.is_none() && self.agents > 0 {
            return fail("agents", "require a data_dir for their journals and logs");
        }
        if self.agents > 0 && self.peer_launcher.is_some() && !cfg!(feature = "server") {
            return fail(
                "agents",
                "require the feature \"server\" of the quorate crate if there are peers",
            );
        }
        if self.agents > 100 {
            return fail("agents", "must be at most 100 in one process");
        }
        if self.node.timing.lease <= self.node.timing.heartbeat {
            return fail("node_timing", "lease must be longer than heartbeat");
        }
        let controllers = self.components.controllers();
        controllers.check().map_err(|reason| Error::Builder { field: "controllers", reason })
    }

    fn registry(&self) -> Result<Registry, Error> {
        let mut registry = quorate_kinds::registry();
        for kind in &self.kinds {
            registry.register(kind.clone())?;
        }
        Ok(registry)
    }

    fn node_lifecycle(&self) -> NodeLifecycleOptions {
        let NodeTiming { lease, evict_after, .. } = self.node.timing;
        NodeLifecycleOptions { grace: lease, evict_after }
    }

    fn addons(&self) -> Vec<Arc<dyn Addon>> {
        let addons = self.ingress.clone().into_iter();
        #[cfg(feature = "simulated")]
        let addons = addons.chain(self.simulated.clone().map(|nodes| Arc::new(nodes) as _));
        addons.collect()
    }

    /// Each member gets built-in controllers of its own.
    fn reconcilers(&self, addons: Vec<Arc<dyn Addon>>) -> Reconcilers {
        let mut options = ControllerOptions::default().node(self.node_lifecycle());
        if let Some(metrics) = &self.metrics {
            options = options.metrics(metrics.clone());
        }
        let built_in = self.components.controllers();
        let service_lb = self.components.service_lb;
        // The agents of a server have proxies even if the server has none.
        let serves = self.components.service_proxy || self.peer_launcher.is_some();
        let timing = self.node.timing;
        Arc::new(move || {
            let mut all = built_in.make(options.clone());
            if serves || !service_lb {
                all.push(match service_lb {
                    true => Arc::new(quorate_network::LoadBalancers),
                    false => Arc::new(quorate_network::ExternalLoadBalancers),
                });
            }
            if serves {
                all.push(Arc::new(quorate_network::policy::PolicyReporter));
            }
            all.extend(addons.iter().flat_map(|addon| addon.reconcilers(timing)));
            all
        })
    }

    /// The source of the cluster's address range, and what starts its members.
    async fn launcher(&self) -> Result<(RangeSource, Arc<dyn MemberLauncher>), Error> {
        match (&self.store.data_dir, &self.peer_launcher) {
            (None, _) => {
                let launcher = MemoryLauncher::new(
                    self.store.seams.clock.clone(),
                    self.store.limits.kept,
                    self.store.configured_machines(),
                );
                Ok((RangeSource::Process, Arc::new(launcher)))
            }
            (Some(dir), Some(make)) => {
                let range = RangeSource::Agreement(Layout::new(dir));
                Ok((range, make(self.store.member_settings(dir))?))
            }
            #[cfg(feature = "raft")]
            (Some(dir), None) => self.on_disk(dir).await,
            #[cfg(not(feature = "raft"))]
            (Some(_), None) => {
                let reason = "requires the feature \"raft\" of the quorate crate".to_owned();
                Err(Error::Builder { field: "data_dir", reason })
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_embedded::{Error, RunningMember};
    use quorate_macros::async_impl;
    use quorate_seams::SystemClock;
    use quorate_seams::sync::Mutex;
    use quorate_store::{MemoryStore, SharedStore};
    use quorate_types::MemberId;
    use std::time::Duration;

    type Log = Arc<Mutex<Vec<MemberId>>>;

    /// Three members, of which the second is broken: it does not start, or does not find the others.
    #[derive(Clone, Debug)]
    struct Broken {
        starts: bool,
        stopped: Log,
    }

    #[derive(Debug)]
    struct Member {
        id: MemberId,
        stopped: Log,
    }

    fn broken(member: MemberId) -> Error {
        Error::Member { member, reason: "is broken".to_owned(), source: None }
    }

    #[async_impl]
    impl MemberLauncher for Broken {
        fn ids(&self) -> Vec<MemberId> {
            vec![MemberId(1), MemberId(2), MemberId(3)]
        }

        async fn start(&self, id: MemberId) -> Result<Arc<dyn RunningMember>, Error> {
            if id == MemberId(2) && !self.starts {
                return Err(broken(id));
            }
            Ok(Arc::new(Member { id, stopped: self.stopped.clone() }))
        }
    }

    #[async_impl]
    impl RunningMember for Member {
        fn store(&self) -> SharedStore {
            MemoryStore::new(SystemClock::shared())
        }

        async fn ready(&self, _: Duration) -> Result<(), Error> {
            if self.id == MemberId(2) { Err(broken(self.id)) } else { Ok(()) }
        }

        async fn shut_down(&self) -> Result<(), Error> {
            self.stopped.lock().push(self.id);
            Ok(())
        }

        async fn kill(&self) {}
    }

    #[tokio::test]
    async fn members_are_stopped_in_order_if_another_cannot_start() {
        for (starts, expected) in [(false, vec![1, 3]), (true, vec![1, 2, 3])] {
            let dir = tempfile::tempdir().unwrap();
            let launcher = Broken { starts, stopped: Log::default() };
            let made = launcher.clone();
            let mut builder = Cluster::builder().data_dir(dir.path());
            builder.peer_launcher = Some(Arc::new(move |_| Ok(Arc::new(made.clone()))));
            let error = builder.start().await.unwrap_err().to_string();
            assert_eq!(error, "member 2: is broken");
            let stopped = launcher.stopped.lock().clone();
            assert_eq!(stopped, expected.into_iter().map(MemberId).collect::<Vec<_>>());
        }
    }
}

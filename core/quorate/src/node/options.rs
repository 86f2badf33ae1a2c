//! Settings of nodes, whether they run in the cluster's process or in one of their own.

use super::NodeTiming;
use super::context::{ExecutorFactory, NodeContext};
use crate::Error;
use futures::future::try_join_all;
use quorate_agent::backend::Backend;
use quorate_agent::csi::VolumeDriver;
use quorate_agent::devices::DevicePlugin;
use quorate_agent::pod_range::{AddressUsers, PodNetworks, PodRange};
use quorate_agent::{AgentOptions, CredentialProviders, NodeResources};
use quorate_kinds::k8s_openapi::api::core::v1::Taint;
use quorate_kinds::runtime_class::{IMAGE_SOURCE, ImageSource};
use quorate_network::{CidrOptions, ClusterRange, DeclaredCidrs};
use quorate_resources::Objects;
use quorate_seams::Seams;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

/// The node settings that [`ClusterBuilder`](crate::ClusterBuilder) and [`WorkerBuilder`](crate::WorkerBuilder) have in
/// common.
#[derive(Clone, Default)]
pub(crate) struct NodeOptions {
    pub(crate) timing: NodeTiming,
    pub(crate) resources: NodeResources,
    pub(crate) memory_eviction_threshold: Option<u64>,
    pub(crate) docker: Option<PathBuf>,
    #[cfg(feature = "oci")]
    pub(crate) oci: BTreeMap<&'static str, quorate_oci::OciOptions>,
    /// The directory of local images, which are named `name:tag`.
    pub(crate) images: Option<PathBuf>,
    #[cfg(any(feature = "process", feature = "wasm"))]
    pub(crate) blobs: crate::blobs::BlobSource,
    /// The shim program, if one was configured.
    pub(crate) shim: Option<PathBuf>,
    /// Whether nodes run without the process executor.
    pub(super) shim_failed: bool,
    /// The configuration of credential providers, and the directory of their programs.
    pub(crate) provider_paths: Option<(PathBuf, PathBuf)>,
    /// Loaded from there when the settings are checked.
    pub(super) providers: CredentialProviders,
    pub(crate) wasm: super::wasm_settings::WasmSettings,
    pub(crate) host_paths: Vec<PathBuf>,
    pub(crate) unsafe_sysctls: Vec<String>,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) taints: Vec<Taint>,
    pub(crate) executors: Vec<ExecutorFactory>,
    pub(crate) drivers: Vec<Arc<dyn VolumeDriver>>,
    pub(crate) device_plugins: Vec<Arc<dyn DevicePlugin>>,
    pub(crate) pod_logs_dir: Option<PathBuf>,
    #[cfg(feature = "plugins")]
    pub(crate) kubelet_dir: Option<PathBuf>,
    pub(crate) backend: Backend,
    pub(crate) ports: quorate_agent::Ports,
    /// Whether pods get network namespaces of their own.
    pub(crate) pod_networks: PodNetworks,
    pub(crate) cidrs: CidrOptions,
    /// The cluster's ranges. They are known before the first node starts.
    pub(crate) declared: Arc<OnceLock<DeclaredCidrs>>,
    /// Whether further nodes are expected on other machines.
    pub(crate) are_elsewhere: bool,
    /// The address at which nodes on other machines reach this one.
    pub(crate) address: Option<IpAddr>,
    /// Whether a server was given none of its machine's addresses, and so may follow a change.
    #[cfg(feature = "server")]
    pub(crate) detects_address: bool,
    /// The address that such a server has, once it has started.
    #[cfg(feature = "server")]
    pub(crate) detected: Option<super::detected_address::DetectedAddress>,
    pub(crate) external_ips: Vec<IpAddr>,
    /// The advertised address, if it is that of a NAT.
    pub(crate) advertised: Option<IpAddr>,
    pub(crate) node_port_addresses: Option<quorate_network::NodePortAddresses>,
    /// The resulting pod network, once it is decided.
    pub(super) networks: Option<PodRange>,
}

/// Defines the methods that choose executors and their images, which both builders have, for one of them.
macro_rules! node_settings {
    ($builder:ty) => {
        impl $builder {
            /// Directory of local images: the image `name:tag` of a process pod is the executable file
            /// `<dir>/<name>/<tag>`. The directory must exist.
            #[must_use]
            pub fn images(mut self, dir: impl Into<std::path::PathBuf>) -> Self {
                self.node.images = Some(crate::paths::absolute(dir));
                self
            }

            /// Adds an executor to every node that this builder creates, in addition to those that this crate's
            /// features provide.
            #[must_use]
            pub fn executor(
                mut self,
                make: impl Fn(&crate::NodeContext) -> crate::Result<quorate_executor::SharedExecutor>
                + Send
                + Sync
                + 'static,
            ) -> Self {
                self.node.executors.push(crate::node::executor_factory(make));
                self
            }

            /// Runs the runtime class `oci`: containers without a daemon, as root. It is the default class unless a node
            /// has [`Self::images`] or a Docker Engine. Call it again with another `handler` to add another runtime.
            #[cfg(feature = "oci")]
            #[must_use]
            pub fn oci(mut self, options: quorate_oci::OciOptions) -> Self {
                self.node.oci.insert(options.handler, options);
                self
            }

            /// Runs the runtime class `docker` on the Docker Engine that listens on this socket, usually
            /// `/var/run/docker.sock`. It is the default class unless a node has [`Self::images`].
            #[cfg(feature = "docker")]
            #[must_use]
            pub fn docker(mut self, socket: impl Into<std::path::PathBuf>) -> Self {
                self.node.docker = Some(socket.into());
                self
            }
        }
    };
}
pub(crate) use node_settings;

impl NodeOptions {
    /// Decides on the addresses of pods and Services, before any node starts. `range` is the cluster's range on this
    /// machine.
    pub(crate) async fn settle_networks(
        &mut self,
        range: ClusterRange,
        objects: &Objects,
        users: AddressUsers,
    ) -> Result<(), Error> {
        let (own, cidrs) = (self.pod_networks, &self.cidrs);
        let settled = PodRange::settle_with(objects, range, own, users, cidrs).await?;
        self.declared.get_or_init(|| settled.declared.clone());
        self.networks = Some(settled);
        Ok(())
    }

    /// Makes the advertised host the `ExternalIP`, if it is that of a NAT and no other was given.
    #[cfg(feature = "server")]
    pub(crate) async fn note_advertised(&mut self, host: String) {
        if self.external_ips.is_empty() {
            let public = quorate_seams::spawn_blocking(move || {
                quorate_network::own_address::behind_nat(&host)
            });
            self.advertised = public.await.flatten();
        }
    }

    /// Whether the egress of WebAssembly pods could lead to other nodes.
    #[allow(dead_code, reason = "only nodes that are clients of the API ask")]
    pub(crate) fn needs_node_addresses(&self) -> bool {
        #[cfg(feature = "wasm")]
        if self.wasm_host().is_ok_and(|host| host.needs_node_addresses()) {
            return true;
        }
        false
    }

    /// Why pods share the network of their nodes although network namespaces were requested.
    pub(crate) fn refused_networks(&self) -> Option<&str> {
        self.networks.as_ref()?.refused.as_deref()
    }

    /// The factories of each node's executors: those of this crate's features, then the application's. `nodes` is the
    /// number of nodes in this process, `dir` the data directory.
    #[allow(unused_variables, reason = "each is for the executor of one feature")]
    pub(crate) fn factories(&self, nodes: u8, dir: Option<&Path>) -> Vec<ExecutorFactory> {
        let built_in: [Option<ExecutorFactory>; _] = [
            #[cfg(feature = "process")]
            (!self.shim_failed).then(|| {
                super::process::factory(self.images.clone(), self.shim.clone(), self.blobs.clone())
            }),
            #[cfg(feature = "wasm")]
            Some(self.wasm_factory(nodes)),
            #[cfg(feature = "docker")]
            super::docker::factory(self.docker.as_deref(), dir),
        ];
        built_in.into_iter().flatten().chain(self.executors.iter().cloned()).collect()
    }

    /// The settings of a node's agent, which keeps its files in `dir`. The caller still has to set the pod addresses.
    pub(crate) async fn agent(
        &self,
        context: NodeContext,
        dir: &Path,
        factories: &[ExecutorFactory],
    ) -> Result<AgentOptions, Error> {
        let mut options = AgentOptions::new(&context.name, dir);
        options.labels.clone_from(&self.labels);
        if let Some((limits, bytes)) =
            options.memory_pressure.as_mut().zip(self.memory_eviction_threshold)
        {
            limits.least_available_bytes = bytes;
        }
        options.host_paths.clone_from(&self.host_paths);
        options.host_ip = self.address;
        (options.heartbeat, options.lease_duration) = (self.timing.heartbeat, self.timing.lease);
        options.executors =
            try_join_all(factories.iter().map(|make| make(context.clone()))).await?;
        #[cfg(feature = "oci")]
        options.executors.extend(self.oci_executors(&context)?);
        let source = self.image_source().map(|it| (IMAGE_SOURCE.into(), it.as_str().into()));
        options.labels.extend(source);
        Ok(options)
    }

    /// Where nodes find images with plain names; `None` if an executor of the application is their default.
    pub(crate) fn image_source(&self) -> Option<ImageSource> {
        let has_process = cfg!(feature = "process") && !self.shim_failed;
        let source = ImageSource::new(self.images.is_some(), self.docker.is_some());
        (has_process || self.docker.is_some() || self.executors.is_empty()).then_some(source)
    }

    /// Adds what only a running agent needs: its resources, network backends and plugins. `number` is that of the node in
    /// this process.
    pub(crate) fn configure(
        &self,
        options: &mut AgentOptions,
        seams: &Seams,
        number: u8,
    ) -> Result<(), Error> {
        let backends = self.backend.with_ports(seams, self.ports.for_node(number));
        options.network_backends = backends.map_err(|error| Error::Builder {
            field: "network_backend",
            reason: format!("cannot create a certificate: {error}"),
        })?;
        options.resources = self.resources.clone();
        options.taints.clone_from(&self.taints);
        options.allowed_unsafe_sysctls.clone_from(&self.unsafe_sysctls);
        options.credential_providers = self.providers.clone();
        options.pod_logs_dir.clone_from(&self.pod_logs_dir);
        options.volume_drivers.clone_from(&self.drivers);
        options.external_ips.clone_from(&self.external_ips);
        options.default_external_ip = self.advertised;
        options.node_port_addresses.clone_from(&self.node_port_addresses);
        // A device, like the kubelet's directory, belongs to one node.
        if number == 0 {
            options.device_plugins.clone_from(&self.device_plugins);
            #[cfg(feature = "plugins")]
            options.kubelet_dir.clone_from(&self.kubelet_dir);
        }
        Ok(())
    }
}

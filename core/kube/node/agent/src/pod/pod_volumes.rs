//! The volumes of a pod: set up before its containers start, updated when their sources change.
//!
//! Invariant: the volumes of a pod are written by one caller at a time, who reads the sources only
//! when it is its turn. Outdated contents therefore never replace newer ones.

use super::Managers;
use super::managed_files::{ManagedFiles, Run};
use super::start::cancelled;
use crate::base::error::BoxError;
use crate::context::NodeContext;
use crate::network::{NetworkMode, dns};
use crate::volumes;
use quorate_executor::{SharedExecutor, TaskId, TaskMount};
use quorate_kinds::k8s_openapi::api::core::v1::{Container, Pod};
use quorate_seams::{Monotonic, spawn_blocking};
use quorate_types::{ContextError, ErrorContext, Uid};
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::{Mutex, watch};

/// The annotation of a Node with further directories for `hostPath` volumes, separated by commas.
const HOST_PATHS: &str = "quorate.dev/host-paths";

/// Writes the volumes of one pod below the pod's directory. Clones share a lock.
#[derive(Clone, Debug)]
pub(super) struct PodVolumes {
    node: Arc<NodeContext>,
    managers: Arc<Managers>,
    uid: Uid,
    turn: Arc<Mutex<()>>,
    /// Whether the pod's executor can give it the privileges and the namespaces of the machine.
    can_own_machine: bool,
}

impl PodVolumes {
    pub(super) fn new(
        node: Arc<NodeContext>,
        managers: Arc<Managers>,
        uid: Uid,
        executor: Option<&SharedExecutor>,
    ) -> Self {
        let can_own_machine = executor.is_some_and(|it| it.capabilities().namespaces);
        Self { node, managers, uid, can_own_machine, turn: Arc::default() }
    }

    pub(super) fn pod(&self) -> &Uid {
        &self.uid
    }

    pub(super) fn now(&self) -> Monotonic {
        self.node.seams.clock.now()
    }

    /// Updates the contents of all volumes from their sources. It can be cancelled until it begins
    /// to write, so that an NFS server that is down keeps no pod from being deleted, and no agent
    /// from stopping.
    ///
    /// # Errors
    /// A source does not exist, the disk cannot be written, or the update was cancelled.
    pub(super) async fn sync(
        &self,
        pod: &Pod,
        pod_ip: IpAddr,
        mut cancel: watch::Receiver<bool>,
    ) -> Result<(), BoxError> {
        let (volumes, host_paths) = (&self.managers.volumes, self.host_paths(pod));
        loop {
            let resolved = async {
                let turn = self.turn.lock().await;
                (turn, volumes.resolve(&self.uid, pod, pod_ip, &host_paths).await)
            };
            let (_turn, contents) = tokio::select! {
                biased;
                () = cancelled(&mut cancel) => return Err("cancelled".into()),
                resolved = resolved => resolved,
            };
            if volumes.sync(&self.uid, pod, contents?).await? {
                return Ok(());
            }
        }
    }

    /// The directories of the node that the pod may mount. One that has the machine anyway, as CSI drivers and
    /// `kubectl debug node` do, may mount all.
    fn host_paths(&self, pod: &Pod) -> Vec<PathBuf> {
        let owns_machine = pod.spec.as_ref().is_some_and(|spec| {
            let mut contexts = spec.containers.iter().flat_map(|it| &it.security_context);
            contexts.any(|it| it.privileged == Some(true))
                || [spec.host_pid, spec.host_ipc, spec.host_network] == [Some(true); 3]
        });
        if owns_machine && self.can_own_machine {
            vec![PathBuf::from("/")]
        } else {
            self.offered_paths()
        }
    }

    /// The directories from the node's options and from its annotation. The annotation counts only for an executor whose
    /// privileged pods could mount them anyway.
    fn offered_paths(&self) -> Vec<PathBuf> {
        let mut offered = self.node.options.host_paths.clone();
        if self.can_own_machine
            && let Some(node) = self.node.cached_object()
            && let Some(list) = node.metadata.annotations.get(HOST_PATHS)
        {
            let paths = list.split(',').map(|path| PathBuf::from(path.trim()));
            offered.extend(paths.filter(|path| path.is_absolute()));
        }
        offered
    }

    /// Creates the agent's own files for a run; `host` is the pod's address and host name. If the
    /// executor cannot mount them (`mounted` is false), only the files for resolving names are
    /// created.
    ///
    /// # Errors
    /// The disk cannot be written.
    pub(super) async fn managed_files(
        &self,
        task: &TaskId,
        pod: &Arc<Pod>,
        container: &Container,
        host: Option<(IpAddr, String)>,
        mounted: bool,
    ) -> Result<ManagedFiles, BoxError> {
        let (node, uid, task) = (Arc::clone(&self.node), self.uid.clone(), task.clone());
        let (pod, container, name) = (Arc::clone(pod), container.clone(), &container.name);
        let network = self.managers.network.clone();
        let has_own_network = matches!(network.mode(), NetworkMode::Own(_));
        let made = spawn_blocking(move || {
            let run = Run {
                pod_dir: &node.pod_dir(&uid),
                task: &task,
                pod: &pod,
                container: &container,
                host: host.as_ref().map(|(ip, name)| (*ip, name.as_str())),
                nameserver: dns::nameserver(&node, &network),
                has_own_network,
            };
            match mounted {
                true => run.managed_files(),
                false => run.name_files().map(|()| ManagedFiles::default()),
            }
        });
        let made = made
            .await
            .ok_or("creating /etc/hosts and similar files failed, see the agent's log")?;
        Ok(made.with_context(|| format!("container {name:?}: /etc/hosts and similar files"))?)
    }

    /// Creates the mount points that lie in read-only mounts. If one stays missing, the executor
    /// reports that, unless it can do without.
    pub(super) async fn create_mount_points(
        &self,
        pod: &Pod,
        container: &Container,
        mounts: &[TaskMount],
        executor: &str,
    ) {
        let Some(spec) = &pod.spec else { return };
        let mut points = volumes::mount_points(spec, container, mounts);
        // A process gets a missing one in a copy of its directory, which only updates do not reach.
        points.retain(|point| executor != "process" || point.is_among_files());
        if points.is_empty() {
            return;
        }
        let (_turn, pod) = (self.turn.lock().await, self.uid.clone());
        let create = move || {
            for point in points {
                if let Err(error) = point.create() {
                    tracing::warn!(%pod, path = %point.path.display(), %error, "cannot create a mount point");
                }
            }
        };
        spawn_blocking(create).await;
    }

    /// The mounts of a container. `env` is used to expand `subPathExpr`.
    ///
    /// # Errors
    /// A mount refers to an unknown volume, or to a path outside its volume.
    pub(super) async fn mounts(
        &self,
        pod: &Arc<Pod>,
        container: &Container,
        env: &[(String, String)],
    ) -> Result<Vec<TaskMount>, ContextError> {
        let (pod_dir, container) = (self.node.pod_dir(&self.uid), container.clone());
        let offered = self.offered_paths();
        let pod = Arc::clone(pod);
        let env = env.to_vec();
        let mounts = spawn_blocking(move || {
            let spec = pod.spec.as_ref().ok_or("pod has no spec")?;
            volumes::mounts(&pod_dir, spec, &container, &env, &offered)
        });
        let mounts = mounts.await;
        mounts.unwrap_or_else(|| Err("reading the volumes failed, see the agent's log".into()))
    }
}

//! The executor: it keeps images and writable layers, and leaves tasks to the shims.

use crate::{OciOptions, config, network, requirements, root_copy};
use futures::stream::BoxStream;
use quorate_executor::cdi::Edits;
use quorate_executor::{
    Capabilities, Error, Event, ExecConfig, ExecSession, Executor, Found, Health, JobSession,
    NamespaceMode, Observed, PodResources, Pull, PullPolicy, Started, Stop, TaskConfig, TaskId,
    TaskResources, Usage, detach_job, disk_usage, in_user_namespace, is_plain_name, remove_tree,
    signal_number,
};
use quorate_images::layers::{LayerStore, copy_layers};
use quorate_macros::async_impl;
use quorate_process::{Container, ProcessExecutor, ProcessOptions, ShimCommand};
use quorate_seams::{OsDisk, Seams, spawn_blocking};
use quorate_types::{ContextError, Uid};
use std::os::fd::OwnedFd;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

/// The `/etc/hostname` of a container, in its directory.
const HOST_NAME: &str = "hostname";

/// Runs tasks as containers. See the [crate's documentation](crate).
#[derive(Debug)]
pub struct OciExecutor {
    handler: &'static str,
    runtime: PathBuf,
    pasta: Option<PathBuf>,
    /// Has a directory for each pod, with one for each task.
    containers: PathBuf,
    /// Whether containers get copies of their images instead of mounts of overlayfs.
    copies: bool,
    images: Arc<LayerStore>,
    shims: Arc<ProcessExecutor>,
}

impl OciExecutor {
    /// Creates an executor with a directory of its own. Where overlayfs cannot write, it logs a warning,
    /// and each container gets a copy of its image.
    ///
    /// # Errors
    /// [`Error::Unreachable`] without a runtime, a shim, root or cgroups. [`Error::Io`] if the directory
    /// cannot be used.
    pub fn new(
        dir: impl AsRef<Path>,
        options: OciOptions,
        seams: Seams,
    ) -> Result<Arc<Self>, Error> {
        let (dir, handler) = (dir.as_ref(), options.handler);
        let unfit = |error: ContextError| Error::Unreachable {
            executor: handler,
            reason: error.to_string(),
        };
        requirements::check_user().map_err(unfit)?;
        let runtime = options.find_runtime().map_err(unfit)?;
        let failed = |error| Error::io(format!("opening {}", dir.display()), error);
        let dir = OsDisk::private_dir(dir).map_err(failed)?;
        let images = LayerStore::open(&dir.join("images"), options.images, seams.clock.clone());
        let images = Arc::new(images.map_err(failed)?);
        let shim = options.shim.map_or_else(ShimCommand::beside, ShimCommand::Program);
        let shims = ProcessExecutor::new(
            ProcessOptions { shim, ..ProcessOptions::new(dir.join("shims")) },
            seams,
        )?;
        requirements::check_shims(shims.capabilities()).map_err(unfit)?;
        let copies = root_copy::is_needed(&dir).map_err(failed)?;
        let containers = dir.join("containers");
        // These also tell whoever stops the pods of a node that this executor has worked there, and with what.
        fs::create_dir_all(&containers).map_err(failed)?;
        let link = dir.join("runtime");
        if !link.read_link().is_ok_and(|known| known == runtime) {
            // If a link stays, the next call fails.
            let _ = fs::remove_file(&link);
            symlink(&runtime, link).map_err(failed)?;
        }
        Ok(Arc::new(Self {
            handler,
            runtime,
            pasta: network::find_pasta(),
            containers,
            copies,
            images,
            shims,
        }))
    }

    /// Completes a task from its image, and creates the directory of its container.
    async fn container(&self, spec: &TaskConfig) -> Result<(TaskConfig, Container), Error> {
        spec.check()?;
        let needs_overlay = (self.copies && spec.user_namespace)
            .then_some("`hostUsers: false` with a data directory that overlayfs cannot write to");
        let needs_pasta = (spec.own_network && self.pasta.is_none())
            .then_some("a container's own network without pasta; call `Job::host_network`");
        if let Some(what) = config::unsupported(spec).or(needs_overlay).or(needs_pasta) {
            return Err(Error::Unsupported { executor: self.handler, what: what.to_owned() });
        }
        let present = Pull { policy: PullPolicy::Never, logins: Vec::new() };
        let image = self.images.pull(&spec.image, &present).await;
        let image = image.map_err(|failure| failure.of_image(&spec.image))?;
        let layers = self.images.layers(&image);
        let defaults = image.config.clone();
        let dir = self.dir(&spec.id).ok_or_else(|| Error::Absent(spec.id.clone()))?;
        let images = self.images.clone();
        let pod = spec.id.pod.clone();
        let own = dir.clone();
        let host_name = spec.host_name.clone();
        let provide =
            move || images.pin(pod.as_str(), &image).and_then(|()| create_dir(&own, host_name));
        blocking("preparing a container's layers", provide).await?;
        let mut spec = spec.clone();
        if !spec.cdi_devices.is_empty() {
            let own = spec.clone();
            blocking("reading CDI specs", move || Ok(Edits::of(&own))).await??.apply(&mut spec);
        }
        let of_image = defaults.stop_signal.as_deref();
        let of_image = of_image.and_then(|name| name.parse().ok().or_else(|| signal_number(name)));
        spec.stop_signal = spec.stop_signal.or(of_image);
        config::complete(&mut spec, &defaults, &dir.join(HOST_NAME))?;
        let volumes = config::volumes(&spec, &defaults)?;
        let configure = move || {
            config::add_name_files(&mut spec);
            Ok((config::of(&spec, &defaults, &layers), spec, layers))
        };
        let (config, spec, layers) = blocking("configuring a container", configure).await?;
        let container = Container {
            runtime: self.runtime.clone(),
            dir,
            layers,
            config: config?,
            volumes,
            pod_ipc: spec.ipc_namespace != NamespaceMode::Node,
            pod_pids: spec.pid_namespace == NamespaceMode::Pod,
            target: if spec.pid_namespace == NamespaceMode::Task {
                spec.target.clone()
            } else {
                None
            },
            pod_users: spec.user_namespace,
            bidirectional: config::bidirectional(&spec),
            pasta: match &self.pasta {
                Some(pasta) if spec.own_network => Some(network::command(pasta, &spec)),
                _ => None,
            },
        };
        if self.copies {
            let layers = container.layers.clone();
            let dir = container.dir.clone();
            blocking("copying a container's image", move || root_copy::create(&layers, &dir))
                .await?;
        }
        Ok((spec, container))
    }

    fn dir(&self, task: &TaskId) -> Option<PathBuf> {
        let name = format!("{}/{}.{}", task.pod, task.name, task.attempt);
        task.is_possible().then(|| self.containers.join(name))
    }
}

/// Creates the directory of a container.
fn create_dir(dir: &Path, host_name: Option<String>) -> io::Result<()> {
    ["upper", "work", "bundle"].iter().try_for_each(|it| fs::create_dir_all(dir.join(it)))?;
    let of_node = || fs::read_to_string("/proc/sys/kernel/hostname");
    fs::write(dir.join(HOST_NAME), host_name.map_or_else(of_node, |name| Ok(name + "\n"))?)?;
    fs::set_permissions(dir.join(HOST_NAME), PermissionsExt::from_mode(0o644))?;
    fs::set_permissions(dir.join("upper"), PermissionsExt::from_mode(0o755))
}

async fn blocking<T: Send + 'static>(
    what: &str,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, Error> {
    let done = spawn_blocking(work).await.unwrap_or_else(|| Err(io::Error::other("it panicked")));
    done.map_err(|error| Error::io(what, error))
}

#[async_impl]
impl Executor for OciExecutor {
    fn kind(&self) -> &'static str {
        self.handler
    }

    fn capabilities(&self) -> Capabilities {
        let mut capabilities = self.shims.capabilities();
        // The first process of a PID namespace does not die of its own signals.
        capabilities.exit_signals = false;
        capabilities.user_namespaces = true;
        capabilities.unmasked_proc = true;
        capabilities.own_networks = true;
        capabilities.refuses_own_network = self.pasta.is_none();
        capabilities.refuses_confined = false;
        capabilities.security_modules = true;
        // There nobody can create device files.
        capabilities.devices = !in_user_namespace();
        capabilities
    }

    async fn health(&self) -> Health {
        if !self.runtime.is_file() {
            return Health::Unhealthy(format!(
                "{} is gone; install it again",
                self.runtime.display()
            ));
        }
        self.shims.health().await
    }

    async fn pull(&self, image: &str, how: &Pull) -> Result<(), Error> {
        self.images.pull(image, how).await.map(drop).map_err(|failure| failure.of_image(image))
    }

    async fn image_id(&self, image: &str) -> Result<Option<String>, Error> {
        Ok(self.images.get(image).map(|it| it.id))
    }

    async fn check_access(&self, image: &str, how: &Pull) -> Result<(), Error> {
        self.images.check_access(image, how).await.map_err(|failure| failure.of_image(image))
    }

    async fn pull_volume(&self, image: &str, how: &Pull) -> Result<String, Error> {
        let pulled = self.images.pull(image, how).await;
        pulled.map(|it| it.id).map_err(|failure| failure.of_image(image))
    }

    async fn copy_volume(&self, image: &str, digest: &str, dir: &Path) -> Result<(), Error> {
        let found = self.images.get(image).filter(|it| it.id == digest);
        let found = found.ok_or_else(|| Error::tag_has_moved(image))?;
        let images = self.images.clone();
        let dir = dir.to_owned();
        let copy = move || {
            let _lease = images.lease(&found);
            copy_layers(&images.layers(&found), &dir)
        };
        blocking("copying the files of an image", copy).await
    }

    async fn create_task(&self, spec: &TaskConfig) -> Result<(), Error> {
        let (spec, container) = self.container(spec).await?;
        self.shims.create_oci_task(&spec, container).await
    }

    async fn start_job(
        self: Arc<Self>,
        task: TaskConfig,
        pull: &Pull,
    ) -> Result<JobSession, Error> {
        self.pull(&task.image, pull).await?;
        detach_job(task, |task, reply| async move {
            let outcome = match self.container(&task).await {
                Ok((spec, container)) => self.shims.run_oci_job(&spec, container, reply).await,
                Err(error) => Err(error),
            };
            if let Err(error) = self.remove_pod(&task.id.pod).await {
                tracing::warn!(task = %task.id, %error, "cannot remove a job");
            }
            outcome
        })
        .await
    }

    async fn remove(&self, task: &TaskId) -> Result<(), Error> {
        self.shims.remove(task).await?;
        let Some(dir) = self.dir(task) else { return Ok(()) };
        let (shims, task) = (self.shims.clone(), task.clone());
        let remove = move || {
            shims.remove_runtime_groups(&task.pod, Some(&task));
            remove_tree(&dir)
        };
        blocking("removing a writable layer", remove).await
    }

    async fn remove_pod(&self, pod: &Uid) -> Result<(), Error> {
        self.shims.remove_pod(pod).await?;
        if !is_plain_name(pod.as_str(), 64) {
            return Ok(());
        }
        let dir = self.containers.join(pod.as_str());
        let (shims, images, pod) = (self.shims.clone(), self.images.clone(), pod.clone());
        let remove = move || {
            shims.remove_runtime_groups(&pod, None);
            remove_tree(&dir).and_then(|()| images.unpin(pod.as_str()))
        };
        blocking("removing a pod's layers", remove).await
    }

    async fn free_image_space(&self, bytes: u64) -> Result<(), Error> {
        let images = self.images.clone();
        blocking("removing unused layers", move || images.free(bytes)).await
    }

    async fn image_filesystem(&self) -> Result<Option<PathBuf>, Error> {
        Ok(Some(self.containers.clone()))
    }

    async fn remove_unused_images(&self) -> Result<(), Error> {
        let images = self.images.clone();
        blocking("removing unused layers", move || images.remove_unused()).await
    }

    async fn written(&self, task: &TaskId) -> Result<u64, Error> {
        let dir =
            self.dir(task).filter(|dir| dir.exists()).ok_or_else(|| Error::Absent(task.clone()))?;
        let measure =
            move || root_copy::growth(&dir).unwrap_or_else(|| disk_usage(&dir.join("upper")));
        blocking("measuring a writable layer", measure).await
    }

    fn events(&self) -> BoxStream<'static, Event> {
        self.shims.events()
    }

    async fn limit_pod(&self, pod: &Uid, resources: PodResources) -> Result<(), Error> {
        self.shims.limit_pod(pod, resources).await
    }

    async fn open_sandbox(&self, pod: &Uid, host_name: Option<&str>) -> Result<OwnedFd, Error> {
        self.shims.open_sandbox(pod, host_name).await
    }

    async fn start(&self, task: &TaskId) -> Result<Started, Error> {
        self.shims.start(task).await
    }

    async fn start_until(&self, task: &TaskId, deadline: Duration) -> Result<Started, Error> {
        self.shims.start_until(task, deadline).await
    }

    fn boot_time(&self) -> Duration {
        self.shims.boot_time()
    }

    async fn extend_deadline(&self, pod: &Uid, deadline: Duration) -> Result<(), Error> {
        self.shims.extend_deadline(pod, deadline).await
    }

    async fn observe(&self, task: &TaskId) -> Observed {
        self.shims.observe(task).await
    }

    async fn stop(&self, task: &TaskId, how: Stop) -> Result<(), Error> {
        self.shims.stop(task, how).await
    }

    async fn signal(&self, task: &TaskId, signal: i32) -> Result<(), Error> {
        self.shims.signal(task, signal).await
    }

    async fn adopt(&self) -> Result<Vec<Found>, Error> {
        self.shims.adopt().await
    }

    async fn exec_task(&self, task: &TaskId, exec: &ExecConfig) -> Result<ExecSession, Error> {
        self.shims.exec_task(task, exec).await
    }

    async fn attach(&self, task: &TaskId, stdin: bool) -> Result<ExecSession, Error> {
        self.shims.attach(task, stdin).await
    }

    async fn resize_task(&self, task: &TaskId, to: TaskResources) -> Result<(), Error> {
        self.shims.resize_task(task, to).await
    }

    async fn usage(&self, task: &TaskId) -> Result<Usage, Error> {
        self.shims.usage(task).await
    }

    async fn shared_memory(&self, pod: &Uid) -> Result<u64, Error> {
        self.shims.shared_memory(pod).await
    }
}

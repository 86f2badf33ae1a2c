//! Pulls the images of the volumes that a container mounts.
//!
//! Each is pulled once for its pod, so all its containers and all their runs see the same files.

use super::containers::find;
use super::pull::pull_with;
use super::span;
use super::start::{ContainerStart, StartOutcome};
use crate::base::error::BoxError;
use crate::lifecycle::env::CachedSources;
use crate::lifecycle::status::ContainerEvent;
use crate::volumes::ImageVolumes;
use quorate_executor::{Pull, PullPolicy, SharedExecutor, TaskConfig};
use quorate_kinds::k8s_openapi::api::core::v1::{ImageVolumeSource, PodSpec};
use quorate_supervisor::machine::PULL_FAILED;
use tracing::Instrument;

impl ContainerStart {
    /// Provides the container's image volumes. If its executor cannot mount, it may read any of the pod's.
    pub(super) async fn provide_images(&self) -> Result<(), StartOutcome> {
        let Some(spec) = &self.pod.spec else { return Ok(()) };
        let Some(container) = find(spec, &self.task.name) else { return Ok(()) };
        let pod_dir = self.node.pod_dir(&self.task.pod);
        for volume in spec.volumes.as_deref().unwrap_or_default() {
            let Some(source) = &volume.image else { continue };
            let name = &volume.name;
            let is_mounted = container.volume_mounts.iter().flatten().any(|it| it.name == *name);
            if !is_mounted && self.executor.capabilities().mounts {
                continue;
            }
            let failed = |reason: &'static str, error: BoxError| {
                StartOutcome::failed(reason, format!("volume {name:?}: {error}"))
            };
            let is_provided = ImageVolumes::is_provided(&pod_dir, name).await;
            if is_provided.map_err(|error| failed("CreateContainerConfigError", error.into()))? {
                continue;
            }
            let executor = self.puller().ok_or_else(|| {
                let why = "no executor of this node can pull image volumes";
                failed("CreateContainerConfigError", why.into())
            })?;
            let provided = self.unless_cancelled(self.provide(spec, name, source, executor)).await;
            let provided = provided.map_err(|_| StartOutcome::Cancelled)?;
            provided.map_err(|error| failed(PULL_FAILED, error))?;
        }
        Ok(())
    }

    /// The pod's executor if it can pull image volumes. Otherwise another one, at best that of processes, which takes
    /// the most kinds of names.
    fn puller(&self) -> Option<&SharedExecutor> {
        let others = self.node.executor("process").into_iter().chain(&self.node.options.executors);
        std::iter::once(&self.executor).chain(others).find(|it| it.capabilities().image_volumes)
    }

    async fn provide(
        &self,
        spec: &PodSpec,
        volume: &str,
        source: &ImageVolumeSource,
        executor: &SharedExecutor,
    ) -> Result<(), BoxError> {
        let image = source.reference.as_deref().unwrap_or_default();
        let mut task = TaskConfig::new(self.task.clone(), image, self.node.pod_dir(&self.task.pod));
        task.namespace = self.pod.metadata.namespace.clone().unwrap_or_default();
        task.pod_name = self.pod.metadata.name.clone().unwrap_or_default();
        let digest = self.pull_volume(spec, source, &task, executor).await?;
        let images = &self.managers.volumes.images;
        images.provide((task.pod_dir.as_path(), volume), executor, (image, digest.as_str())).await
    }

    /// Pulls the image of `task` as the volume's policy says, with the pod's events. Returns its digest.
    async fn pull_volume(
        &self,
        spec: &PodSpec,
        source: &ImageVolumeSource,
        task: &TaskConfig,
        executor: &SharedExecutor,
    ) -> Result<String, BoxError> {
        let image = &task.image;
        let clock = &self.node.seams.clock;
        let report = |reason: &'static str, message: String| {
            self.record(task, ContainerEvent::normal("", reason, message));
        };
        let (mut how, secrets_warning) = {
            let snapshot = self.node.cache.snapshot();
            let storage = self.node.allocatable("ephemeral-storage");
            let sources =
                CachedSources { snapshot: &snapshot, namespace: &task.namespace, storage };
            pull_with(spec, source.pull_policy.as_deref(), &sources)
        };
        let access = self.image_access(executor, task, &how);
        let present = Pull { policy: PullPolicy::Never, logins: Vec::new() };
        if how.policy != PullPolicy::Always {
            match executor.pull_volume(image, &present).await {
                Ok(digest) => {
                    access.check().await?;
                    report(
                        "Pulled",
                        format!("Container image {image:?} already present on machine"),
                    );
                    return Ok(digest);
                }
                Err(error) if how.policy == PullPolicy::Never => return Err(error.into()),
                Err(_) => {}
            }
        }
        if let Some(message) = secrets_warning {
            let reason = "FailedToRetrieveImagePullSecret";
            self.record(task, ContainerEvent::warning("", reason, message));
        }
        report("Pulling", format!("Pulling image {image:?}"));
        let began = clock.now();
        how.logins.extend(self.node_logins(task, false).await);
        let is_present = async { executor.pull_volume(image, &present).await.is_ok() };
        let pull = async { executor.pull_volume(image, &how).await };
        let digest = access.pull(is_present, pull).instrument(span::pull(image)).await?;
        access.check().await?;
        let seconds = (clock.now() - began).as_secs_f64();
        report("Pulled", format!("Successfully pulled image {image:?} in {seconds:.3}s"));
        Ok(digest)
    }
}

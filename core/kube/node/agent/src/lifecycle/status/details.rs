//! The parts of a status that reflect the pod's spec: its generation, and the resources and mounts of
//! its containers.

use crate::lifecycle::requirements;
use quorate_kinds::k8s_openapi::api::core::v1::{
    Container, ContainerStatus, Pod, PodStatus, VolumeMount, VolumeMountStatus,
};
use quorate_supervisor::machine::History;

/// Adds these parts to a status.
pub(crate) fn add_details(status: &mut PodStatus, pod: &Pod, history: &History) {
    status.observed_generation = pod.metadata.generation;
    for condition in status.conditions.iter_mut().flatten() {
        condition.observed_generation = condition.observed_generation.or(pod.metadata.generation);
    }
    let Some(spec) = &pod.spec else { return };
    let init = status
        .init_container_statuses
        .iter_mut()
        .flatten()
        .zip(spec.init_containers.iter().flatten());
    let main = status.container_statuses.iter_mut().flatten().zip(&spec.containers);
    init.chain(main).for_each(|(status, container)| of_container(status, container, history));
}

fn of_container(status: &mut ContainerStatus, container: &Container, history: &History) {
    let (name, notes) = (&container.name, &history.notes);
    let allocated = notes.allocated.get(name).map(requirements::to_api);
    let is_current = history.record.containers.get(name).is_some_and(|run| run.ended.is_none());
    let former = notes.resources(name).filter(|_| is_current && notes.is_resized(name));
    status.allocated_resources = allocated.as_ref().and_then(|it| it.requests.clone());
    status.resources = former.map(requirements::to_api).or(allocated);
    let mounts = container.volume_mounts.as_ref().filter(|mounts| !mounts.is_empty());
    status.volume_mounts = mounts.map(|mounts| mounts.iter().map(of_mount).collect());
}

fn of_mount(mount: &VolumeMount) -> VolumeMountStatus {
    let read_only = mount.read_only.filter(|read_only| *read_only);
    VolumeMountStatus {
        name: mount.name.clone(),
        mount_path: mount.mount_path.clone(),
        read_only,
        recursive_read_only: read_only.map(|_| "Disabled".to_owned()),
        ..VolumeMountStatus::default()
    }
}

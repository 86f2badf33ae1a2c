//! What a container shares with its pod and its node: namespaces, and later mounts.
//!
//! Like `privileged`, these fields need no option of the node. Pod Security admission decides who
//! may use them.

use crate::base::mount_table::MountTable;
use quorate_executor::{MountPropagation, NamespaceMode, TaskMount};
use quorate_kinds::k8s_openapi::api::core::v1::{Container, PodSpec, VolumeMount};
use quorate_types::{ContextError, ErrorContext};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// Whose processes the containers of a pod see.
pub(super) fn pid_namespace(spec: &PodSpec) -> NamespaceMode {
    match (spec.host_pid, spec.share_process_namespace) {
        (Some(true), _) => NamespaceMode::Node,
        (_, Some(true)) => NamespaceMode::Pod,
        _ => NamespaceMode::Task,
    }
}

/// With whom they share IPC objects. A single container needs no sandbox just for that.
pub(super) fn ipc_namespace(spec: &PodSpec, has_sandbox: bool) -> NamespaceMode {
    let containers = spec.containers.len() + spec.init_containers.as_ref().map_or(0, Vec::len);
    if spec.host_ipc == Some(true) {
        NamespaceMode::Node
    } else if has_sandbox || containers > 1 || spec.share_process_namespace == Some(true) {
        NamespaceMode::Pod
    } else {
        NamespaceMode::Task
    }
}

pub(super) fn propagation_of(mount: &VolumeMount) -> Option<MountPropagation> {
    match mount.mount_propagation.as_deref()? {
        "HostToContainer" => Some(MountPropagation::HostToTask),
        "Bidirectional" => Some(MountPropagation::Bidirectional),
        _ => None,
    }
}

/// Sets the propagation of a container's mounts. A mount that lies in a private mount
/// of the node can receive nothing: it stays private, and `warn` is told so.
///
/// # Errors
/// A mount cannot be bidirectional.
pub(super) fn set_propagation(
    spec: &PodSpec,
    container: &Container,
    mounts: &mut [TaskMount],
    warn: impl Fn(String),
) -> Result<(), ContextError> {
    let asked = container.volume_mounts.iter().flatten();
    let asked: Vec<_> = asked.filter_map(|it| Some((it, propagation_of(it)?))).collect();
    if asked.is_empty() {
        return Ok(());
    }
    let table = MountTable::read().context("mountPropagation")?;
    let mut mounts: BTreeMap<PathBuf, _> =
        mounts.iter_mut().map(|it| (it.task_path.clone(), it)).collect();
    for (asked, mode) in asked {
        let Some(mount) = mounts.get_mut(Path::new(&asked.mount_path)) else { continue };
        let said =
            |reason: &str| format!("volumeMount {:?}: mountPropagation: {reason}", asked.name);
        let Some(source) = table.containing(mount.unchecked_path()) else { continue };
        let private = format!(
            "{0} is not a shared mount, run mount --make-rshared {0} on the node",
            source.path.display()
        );
        if mode == MountPropagation::Bidirectional {
            check_bidirectional(spec, container, asked).map_err(said)?;
            if !source.is_shared {
                return Err(said(&private).into());
            }
        } else if !source.is_shared && !source.is_downstream {
            warn(said(&private));
            continue;
        }
        mount.propagation = Some(mode);
    }
    Ok(())
}

fn check_bidirectional(
    spec: &PodSpec,
    container: &Container,
    mount: &VolumeMount,
) -> Result<(), &'static str> {
    if container.security_context.as_ref().and_then(|it| it.privileged) != Some(true) {
        return Err("Bidirectional is available only to privileged containers");
    }
    // Deleting any other volume would delete the files of what is mounted in it.
    let volume = spec.volumes.iter().flatten().find(|volume| volume.name == mount.name);
    match volume.is_some_and(|volume| volume.host_path.is_some() || volume.empty_dir.is_some()) {
        true => Ok(()),
        false => Err("Bidirectional is available only for hostPath and emptyDir"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn namespaces_follow_the_spec() {
        use NamespaceMode::{Node, Pod, Task};
        for (mut spec, expected) in [
            (json!({}), (Task, Task)),
            (json!({ "initContainers": [{ "name": "b" }] }), (Task, Pod)),
            (json!({ "shareProcessNamespace": true }), (Pod, Pod)),
            (json!({ "hostPID": true }), (Node, Task)),
            (json!({ "hostIPC": true, "shareProcessNamespace": true }), (Pod, Node)),
        ] {
            spec["containers"] = json!([{ "name": "a" }]);
            let typed: PodSpec = serde_json::from_value(spec.clone()).unwrap();
            assert_eq!((pid_namespace(&typed), ipc_namespace(&typed, false)), expected, "{spec}");
        }
    }

    #[test]
    fn only_privileged_containers_propagate_mounts_to_the_node() {
        for (privileged, source, allowed) in
            [(true, "emptyDir", true), (false, "emptyDir", false), (true, "ephemeral", false)]
        {
            let mounts = json!([{ "name": "v", "mountPath": "/v" }]);
            let main = json!({ "name": "a", "securityContext": { "privileged": privileged }, "volumeMounts": mounts });
            let spec = json!({ "containers": [main], "volumes": [{ "name": "v", source: {} }] });
            let spec: PodSpec = serde_json::from_value(spec).unwrap();
            let main = &spec.containers[0];
            let checked =
                check_bidirectional(&spec, main, &main.volume_mounts.as_ref().unwrap()[0]);
            assert_eq!(checked.is_ok(), allowed, "{privileged} {source}");
        }
    }
}

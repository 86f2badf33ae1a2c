//! Which mounts an executor may give an SELinux label for containers.
//!
//! Invariant: never a `hostPath`, whose label other programs of the machine depend on.

use quorate_executor::{Descriptor, TaskConfig, memory};
use quorate_kinds::k8s_openapi::api::core::v1::{Container, PodSpec};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// Marks the mounts whose files the agent has made: those in the pod's directory or in memory,
/// and the local volumes and image volumes in the node's directory.
pub(super) fn relabel(
    spec: &PodSpec,
    container: &Container,
    task: &mut TaskConfig,
    node_dir: &Path,
) {
    let own = [task.pod_dir.clone(), node_dir.join("volumes"), node_dir.join("image-volumes")];
    // The paths of volumes have their links resolved.
    let real = own.iter().filter_map(|dir| Descriptor::open(dir).ok()?.real_path().ok());
    let real: Vec<PathBuf> = real.chain(memory::roots()).collect();
    let is_own = |path: &Path| own.iter().chain(&real).any(|dir| path.starts_with(dir));
    let of_host = spec.volumes.iter().flatten().filter(|it| it.host_path.is_some());
    let of_host: BTreeSet<&String> = of_host.map(|it| &it.name).collect();
    let mounts = container.volume_mounts.iter().flatten().filter(|it| of_host.contains(&it.name));
    let host_paths: BTreeSet<&Path> = mounts.map(|it| Path::new(&it.mount_path)).collect();
    for mount in &mut task.mounts {
        mount.relabel = is_own(mount.unchecked_path()) && !host_paths.contains(&*mount.task_path);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_executor::{TaskId, TaskMount};
    use quorate_types::Uid;
    use serde_json::json;

    #[test]
    fn only_files_of_the_agent_are_relabelled_and_never_a_host_path() {
        let container =
            json!({ "name": "a", "volumeMounts": [{ "name": "h", "mountPath": "/h" }] });
        let volumes = json!([{ "name": "h", "hostPath": { "path": "/node/volumes" } }]);
        let spec = json!({ "containers": [container], "volumes": volumes });
        let spec: PodSpec = serde_json::from_value(spec).unwrap();
        let id = TaskId { pod: Uid::from_random(1), name: "a".to_owned(), attempt: 0 };
        let mut task = TaskConfig::new(id, "web", "/node/pods/1");
        let mounts = [
            ("/node/pods/1/volumes/token", "/token"),
            ("/node/volumes/pvc-1", "/claim"),
            ("/srv/disk", "/prepared"),
            ("/node/volumes", "/h"),
        ];
        let mount = |(host, task): (&str, &str)| TaskMount::new(host, task);
        task.mounts = mounts.map(mount).into();
        relabel(&spec, &spec.containers[0], &mut task, Path::new("/node"));
        assert!(task.mounts.iter().map(|it| it.relabel).eq([true, true, false, false]));
    }
}

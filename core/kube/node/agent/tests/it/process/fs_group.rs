//! Pods with different `fsGroup`s use one local claim.

use super::{Machine, end, may_mount};
use crate::world::{key, object};
use quorate_agent::{StopMode, stop_pods};
use quorate_types::GroupKind;
use serde_json::json;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

async fn create_claim(machine: &Machine) {
    let (size, modes) = (json!({"storage": "1Gi"}), ["ReadWriteOnce"]);
    let anywhere = json!({"matchExpressions": [{"key": "none", "operator": "DoesNotExist"}]});
    let volume = json!({
        "accessModes": modes, "capacity": size, "local": {"path": "volumes/disk"},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [anywhere]}},
    });
    let claim =
        json!({"accessModes": modes, "resources": {"requests": size}, "volumeName": "disk"});
    machine.create(object("PersistentVolume", "disk", json!({"spec": volume}))).await;
    machine.create(object("PersistentVolumeClaim", "data", json!({"spec": claim}))).await;
    let kind = GroupKind::new("", "PersistentVolumeClaim");
    let mut claim = machine.objects.get(&kind, &key("data")).await.unwrap();
    claim.body.entry("status").or_insert_with(|| json!({}))["phase"] = json!("Bound");
    machine.objects.update_status(claim).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_files_of_a_local_claim_go_to_the_group_of_a_later_pod() {
    let Some(machine) = Machine::new().await else { return };
    let Some(()) = may_mount() else { return };
    let agent = machine.agent().await;
    create_claim(&machine).await;
    let run = async |name: &str, id: u32, read_only: bool, script: &str| {
        let claim = json!({"claimName": "data", "readOnly": read_only});
        let pod = json!({
            "restartPolicy": "Never", "securityContext": {"runAsUser": id, "fsGroup": id},
            "volumes": [{"name": "data", "persistentVolumeClaim": claim}],
        });
        let main = json!({"volumeMounts": [{"name": "data", "mountPath": "/mnt"}]});
        machine.pod_with(name, script, main, pod).await;
        assert_eq!(machine.status(name, end).await.0, "Completed", "{name}");
    };
    let access = |path: &Path| fs::metadata(path).map(|it| (it.gid(), it.mode() & 0o7777)).unwrap();
    let outside = tempfile::NamedTempFile::new().unwrap();
    let (before, root) = (access(outside.path()), machine.dir.path().join("volumes/disk"));
    run("first", 1001, false, "umask 77; mkdir /mnt/dir; echo one >/mnt/dir/file").await;
    std::os::unix::fs::symlink(&outside, root.join("link")).unwrap();
    run("same", 1001, false, "true").await;
    run("reader", 1003, true, "true").await;
    assert_eq!(access(&root.join("dir/file")), (1001, 0o600));
    run("later", 1002, false, "echo two >>/mnt/dir/file").await;
    let found = ["", "dir", "dir/file"].map(|path| access(&root.join(path)));
    assert_eq!(found, [(1002, 0o2777), (1002, 0o2770), (1002, 0o660)]);
    assert_eq!(access(outside.path()), before);
    agent.stop(StopMode::LeaveTasks).await.unwrap();
    stop_pods(&machine.options(), machine.objects.seams()).await.unwrap();
}

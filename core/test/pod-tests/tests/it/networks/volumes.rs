//! Volumes that pods keep and share: ordinary manifests, and real processes.

use super::blocking::BlockingCluster;
use super::machine::{with_cluster, with_machine};
use crate::key;
use quorate::types::GroupKind;
use quorate_test_support::until;
use serde_json::Value;
use std::path::Path;
use std::process::Command;

/// Two pods that succeed if each sees what the other one writes.
const TALK: [(&str, &str); 2] = [
    ("writer", "echo hello >/data/said; until test -e /data/heard; do sleep 0.1; done"),
    (
        "reader",
        "until test -s /data/said; do sleep 0.1; done; test $(cat /data/said) = hello; touch /data/heard",
    ),
];
const DATA: [&str; 2] = [
    "[{name: data, mountPath: /data}]",
    "[{name: data, persistentVolumeClaim: {claimName: data}}]",
];

/// A pod that runs a script once, with these mounts and volumes, and a further field of its spec.
fn pod(name: &str, field: &str, script: &str, [mounts, volumes]: [&str; 2]) -> String {
    format!(
        "apiVersion: v1\nkind: Pod\nmetadata: {{name: {name}}}\nspec:\n  {field}\n  restartPolicy: Never\n  \
         terminationGracePeriodSeconds: 1\n  containers:\n  - name: main\n    image: file:///bin/sh\n    \
         args: {:?}\n    env: [{{name: POD, valueFrom: {{fieldRef: {{fieldPath: metadata.name}}}}}}]\n    \
         volumeMounts: {mounts}\n  volumes: {volumes}\n---\n",
        ["-ec", script]
    )
}

fn claim(size: &str, spec: &str) -> String {
    format!(
        "apiVersion: v1\nkind: PersistentVolumeClaim\nmetadata: {{name: data}}\nspec:\n  \
         resources: {{requests: {{storage: {size}}}}}\n  {spec}\n---\n"
    )
}

/// A field of the claim, once it has the wanted value.
fn of_claim(cluster: &BlockingCluster, path: &str, suits: impl Fn(&str) -> bool) -> String {
    let (kind, key) = (core("PersistentVolumeClaim"), key("data"));
    cluster.wait_for(&format!("the claim has its {path}"), |snapshot| {
        let claim = snapshot.object(&kind, &key)?;
        claim.pointer(path).and_then(Value::as_str).filter(|text| suits(text)).map(str::to_owned)
    })
}

fn core(kind: &str) -> GroupKind {
    GroupKind::new("", kind)
}

#[test]
fn a_claim_without_a_class_is_shared_on_its_node_grows_and_leaves_nothing() {
    with_cluster(&[], |cluster| {
        let pods = TALK.map(|(name, script)| pod(name, "", script, DATA)).concat();
        let once = "accessModes: [ReadWriteOnce]";
        cluster.run(&format!("{}{pods}", claim("1Gi", once)));
        cluster.apply(&claim("3Gi", once));
        of_claim(cluster, "/status/capacity/storage", |size| size == "3Gi");

        let volume = of_claim(cluster, "/spec/volumeName", |_| true);
        let directory = cluster.nodes_dir().join("node-1/volumes").join(&volume);
        let delete = |kind: &str, name: &str| cluster.delete(&core(kind), &key(name));
        TALK.iter().for_each(|(name, _)| delete("Pod", name));
        cluster.until_gone("Pod");
        assert!(directory.join("said").exists(), "it outlives the pods");
        delete("PersistentVolumeClaim", "data");
        cluster.until_gone("PersistentVolume");
        assert!(!directory.exists());
    });
}

#[test]
fn pods_of_two_nodes_share_a_directory_that_both_see() {
    with_machine(&[], |machine| {
        let shared = tempfile::tempdir().unwrap();
        let volume = format!(
            "apiVersion: v1\nkind: PersistentVolume\nmetadata: {{name: shared}}\nspec:\n  storageClassName: ''\n  \
             accessModes: [ReadWriteMany]\n  capacity: {{storage: 1Gi}}\n  hostPath: {{path: {:?}}}\n---\n",
            shared.path()
        );
        let named = "accessModes: [ReadWriteMany]\n  storageClassName: ''\n  volumeName: shared";
        let nodes = ["nodeName: node-1", "nodeName: node-2"].into_iter();
        let pods =
            TALK.iter().zip(nodes).map(|((name, script), node)| pod(name, node, script, DATA));
        let manifest = format!("{volume}{}{}", claim("1Gi", named), pods.collect::<String>());
        machine.run(machine.builder().agents(2), |cluster| cluster.run(&manifest));
    });
}

#[test]
fn memory_volumes_have_a_size_limit_and_sub_path_expr_is_expanded() {
    const SCRIPT: &str = "if head -c 2000000 /dev/zero >/memory/file; then exit 1; fi
        head -c 500000 /dev/zero >/memory/file
        echo mine >/log/file
        test $(cat /logs/scratch/file) = mine";
    const VOLUMES: [&str; 2] = [
        "[{name: memory, mountPath: /memory}, {name: logs, mountPath: /logs}, \
         {name: logs, mountPath: /log, subPathExpr: $(POD)}]",
        "[{name: memory, emptyDir: {medium: Memory, sizeLimit: 1Mi}}, {name: logs, emptyDir: {}}]",
    ];
    with_cluster(&[], |cluster| {
        cluster.run(&pod("scratch", "", SCRIPT, VOLUMES));
    });
}

#[test]
fn an_ephemeral_volume_comes_and_goes_with_its_pod() {
    const VOLUMES: [&str; 2] = [
        "[{name: data, mountPath: /data}]",
        "[{name: data, ephemeral: {volumeClaimTemplate: {spec: \
         {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}}}]",
    ];
    with_cluster(&[], |cluster| {
        cluster.run(&pod("scratch", "", "echo hello >/data/said", VOLUMES));
        let claim = cluster.snapshot().object(&core("PersistentVolumeClaim"), &key("scratch-data"));
        let claim = claim.unwrap();
        let volume = claim.pointer("/spec/volumeName").and_then(Value::as_str).unwrap();
        let directory = cluster.nodes_dir().join("node-1/volumes").join(volume);
        assert!(directory.join("said").exists());
        cluster.delete(&core("Pod"), &key("scratch"));
        cluster.until_gone("PersistentVolume");
        assert!(!directory.exists());
    });
}

#[test]
fn a_mount_of_the_node_reaches_the_pod_that_asks_for_it() {
    const SCRIPT: &str = "touch /follows/started
        until test -e /follows/later/file; do sleep 0.1; done
        test ! -e /private/later/file";
    const MOUNTS: &str = "[{name: host, mountPath: /private}, \
        {name: host, mountPath: /follows, mountPropagation: HostToContainer}]";
    with_machine(&[], |machine| {
        let dir = tempfile::tempdir().unwrap();
        let mounted = Tmpfs::shared(dir.path());
        let volumes = format!("[{{name: host, hostPath: {{path: {:?}}}}}]", mounted.0);
        machine.run(machine.builder().nodes(|nodes| nodes.host_path(mounted.0)), |cluster| {
            cluster.apply(&pod("watcher", "", SCRIPT, [MOUNTS, &volumes]));
            until("the pod runs", || mounted.0.join("started").exists());
            let later = mounted.0.join("later");
            std::fs::create_dir(&later).unwrap();
            let _later = Tmpfs::shared(&later);
            std::fs::write(later.join("file"), "").unwrap();
            cluster.ends_well("watcher");
        });
    });
}

/// A file system in memory that is mounted at this path.
struct Tmpfs<'p>(&'p Path);

impl<'p> Tmpfs<'p> {
    fn shared(path: &'p Path) -> Self {
        let arguments = ["--make-shared", "-t", "tmpfs", "tmpfs"];
        assert!(Command::new("mount").args(arguments).arg(path).status().unwrap().success());
        Self(path)
    }
}

impl Drop for Tmpfs<'_> {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("--lazy").arg(self.0).status();
    }
}

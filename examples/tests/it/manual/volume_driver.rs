//! A volume driver for a shared directory. `volumes.md` links here.

use super::LIMIT;
use quorate::agent::csi::{
    NodePublishVolumeRequest, NodeUnpublishVolumeRequest, Result, VolumeDriver,
};
use quorate::kinds::Pod;
use quorate::{Cluster, ClusterBuilder, async_trait};
use std::{fs, os::unix::fs::symlink, path::PathBuf};

/// Volumes are subdirectories of one directory that is mounted on all machines.
#[derive(Debug)]
struct Shared(PathBuf);

#[async_trait]
impl VolumeDriver for Shared {
    fn name(&self) -> &str {
        "shared.example.com"
    }

    async fn node_publish_volume(&self, request: NodePublishVolumeRequest) -> Result<()> {
        let volume = self.0.join(&request.volume_id);
        fs::create_dir_all(&volume)?;
        if !request.target_path.exists() {
            symlink(volume, request.target_path)?;
        }
        Ok(())
    }

    async fn node_unpublish_volume(&self, request: NodeUnpublishVolumeRequest) -> Result<()> {
        if request.target_path.exists() {
            fs::remove_file(request.target_path)?;
        }
        Ok(())
    }
}

fn builder(shared: PathBuf) -> ClusterBuilder {
    Cluster::builder().agents(1).nodes(|nodes| nodes.volume_driver(Shared(shared)))
}

/// A volume of that driver, and a pod that writes to it.
const WRITER: &str = "
apiVersion: v1
kind: PersistentVolume
metadata: {name: pictures}
spec:
  capacity: {storage: 10Gi}
  accessModes: [ReadWriteMany]
  storageClassName: ''
  csi: {driver: shared.example.com, volumeHandle: pictures}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: pictures}
spec: {storageClassName: '', accessModes: [ReadWriteMany], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: writer}
spec:
  restartPolicy: Never
  volumes: [{name: pictures, persistentVolumeClaim: {claimName: pictures}}]
  containers:
    - name: main
      image: file:///bin/sh
      args: [-c, echo cat >/mnt/new]
      volumeMounts: [{name: pictures, mountPath: /mnt}]
";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_writes_to_the_shared_directory() {
    let dir = tempfile::tempdir().unwrap();
    let shared = dir.path().join("shared");
    let builder = builder(shared.clone()).data_dir(dir.path().join("data"));
    let cluster =
        builder.nodes(|nodes| nodes.shim(env!("CARGO_BIN_EXE_host"))).start().await.unwrap();
    cluster.load("writer.yaml", WRITER).await.unwrap();
    let ended = cluster.until(LIMIT, |all| {
        let phase = all.list::<Pod>().next()?.status.as_ref()?.phase.clone()?;
        matches!(&*phase, "Succeeded" | "Failed").then_some(phase)
    });
    assert_eq!(ended.await.as_deref(), Some("Succeeded"));
    assert_eq!(fs::read_to_string(shared.join("pictures/new")).unwrap(), "cat\n");
    cluster.kill_node("node-1").await.unwrap();
    cluster.shutdown().await.unwrap();
}

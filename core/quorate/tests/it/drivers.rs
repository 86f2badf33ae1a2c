//! A volume driver that the application provides.

use crate::support::{LIMIT, delete, runs};
use quorate::agent::csi::{
    NodePublishVolumeRequest, NodeUnpublishVolumeRequest, Result, VolumeDriver,
};
use quorate::kinds::PersistentVolumeClaim;
use quorate::types::ObjectKey;
use quorate::{Cluster, async_trait};
use quorate_test_support::built;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;

/// Volumes are directories.
#[derive(Debug)]
struct Directories(PathBuf);

#[async_trait]
impl VolumeDriver for Directories {
    fn name(&self) -> &str {
        "directories.example.com"
    }

    async fn node_publish_volume(&self, request: NodePublishVolumeRequest) -> Result<()> {
        fs::create_dir_all(self.0.join(&request.volume_id))?;
        if !request.target_path.exists() {
            symlink(self.0.join(request.volume_id), request.target_path)?;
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

const MANIFEST: &str = "
apiVersion: v1
kind: PersistentVolume
metadata: {name: shared}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteMany]
  storageClassName: ''
  csi: {driver: directories.example.com, volumeHandle: one}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {accessModes: [ReadWriteMany], storageClassName: '', resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: web}
spec:
  terminationGracePeriodSeconds: 1
  containers: [{name: main, image: 'file:///bin/sleep', args: ['1000']}]
  volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_claim_is_bound_to_a_volume_of_the_applications_driver() {
    let Some(shim) = built("quorate-shim") else { return };
    let (dir, shared) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let cluster = Cluster::builder().data_dir(dir.path()).agents(1).nodes(|nodes| nodes.shim(shim));
    let driver = Directories(shared.path().to_owned());
    let cluster = cluster.nodes(|nodes| nodes.volume_driver(driver)).start().await.unwrap();
    cluster.load("volumes.yaml", MANIFEST).await.unwrap();
    let uid = runs(&cluster, "web").await.metadata().uid.clone().unwrap();
    let claim = ObjectKey::namespaced("default", "data");
    let volume = cluster.until(LIMIT, |snapshot| {
        snapshot.get::<PersistentVolumeClaim>(&claim)?.spec.as_ref()?.volume_name.clone()
    });
    assert_eq!(volume.await.unwrap(), "shared");
    let seen = dir.path().join("nodes/node-1/pods").join(uid.as_str()).join("volumes/data");
    let volume = shared.path().join("one").canonicalize().unwrap();
    assert_eq!(seen.canonicalize().unwrap(), volume);

    delete(&cluster, "web").await;
    assert!(volume.exists() && !seen.exists());
    cluster.shutdown().await.unwrap();
}

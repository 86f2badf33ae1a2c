//! Takes volumes back. A pod waits until its own mounts are gone, but not until its volumes are unstaged.

use super::Drivers;
use super::operations::Operation;
use super::records::{Paths, blocking, forget, is_used, of_pod, read};
use crate::base::error::{BoxError, ignore_not_found};
use crate::csi::{NodeUnpublishVolumeRequest, NodeUnstageVolumeRequest};
use crate::volumes::local::entries;
use quorate_types::{ErrorContext, Uid};
use std::fs;
use std::path::{Path, PathBuf};

impl Drivers {
    /// Unpublishes all volumes of a pod that belong to drivers.
    pub(crate) async fn unpublish(&self, pod: &Uid) -> Result<(), BoxError> {
        let dir = of_pod(&self.node.options.dir, pod.as_str());
        let listed = dir.clone();
        let all = blocking(move || match entries(&listed)? {
            none if none.is_empty() => ignore_not_found(fs::remove_dir(listed)).map(|()| none),
            all => Ok(all),
        });
        let all = all.await?;
        if all.is_empty() {
            return Ok(());
        }
        let mut outcome = Ok(());
        for held in all {
            self.published.lock().remove(&held);
            // A volume that cannot be unpublished now does not prevent the others from being
            // unpublished.
            outcome = outcome.and(self.unpublish_one(held).await);
        }
        outcome?;
        blocking(move || ignore_not_found(fs::remove_dir(dir))).await
    }

    async fn unpublish_one(&self, held: PathBuf) -> Result<(), BoxError> {
        let noted = held.clone();
        let Some(data) = blocking(move || read(&noted)).await? else {
            // The driver was never called for this volume.
            return blocking(move || forget(&held)).await;
        };
        let driver = self.get(&data.driver_name)?;
        let paths = Paths::new(&self.node.options.dir, held, &data);
        let turn = self.turn(&driver, &data.volume_handle).await;
        let request = NodeUnpublishVolumeRequest {
            volume_id: data.volume_handle.clone(),
            target_path: paths.target.clone(),
        };
        self.answer(&driver, "NodeUnpublishVolume", driver.driver.node_unpublish_volume(request))
            .await?;
        let unstage = Operation::Unstage(paths.volume.clone());
        blocking(move || {
            paths.clear_target()?;
            // From now on, only that record may tell of the volume.
            paths.note_staging(&data)?;
            forget(&paths.pod)
        })
        .await?;
        drop(turn);
        // If the machine is shutting down, this is the last chance to free the volume for other nodes.
        self.attempt(unstage).await;
        Ok(())
    }

    /// Unstages the volume with this directory, unless a pod uses it.
    pub(super) async fn unstage(&self, dir: &Path) -> Result<(), BoxError> {
        let unused = || {
            let dir = dir.to_owned();
            let node_dir = self.node.options.dir.clone();
            blocking(move || match read(&dir)? {
                Some(data) if !is_used(&node_dir, &data.volume)? => Ok(Some(data)),
                _ => Ok(None),
            })
        };
        let Some(data) = unused().await? else { return Ok(()) };
        let driver = self.get(&data.driver_name)?;
        let _turn = self.turn(&driver, &data.volume_handle).await;
        // Another pod may have had its turn meanwhile.
        if unused().await?.is_none() {
            return Ok(());
        }
        self.staged.lock().remove(dir);
        let paths = Paths::new(&self.node.options.dir, dir.to_owned(), &data);
        if !data.inline {
            let request = NodeUnstageVolumeRequest {
                volume_id: data.volume_handle.clone(),
                staging_target_path: paths.staging.clone(),
            };
            let unstaged = self
                .answer(&driver, "NodeUnstageVolume", driver.driver.node_unstage_volume(request))
                .await;
            unstaged.with_context(|| format!("volume {:?}", data.volume))?;
        }
        blocking(move || paths.clear_staging()).await?;
        self.in_use.send_if_modified(|all| all.remove(dir).is_some());
        Ok(())
    }
}

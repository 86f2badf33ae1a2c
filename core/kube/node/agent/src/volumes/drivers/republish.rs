//! Publishes mounted volumes again, with new tokens and Secrets, for drivers with `requiresRepublish`.

use super::operations::Operation;
use super::records::Paths;
use super::{Drivers, nfs};
use crate::base::error::BoxError;
use quorate_kinds::CSIDriver;
use quorate_types::ObjectKey;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// How often a kubelet syncs a pod, too.
const PERIOD: Duration = Duration::from_secs(60);

impl Drivers {
    /// Runs until the future is dropped. It reads the CSIDrivers each time, because the upgrade of a driver may set
    /// the field.
    pub(crate) async fn republish_periodically(self: Arc<Self>) {
        loop {
            self.node.seams.clock.tick(PERIOD).await;
            for (driver, dirs) in self.published_by_driver() {
                // Without the control plane, there are no new tokens or Secrets either.
                let Ok(Some(object)) = self.find::<CSIDriver>(&ObjectKey::cluster(driver)).await
                else {
                    continue;
                };
                if object.pointer("/spec/requiresRepublish") == Some(&Value::Bool(true)) {
                    for dir in dirs {
                        self.operations.push(Operation::Republish(dir));
                    }
                }
            }
        }
    }

    fn published_by_driver(&self) -> BTreeMap<String, Vec<PathBuf>> {
        let mut all = BTreeMap::<String, Vec<PathBuf>>::new();
        for (dir, wanted) in &*self.published.lock() {
            all.entry(wanted.volume.data.driver_name.clone()).or_default().push(dir.clone());
        }
        all.remove(nfs::NAME);
        all
    }

    /// If this fails, the volume stays mounted.
    pub(super) async fn republish(&self, dir: &Path) -> Result<(), BoxError> {
        let Some(mut wanted) = self.find_published(dir) else { return Ok(()) };
        let paths = Paths::new(&self.node.options.dir, dir.to_owned(), &wanted.volume.data);
        let pod = Arc::clone(&wanted.pod);
        self.prepare(&pod, &mut wanted).await?;
        let driver = self.get(&wanted.volume.data.driver_name)?;
        let _turn = self.turn(&driver, &wanted.volume.data.volume_handle).await;
        // The pod may have ended meanwhile.
        if self.find_published(dir).is_none() {
            return Ok(());
        }
        self.mount(&driver, &wanted, &paths).await
    }
}

//! An instance compares its settings with those of the others.

use super::Instance;
use crate::Result;
use crate::comparison::{Comparison, Settings, warn_of_short_lease};
use quorate_coordination::unstable::Presence;
use quorate_embedded::VoterPolicy;
use quorate_metrics::Page;
use quorate_seams::Task;
use std::sync::Arc;

impl Instance {
    /// Reports differences until the task is dropped.
    pub(crate) fn compare_settings(&self, presence: Arc<Presence>, own: Settings) -> Task<()> {
        let restored_at = self.backend().ok().and_then(|it| it.restored_at()).unwrap_or_default();
        let (comparison, task) = Comparison::start(
            self.unguarded_store(),
            presence,
            own,
            self.machines().clone(),
            restored_at,
            self.clock(),
        );
        self.shared.comparison.get_or_init(|| comparison);
        task
    }

    /// Call it when the instance takes its lease. Without other processes there are no elections.
    pub(super) fn check_lease(&self) {
        if self.shared.comparison.get().is_some() {
            warn_of_short_lease(self.shared.profile.lease, self.shared.settings.timing);
        }
    }

    /// Writes nothing if no other process can belong to the cluster.
    #[doc(hidden)]
    pub fn write_setting_metrics(&self, page: &mut Page) {
        if let Some(comparison) = self.shared.comparison.get() {
            comparison.write_metrics(page);
        }
    }

    /// Like [`Self::compare_settings`], for a server of a `Cluster`, until it stops.
    pub(crate) fn compare_settings_of_server(&self, voters: Option<VoterPolicy>) -> Result<()> {
        let lease = self.shared.profile.lease;
        let own = Settings::new(&self.shared.settings, lease);
        let own = voters.into_iter().fold(own, Settings::with_voters);
        let (presence, renewal) =
            Presence::start(self.unguarded_store(), self.name(), lease, self.clock());
        let comparing = self.compare_settings(presence, own);
        self.with_running(|running| running.tasks.extend([renewal, comparing]))
    }
}

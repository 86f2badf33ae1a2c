//! An instance's page of metrics.

use super::Instance;
use crate::Result;
use quorate_metrics::{Page, Type};

/// # Metrics
impl Instance {
    /// This instance's metrics in Prometheus' text format: its role, its placements and reconcilers,
    /// panics and stuck calls of the application's code, and on a voter the store and its backups.
    ///
    /// # Errors
    /// A voter cannot read its state.
    #[quorate_macros::boxed]
    pub async fn metrics(&self) -> Result<String> {
        let mut page = Page::default();
        let has_leader = self.unguarded_store().status().leader.is_some();
        for (name, help, value) in [
            ("quorate_instance_has_leader", "Whether the instance reaches a leader.", has_leader),
            ("quorate_instance_is_leader", "Whether the instance leads.", self.is_leader()),
            ("quorate_instance_is_voter", "Whether the instance votes.", self.is_voter()),
        ] {
            page.one(name, Type::Gauge, help, u8::from(value));
        }
        page.one("quorate_voters", Type::Gauge, "Voters of the cluster.", self.voters().len());
        page.one(
            "quorate_instance_overload_refusals_total",
            Type::Counter,
            "Requests of the instance that were refused because of an overload.",
            self.shared.endpoints.overload_refusals(),
        );
        self.write_placement_metrics(&mut page);
        self.write_machine_metrics(&mut page);
        #[cfg(feature = "raft")]
        self.write_setting_metrics(&mut page);
        #[cfg(feature = "raft")]
        self.shared.monitor.write_metrics(&mut page).await;
        quorate_metrics::guard::write_metrics(&mut page);
        let text = page.into_text() + &self.shared.machines.reconciler_metrics().to_string();
        #[cfg(feature = "raft")]
        let text = text + &self.maintenance().metrics().await?;
        Ok(text)
    }

    /// Writes nothing if no placement has been used.
    #[doc(hidden)]
    pub fn write_placement_metrics(&self, page: &mut Page) {
        if let Some(registration) = self.registration() {
            registration.write_metrics(page);
        }
    }

    /// Writes nothing unless the instance leads.
    #[doc(hidden)]
    pub fn write_machine_metrics(&self, page: &mut Page) {
        self.shared.machines.write_metrics(page);
    }

    /// For simulations: the items that have no owner or are moving, as far as this instance knows.
    #[doc(hidden)]
    #[must_use]
    pub fn unsettled(&self) -> Vec<String> {
        self.registration().map(|registration| registration.unsettled()).unwrap_or_default()
    }
}

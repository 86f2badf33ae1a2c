//! The CPU time of a pod. It must not drop when a container ends: Prometheus would take that for a reset of the counter,
//! and the rest for new usage.

use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct CpuTime {
    total: u64,
    /// By container: its last measured run, and the time of that.
    last: BTreeMap<String, (u32, u64)>,
}

impl CpuTime {
    /// Adds a measurement of a container, and returns the pod's time.
    pub(super) fn add(&mut self, container: &str, attempt: u32, spent: u64) -> u64 {
        let last = self.last.entry(container.to_owned()).or_default();
        if (attempt, spent) > *last {
            let counted = if attempt == last.0 { last.1 } else { 0 };
            (self.total, *last) = (self.total.saturating_add(spent - counted), (attempt, spent));
        }
        self.total
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn it_rises_across_restarts_and_ignores_late_measurements() {
        let mut time = super::CpuTime::default();
        let measured =
            [("a", 0, 10), ("b", 0, 5), ("a", 0, 12), ("a", 1, 1), ("a", 0, 13), ("b", 0, 4)];
        let totals = measured.map(|(name, attempt, spent)| time.add(name, attempt, spent));
        assert_eq!(totals, [10, 15, 17, 18, 18, 18]);
    }
}

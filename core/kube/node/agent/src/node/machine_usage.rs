//! The usage of the whole machine, for `kubectl top node`.
//!
//! The figures of a machine never stand still, even at rest. So only a large change is a reason for a write.

use super::stats::machine_totals;
use quorate_kinds::ContainerUsage;
use quorate_seams::Monotonic;
use std::path::Path;

/// The name of the root cgroup, which contains all processes.
const NAME: &str = "/";
/// The smallest change of CPU usage that is reported: in millionths of a core, and in percent.
const CPU_STEP: (u64, u64) = (100_000, 10);
/// The same for memory: in bytes, and in percent.
const MEMORY_STEP: (u64, u64) = (32 << 20, 2);

/// The time of the last measurement, and the machine's CPU time then.
#[derive(Debug, Default)]
pub(super) struct MachineMeter(Option<(Monotonic, u64)>);

impl MachineMeter {
    /// The usage since the last call; `None` for the first one, and if the kernel's statistics cannot be read.
    pub(super) fn measure(&mut self, kernel: &Path, now: Monotonic) -> Option<ContainerUsage> {
        let (cpu_us, memory_bytes) = machine_totals(kernel)?;
        let (then, before) = self.0.replace((now, cpu_us))?;
        let spent = u128::from(cpu_us.saturating_sub(before));
        let cpu_micros = u64::try_from(spent * 1_000_000 / (now - then).as_micros().max(1)).ok()?;
        Some(ContainerUsage { name: NAME.to_owned(), cpu_micros, memory_bytes })
    }
}

/// Whether a measurement is so close to the reported one that it is not worth a write.
pub(super) fn is_close(reported: Option<&ContainerUsage>, new: Option<&ContainerUsage>) -> bool {
    let (Some(old), Some(new)) = (reported, new) else { return reported == new };
    let is_within = |old: u64, new: u64, (least, percent): (u64, u64)| {
        old.abs_diff(new) < least.max(old / 100 * percent)
    };
    is_within(old.cpu_micros, new.cpu_micros, CPU_STEP)
        && is_within(old.memory_bytes, new.memory_bytes, MEMORY_STEP)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::time::Duration;

    #[test]
    fn cpu_usage_is_the_busy_time_since_the_last_measurement() {
        let kernel = tempfile::tempdir().unwrap();
        let mut meter = MachineMeter::default();
        let mut measure = |seconds, stat: &str| {
            fs::write(kernel.path().join("stat"), stat).unwrap();
            let usage = meter.measure(kernel.path(), Monotonic(Duration::from_secs(seconds)))?;
            Some((usage.cpu_micros, usage.memory_bytes))
        };
        assert_eq!(measure(0, "cpu  1 0 0 0 0 0 0"), None, "memory is unknown");
        let memory = "AnonPages: 100 kB\nCached: 50 kB\nBuffers: 10 kB\nInactive(file): 40 kB\n";
        fs::write(kernel.path().join("meminfo"), memory).unwrap();
        assert_eq!(measure(10, "cpu  1000 0 500 7000 100 0 0"), None, "it is the first");
        assert_eq!(measure(20, "cpu  2000 0 1000 7400 200 0 0"), Some((1_500_000, 120 << 10)));
    }

    #[test]
    fn only_a_large_change_is_worth_a_write() {
        let usage = |millicores: u64, mebibytes: u64| ContainerUsage {
            name: NAME.to_owned(),
            cpu_micros: millicores * 1000,
            memory_bytes: mebibytes << 20,
        };
        for (old, new, expected) in [
            (usage(10, 500), usage(60, 520), true),
            (usage(10, 500), usage(200, 500), false),
            (usage(10, 500), usage(10, 400), false),
            (usage(8000, 50_000), usage(8500, 50_500), true),
        ] {
            assert_eq!(is_close(Some(&old), Some(&new)), expected, "{old:?} to {new:?}");
        }
        assert!(is_close(None, None) && !is_close(None, Some(&usage(0, 0))));
    }
}

//! The settings of a simulation, and what a seed makes of them.

use crate::Fault;
use quorate_seams::Random;
use quorate_sim_hosts::pick;
use std::collections::BTreeSet;
use std::time::Duration;

/// With fewer instances or voters, the loss of one would stop the cluster for good.
pub(crate) const MIN_VOTERS: usize = 3;
/// The default drain timeout and grace period, and time to release the leases and to close the store.
const STOP_TIMEOUT: Duration = Duration::from_secs(20 + 10 + 15);

#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub(crate) instances: Option<usize>,
    pub(crate) releases: u32,
    pub(crate) faults: BTreeSet<Fault>,
    pub(crate) duration: Duration,
    pub(crate) settle_timeout: Duration,
    pub(crate) stop_timeout: Duration,
}

impl Settings {
    /// Whether orderly stops are under test. Otherwise one that takes too long is ended by a kill.
    pub(crate) fn has_operations(&self) -> bool {
        self.faults.iter().any(|fault| fault.is_operation())
    }
}

impl Default for Settings {
    fn default() -> Self {
        let faults = [Fault::OF_PROCESSES, Fault::OF_SURROUNDINGS, Fault::OF_MEMBERSHIP].concat();
        Self {
            instances: None,
            releases: 1,
            faults: faults.into_iter().collect(),
            duration: Duration::from_secs(40),
            settle_timeout: Duration::from_secs(180),
            stop_timeout: STOP_TIMEOUT,
        }
    }
}

#[derive(Debug)]
pub(crate) struct Plan {
    pub(crate) instances: usize,
    /// How many of the first hosts are the seeds.
    pub(crate) founders: u32,
    pub(crate) voters: usize,
    pub(crate) lease: Duration,
    pub(crate) replace_voter_after: Duration,
    /// How many entries the log keeps behind a snapshot.
    pub(crate) keep_entries: u64,
    /// Whether the faults begin before the cluster is founded.
    pub(crate) disturbs_founding: bool,
    pub(crate) faults: Vec<Fault>,
}

impl Plan {
    pub(crate) fn draw(settings: &Settings, random: &dyn Random) -> Self {
        let instances = settings.instances.unwrap_or_else(|| pick(random, &[3, 4, 5, 5, 6]));
        let mut faults = Vec::new();
        for fault in &settings.faults {
            let percent = match fault {
                Fault::Restore => 25,
                _ if fault.is_operation() => 50,
                _ if fault.is_partial() => 30,
                _ => 70,
            };
            if random.below(100) < percent {
                faults.push(*fault);
            }
        }
        if faults.is_empty() {
            faults.extend(&settings.faults);
        }
        if faults.iter().any(|fault| fault.is_operation()) && random.below(6) == 0 {
            faults.retain(|fault| fault.is_operation());
        }
        Self {
            instances,
            founders: pick(random, &[1, 2, 3, 3, 3, 3]),
            voters: if instances >= 5 { pick(random, &[3, 3, 3, 3, 5]) } else { MIN_VOTERS },
            lease: Duration::from_secs(pick(random, &[3, 5, 5, 10])),
            replace_voter_after: Duration::from_secs(pick(random, &[5, 5, 15])),
            keep_entries: pick(random, &[10, 1000]),
            disturbs_founding: random.below(3) == 0,
            faults,
        }
    }

    pub(crate) fn has(&self, fault: Fault) -> bool {
        self.faults.contains(&fault)
    }

    pub(crate) fn partial_faults(&self) -> Vec<Fault> {
        self.faults.iter().copied().filter(|fault| fault.is_partial()).collect()
    }

    /// Whether nothing happens but orderly stops and starts.
    pub(crate) fn has_only_operations(&self) -> bool {
        self.faults.iter().all(|fault| fault.is_operation())
    }
}

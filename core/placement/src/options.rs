//! The settings of a [`crate::Registration`].

use crate::calls::{Classifier, Propagator, Transport};
use crate::unstable::{Devices, EventLog, Inventory};
use crate::{InstanceInfo, Observer};
use quorate_seams::{SharedClock, SystemClock};
use quorate_types::{ClusterId, Revision};
use std::sync::Arc;
use std::time::Duration;

/// How an instance registers.
#[derive(Clone, Debug)]
#[must_use]
pub struct Options {
    pub(crate) info: InstanceInfo,
    pub(crate) inventory: Inventory,
    pub(crate) lease: Duration,
    pub(crate) clock: SharedClock,
    pub(crate) cluster: ClusterId,
    pub(crate) restored_at: Revision,
    pub(crate) epoch_offset: i64,
    pub(crate) succession: Option<u64>,
    pub(crate) observer: Option<Arc<dyn Observer>>,
    pub(crate) transport: Option<Arc<dyn Transport>>,
    pub(crate) propagator: Option<Propagator>,
    pub(crate) classifier: Classifier,
    pub(crate) event_log: EventLog,
}

impl Options {
    /// The defaults for this instance.
    pub fn new(info: InstanceInfo) -> Self {
        Self {
            inventory: Inventory::new(&info, &Devices::new()),
            info,
            lease: Duration::from_secs(10),
            clock: SystemClock::shared(),
            cluster: ClusterId(0),
            restored_at: Revision::NONE,
            epoch_offset: 0,
            succession: None,
            observer: None,
            transport: None,
            propagator: None,
            classifier: |_| None,
            event_log: EventLog::default(),
        }
    }

    /// How long the instance may be silent before others get its items: ten seconds by default.
    /// The store rounds it up to whole seconds.
    pub fn lease(self, lease: Duration) -> Self {
        Self { lease, ..self }
    }

    /// The clock that times the lease; the machine's by default.
    pub fn clock(self, clock: SharedClock) -> Self {
        Self { clock, ..self }
    }

    /// The revision at which the store began after its last restore. With the epoch offset, it must be
    /// above every earlier epoch. The first instance to start with it voids the grants in
    /// the backup, and nothing is granted for one lease.
    pub fn restored_at(self, restored_at: Revision) -> Self {
        Self { restored_at, ..self }
    }

    /// What is added to the revision of a grant to get its epoch, for a store whose revisions may
    /// repeat after a restore. The offset of the instance that voids the grants holds for all.
    pub fn epoch_offset(self, epoch_offset: i64) -> Self {
        Self { epoch_offset, ..self }
    }

    /// A random number that a process shares only with earlier ones that are certain to have ended.
    /// The start revokes their leases.
    #[doc(hidden)]
    pub fn succession(self, succession: Option<u64>) -> Self {
        Self { succession, ..self }
    }

    /// Tells the cluster from others in this process. A task carries its fence only into writes to its own cluster.
    #[doc(hidden)]
    pub fn cluster(self, cluster: ClusterId) -> Self {
        Self { cluster, ..self }
    }

    /// What carries calls to other instances. Without it, an instance can call only itself.
    #[doc(hidden)]
    pub fn transport(self, transport: Option<Arc<dyn Transport>>) -> Self {
        Self { transport, ..self }
    }

    /// What carries traces along with calls.
    #[doc(hidden)]
    pub fn propagator(self, propagator: Option<Propagator>) -> Self {
        Self { propagator, ..self }
    }

    /// What tells callers the class of a handler's error.
    #[doc(hidden)]
    pub fn classifier(self, classifier: Classifier) -> Self {
        Self { classifier, ..self }
    }

    /// The ledger of the instance's resources, if others than its placements use that too.
    #[doc(hidden)]
    pub fn inventory(self, inventory: Inventory) -> Self {
        Self { inventory, ..self }
    }

    /// Where the events that it logs are kept.
    #[doc(hidden)]
    pub fn event_log(self, event_log: EventLog) -> Self {
        Self { event_log, ..self }
    }

    /// Reports grants to a simulation.
    #[doc(hidden)]
    pub fn observer(self, observer: Arc<dyn Observer>) -> Self {
        Self { observer: Some(observer), ..self }
    }
}

//! The machines of a program.

use crate::apply::Registered;
use crate::cluster_version::{self, CLUSTER_VERSION};
use crate::keys::is_name;
use crate::maintenance::Monitors;
use crate::{Client, Error, Proposer, RuntimeMetrics, StateMachine};
use quorate_encryption::{EncryptedStore, Encryption};
use quorate_seams::{Seams, SharedClock, SharedRandom, SystemClock};
use quorate_store::SharedStore;
use std::any::TypeId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::sync::watch;

/// The state machines that a program has.
///
/// For a member of the replicated store, call `install` before its start and `publish` after it;
/// both need the feature `raft`. For any other store, call [`Machines::in_memory`].
#[derive(Clone, Debug, Default)]
pub struct Machines {
    pub(crate) all: Vec<Arc<Registered>>,
    clock: Option<SharedClock>,
    pub(crate) cipher: Option<Cipher>,
    metrics: RuntimeMetrics,
    pub(crate) monitors: Monitors,
    /// Whether the start of the process has succeeded; `None` if that is not waited for.
    #[cfg_attr(not(feature = "raft"), expect(dead_code, reason = "only members wait"))]
    pub(crate) has_started: Option<watch::Receiver<bool>>,
}

/// The keys for encryption at rest, and the source of salts.
#[derive(Clone, Debug)]
pub(crate) struct Cipher {
    pub(crate) keys: Arc<Encryption>,
    pub(crate) random: SharedRandom,
}

impl Machines {
    /// Adds a machine.
    pub fn add<M: StateMachine>(&mut self, machine: M) {
        self.all.push(Arc::new(Registered::new(machine)));
    }

    /// Sets the clock of [`crate::State::now`] and of timers; by default the system's. Call it
    /// before `install` or [`Machines::in_memory`].
    pub fn set_clock(&mut self, clock: SharedClock) {
        self.clock = Some(clock);
    }

    /// Encrypts what commands write, if the configuration covers state machines. Call it before `install` or
    /// [`Machines::in_memory`], which takes the store that does not decrypt. Clients need the one that does, see
    /// [`quorate_encryption::start()`].
    pub fn encrypt(&mut self, with: Arc<Encryption>, seams: &Seams) {
        self.cipher = Some(Cipher { keys: with, random: Arc::clone(&seams.random) });
    }

    /// For a process whose start may still be refused after its member is ready. Until `true` is sent, that member publishes no
    /// higher version, and as the leader it activates, builds, drops and fires nothing.
    #[doc(hidden)]
    #[must_use]
    #[cfg(feature = "raft")]
    pub fn defer_until_started(&mut self) -> watch::Sender<bool> {
        let has_started = watch::Sender::new(false);
        self.has_started = Some(has_started.subscribe());
        has_started
    }

    /// What the reconcilers of these machines' tables have done, for Prometheus.
    #[must_use]
    pub fn reconciler_metrics(&self) -> RuntimeMetrics {
        self.metrics.clone()
    }

    pub(crate) fn clock(&self) -> SharedClock {
        self.clock.clone().unwrap_or_else(SystemClock::shared)
    }

    /// Whether there is no machine.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Checks names, versions and schemas.
    ///
    /// # Errors
    /// [`Error::Invalid`].
    pub fn check(&self) -> Result<(), Error> {
        for (at, machine) in self.all.iter().enumerate() {
            let name = machine.name;
            let reason = if !is_name(name) {
                "its name must be 1 to 63 lower-case letters, digits, '-', '_' and '.'"
            } else if machine.version == 0 {
                "its version must be at least 1"
            } else if machine.remembered_requests == 0 {
                "it must remember at least one request"
            } else if self.all[..at].iter().any(|other| other.name == name) {
                "another machine has the same name"
            } else if let Some(defect) = machine.schema.defect(machine.version) {
                defect
            } else {
                continue;
            };
            return Err(Error::Invalid { machine: name, reason });
        }
        Ok(())
    }

    /// The newest version that this program supports of each machine, by name. One more entry stands for the cluster version.
    #[must_use]
    pub fn versions(&self) -> BTreeMap<String, u32> {
        let own = self.all.iter().map(|machine| (machine.name, machine.version));
        let cluster =
            cluster_version::is_supported().then_some((cluster_version::NAME, CLUSTER_VERSION));
        own.chain(cluster).map(|(name, version)| (name.to_owned(), version)).collect()
    }

    /// The names of the machines.
    #[must_use]
    pub fn names(&self) -> BTreeSet<&'static str> {
        self.all.iter().map(|machine| machine.name).collect()
    }

    /// The reconcilers that this process has started, each as `machine/name`.
    #[doc(hidden)]
    #[must_use]
    pub fn started_reconcilers(&self) -> BTreeSet<String> {
        let of_machine = |machine: &Arc<Registered>| {
            let name = machine.name;
            machine.reconcilers.names().into_iter().map(move |own| format!("{name}/{own}"))
        };
        self.all.iter().flat_map(of_machine).collect()
    }

    /// A store that decrypts what the commands have written to `raw`.
    pub(crate) fn decrypting(&self, raw: SharedStore) -> SharedStore {
        match self.cipher.clone() {
            Some(Cipher { keys, random }) => Arc::new(EncryptedStore::new(raw, keys, random)),
            None => raw,
        }
    }

    /// A client that reads from `store` and sends commands to `proposer`. It is cheap to make.
    ///
    /// # Errors
    /// [`Error::NotRegistered`].
    pub fn client<M: StateMachine>(
        &self,
        store: SharedStore,
        proposer: Arc<dyn Proposer>,
        seams: &Seams,
    ) -> Result<Client<M>, Error> {
        let found = self.all.iter().find(|machine| machine.type_id == TypeId::of::<M>());
        let machine = found.ok_or(Error::NotRegistered { machine: M::NAME })?;
        Ok(Client::new(Arc::clone(machine), store, proposer, seams, self.reconciler_metrics()))
    }
}

//! One machine with its state in memory.

use crate::apply::{Effects, Registered, Unsupported};
use crate::memory::Replica;
use crate::state::{Source, Writes};
use crate::wire::{self, Envelope};
use crate::{Error, StateMachine, versions};
use std::fmt;
use std::marker::PhantomData;

/// Runs a machine in a unit test, with the same encoding and checks as a member.
pub struct Harness<M> {
    machine: Registered,
    replica: Replica,
    types: PhantomData<fn() -> M>,
}

impl<M: StateMachine> Harness<M> {
    /// A machine with an empty state, at its newest version.
    pub fn new(machine: M) -> Self {
        let machine = Registered::new(machine);
        let replica = empty(&machine, M::VERSION);
        Self { machine, replica, types: PhantomData }
    }

    /// Sets the active version for the following commands.
    pub fn activate(&mut self, version: u32) {
        self.replica.keys.insert(self.machine.keys.active.clone(), version.to_string().into());
    }

    /// Applies a command.
    ///
    /// # Errors
    /// As [`crate::Client::execute`].
    pub fn execute(
        &mut self,
        command: M::Command,
    ) -> Result<Result<M::Response, M::Rejection>, Error> {
        let (machine, needed) = (M::NAME, wire::since::<M>(&command));
        let active = self.replica.get(&self.machine.keys.active);
        let active = active.map_or(0, |text| versions::parse(&text));
        if needed > active {
            return Err(Error::Inactive { machine, needed, active });
        }
        match step(&self.machine, &mut self.replica, &Envelope::encode::<M>(&command, None)?) {
            Ok(effects) => effects.outcome.decode::<M>(),
            Err(Unsupported(active)) => Err(Error::Unsupported {
                machine: machine.to_owned(),
                active,
                supported: M::VERSION,
            }),
        }
    }

    /// The value of a key.
    ///
    /// # Panics
    /// The machine has written a value that it cannot read.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<M::Value> {
        let json = self.replica.get(&format!("{}{key}", self.machine.keys.state))?;
        Some(serde_json::from_slice(&json).unwrap_or_else(|error| panic!("{key:?}: {error}")))
    }

    /// All keys, sorted.
    #[must_use]
    pub fn keys(&self) -> Vec<&str> {
        let keys = self.replica.keys.keys();
        keys.filter_map(|key| key.strip_prefix(&self.machine.keys.state)).collect()
    }
}

impl<M> fmt::Debug for Harness<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Harness").field("machine", &self.machine).finish_non_exhaustive()
    }
}

/// An empty state at a version.
pub(super) fn empty(machine: &Registered, version: u32) -> Replica {
    let mut replica = Replica::default();
    let active = (machine.keys.active.clone(), Some(version.to_string().into()));
    replica.write(Writes::from([active]), replica.revision.next());
    replica
}

/// Applies an encoded command, and writes its effects.
pub(super) fn step(
    machine: &Registered,
    replica: &mut Replica,
    command: &[u8],
) -> Result<Effects, Unsupported> {
    let effects = machine.apply(replica, command)?;
    replica.write(effects.writes.clone(), replica.revision.next());
    Ok(effects)
}

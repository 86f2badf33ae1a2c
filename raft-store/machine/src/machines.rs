//! The machines of a program.

use crate::apply::Registered;
use crate::{Client, Error, Proposer, StateMachine};
use quorate_seams::Seams;
use quorate_store::SharedStore;
use std::any::TypeId;
use std::collections::BTreeMap;
use std::sync::Arc;

const MAX_NAME_BYTES: usize = 63;

/// The state machines that a program has.
///
/// For a member of the replicated store, call `install` before its start and `publish` after it;
/// both need the feature `raft`. For any other store, call [`Machines::in_memory`].
#[derive(Clone, Debug, Default)]
pub struct Machines {
    pub(crate) all: Vec<Arc<Registered>>,
}

impl Machines {
    /// Adds a machine.
    pub fn add<M: StateMachine>(&mut self, machine: M) {
        self.all.push(Arc::new(Registered::new(machine)));
    }

    /// Whether there is no machine.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Checks names and versions.
    ///
    /// # Errors
    /// [`Error::Invalid`].
    pub fn check(&self) -> Result<(), Error> {
        let is_allowed = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_' | b'.');
        for (at, machine) in self.all.iter().enumerate() {
            let name = machine.name;
            let is_valid =
                (1..=MAX_NAME_BYTES).contains(&name.len()) && name.bytes().all(is_allowed);
            let reason = if !is_valid {
                "its name must be 1 to 63 lower-case letters, digits, '-', '_' and '.'"
            } else if machine.version == 0 {
                "its version must be at least 1"
            } else if self.all[..at].iter().any(|other| other.name == name) {
                "another machine has the same name"
            } else {
                continue;
            };
            return Err(Error::Invalid { machine: name, reason });
        }
        Ok(())
    }

    /// The newest version that this program supports of each machine, by name.
    #[must_use]
    pub fn versions(&self) -> BTreeMap<String, u32> {
        self.all.iter().map(|machine| (machine.name.to_owned(), machine.version)).collect()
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
        Ok(Client::new(Arc::clone(machine), store, proposer, seams))
    }
}

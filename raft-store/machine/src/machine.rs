//! The trait [`StateMachine`].

use crate::{Schema, State};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::time::Duration;

/// A state machine whose commands run on the leader, and whose state every member has. Beside its tables, it has a
/// built-in map with strings as keys. If you do not use that, implement [`TableMachine`](crate::TableMachine) instead.
///
/// Commands and answers are encoded as MessagePack. If the machine has a map, so that its `Value` is not `()`, they and the map's
/// values must also be valid as JSON.
pub trait StateMachine: Send + Sync + 'static {
    /// Its name in the cluster: 1 to 63 lower-case letters, digits, `-`, `_` and `.`.
    const NAME: &'static str;

    /// The newest version that this code supports, from 1. Raise it with every change to what
    /// [`StateMachine::apply`] writes or returns. It becomes active once all members support it.
    const VERSION: u32 = 1;

    /// How many request ids it remembers for [`crate::Client::execute_once`] however old they are, from 1. A release may
    /// change this without a new version.
    const REMEMBERED_REQUESTS: u64 = quorate_types::limits::REQUEST_WINDOW;

    /// How long it keeps an [idempotency key](crate::Client::idempotency_key) at least. A release may change this without
    /// a new version.
    const IDEMPOTENCY_KEY_RETENTION: Duration = Duration::from_hours(1);

    /// What clients ask for.
    type Command: Serialize + DeserializeOwned + Send + 'static;
    /// The result of a command that was accepted.
    type Response: Serialize + DeserializeOwned + Send + 'static;
    /// Why a command was not accepted; a `String` will do.
    type Rejection: Serialize + DeserializeOwned + Send + 'static;
    /// The values of its map, which has strings as keys; `()` if it uses only tables.
    type Value: Serialize + DeserializeOwned + Send + 'static;

    /// Declares its indexes, timers and migrations. Tables need no declaration.
    fn schema(_schema: &mut Schema<Self>)
    where
        Self: Sized,
    {
    }

    /// The first version that knows a command. Until that version is active, the command is refused
    /// before it runs.
    ///
    /// By default every command needs [`StateMachine::VERSION`]. That is always safe, but during an
    /// upgrade the new members then accept no commands at all.
    fn since(_command: &Self::Command) -> u32 {
        Self::VERSION
    }

    /// Applies a command: on the leader, one at a time. Only its changes to `state` are replicated,
    /// so it may draw random numbers. For the time, use [`State::now`].
    ///
    /// If these changes cannot be committed, for example after an election, they are discarded and
    /// the command may run again. So it must change nothing but `state`. The commands of all machines
    /// wait while it runs.
    ///
    /// # Errors
    /// A rejection discards the changes to `state`. So does a panic.
    fn apply(
        &self,
        state: &mut State<'_, Self::Value>,
        command: Self::Command,
    ) -> Result<Self::Response, Self::Rejection>;
}

//! The trait [`TableMachine`].

use crate::{Schema, State, StateMachine};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::time::Duration;

/// A state machine that keeps its state in [`Table`](crate::Table)s. Its commands run on the leader, and every member has
/// its state. Commands and answers are encoded as MessagePack.
///
/// Each one is a [`StateMachine`] whose `Value` is `()`. A release may change from one trait to the other without a
/// new version.
pub trait TableMachine: Sized + Send + Sync + 'static {
    /// Its name in the cluster: 1 to 63 lower-case letters, digits, `-`, `_` and `.`.
    const NAME: &'static str;

    /// The newest version that this code supports, from 1. Raise it with every change to what
    /// [`TableMachine::apply`] writes or returns. It becomes active once all members support it.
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

    /// Declares its indexes, timers and migrations. Tables need no declaration.
    fn schema(_schema: &mut Schema<Self>) {}

    /// The first version that knows a command. Until that version is active, the command is refused
    /// before it runs.
    ///
    /// By default every command needs [`TableMachine::VERSION`]. That is always safe, but during an
    /// upgrade the new members then accept no commands at all.
    fn since(_command: &Self::Command) -> u32 {
        <Self as TableMachine>::VERSION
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
        state: &mut State<'_>,
        command: Self::Command,
    ) -> Result<Self::Response, Self::Rejection>;
}

impl<M: TableMachine> StateMachine for M {
    const NAME: &'static str = <M as TableMachine>::NAME;
    const VERSION: u32 = <M as TableMachine>::VERSION;
    const REMEMBERED_REQUESTS: u64 = <M as TableMachine>::REMEMBERED_REQUESTS;
    const IDEMPOTENCY_KEY_RETENTION: Duration = <M as TableMachine>::IDEMPOTENCY_KEY_RETENTION;
    type Command = <M as TableMachine>::Command;
    type Response = <M as TableMachine>::Response;
    type Rejection = <M as TableMachine>::Rejection;
    type Value = ();

    fn schema(schema: &mut Schema<Self>) {
        <M as TableMachine>::schema(schema);
    }

    fn since(command: &<M as TableMachine>::Command) -> u32 {
        <M as TableMachine>::since(command)
    }

    fn apply(
        &self,
        state: &mut State<'_>,
        command: <M as TableMachine>::Command,
    ) -> Result<<M as TableMachine>::Response, <M as TableMachine>::Rejection> {
        TableMachine::apply(self, state, command)
    }
}

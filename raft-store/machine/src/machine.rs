//! The trait [`StateMachine`].

use crate::State;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// A deterministic state machine, of which every member runs a copy.
///
/// Commands, responses, rejections and values are encoded as JSON.
pub trait StateMachine: Send + Sync + 'static {
    /// Its name in the cluster: 1 to 63 lower-case letters, digits, `-`, `_` and `.`.
    const NAME: &'static str;

    /// The newest version that this code supports, from 1. Raise it with every change to what
    /// [`StateMachine::apply`] writes or returns. It becomes active once all members support it.
    const VERSION: u32 = 1;

    /// What clients ask for.
    type Command: Serialize + DeserializeOwned + Send + 'static;
    /// The result of a command that was accepted.
    type Response: Serialize + DeserializeOwned + Send + 'static;
    /// Why a command was not accepted; a `String` will do.
    type Rejection: Serialize + DeserializeOwned + Send + 'static;
    /// The values of the state, which is a map with strings as keys.
    type Value: Serialize + DeserializeOwned + Send + 'static;

    /// The first version that knows a command. Until that version is active, the command is refused
    /// before it enters the log.
    ///
    /// By default every command needs [`StateMachine::VERSION`]. That is always safe, but during an
    /// upgrade the new members then accept no commands at all.
    fn since(_command: &Self::Command) -> u32 {
        Self::VERSION
    }

    /// Applies a command: on every member, in log order, and again when a member replays its log.
    ///
    /// The result must depend only on `state` and `command`: not on a clock, randomness, the order
    /// of a `HashMap` or anything that changes in `self`. For each [`State::version`] it must be
    /// the same in all releases. [`crate::testing`] checks both. Other writes wait while it runs,
    /// so it must not block.
    ///
    /// # Errors
    /// A rejection discards the changes to `state`. So does a panic.
    fn apply(
        &self,
        state: &mut State<'_, Self::Value>,
        command: Self::Command,
    ) -> Result<Self::Response, Self::Rejection>;
}

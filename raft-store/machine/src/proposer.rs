//! The trait [`Proposer`].

use async_trait::async_trait;
use bytes::Bytes;
use quorate_types::Revision;
use std::fmt::Debug;

/// Gets the encoded commands of a [`crate::Client`] applied: a member of the replicated store, or
/// what [`crate::Machines::in_memory`] returns.
#[async_trait]
pub trait Proposer: Debug + Send + Sync {
    /// Applies a command at most once, and returns the store's revision and the encoded outcome.
    ///
    /// # Errors
    /// As [`quorate_store::Store::txn`].
    async fn propose(
        &self,
        machine: &str,
        command: Bytes,
    ) -> Result<(Revision, Bytes), quorate_store::Error>;
}

//! Runs the commands of raw machines as the next log entry would, without writing anything.

use super::{Machine, Position};
use crate::db::meta::Meta;
use crate::read::Keyspace;
use crate::{Command, Error, LeaderCommand, Machines};
use bytes::Bytes;
use quorate_auth::AuthState;
use quorate_store::Error as Refusal;
use quorate_types::{LogIndex, Term};
use std::sync::Arc;

/// A state with the changes of the commands that have run on it.
pub(crate) struct Speculation<'a>(Machine<'a>);

impl<'a> Speculation<'a> {
    /// For an entry at this position, which follows what the keyspace has applied.
    pub(crate) fn new(
        keyspace: Keyspace<'a>,
        meta: Meta,
        auth: Arc<AuthState>,
        machines: &'a Machines,
        (index, term): (LogIndex, Term),
    ) -> Self {
        let machine = Machine::new(keyspace, meta, auth, machines);
        Self(Machine { entry: Position { index, term }, ..machine })
    }

    /// Runs a command. Returns the encoded transaction that has its effects, and its answer.
    ///
    /// # Errors
    /// The state cannot be read, or the machine is missing; no other command may follow.
    pub(crate) fn run(
        &mut self,
        command: &LeaderCommand<'_>,
    ) -> Result<Result<(Bytes, Bytes), Refusal>, Error> {
        let body = Bytes::copy_from_slice(command.body);
        let (txn, answer) = match self.0.decide(command.machine, body)? {
            Ok((txn, _)) if command.is_full && txn.has_puts() => return Ok(Err(Refusal::NoSpace)),
            Ok(decision) => decision,
            Err(refusal) => return Ok(Err(refusal)),
        };
        let txn = Command::Txn(txn);
        Ok(match txn.encode() {
            Ok(encoded) => self.0.command(txn)?.map(|_| (encoded, answer)),
            Err(error) => Err(Refusal::Invalid { reason: error.to_string() }),
        })
    }
}

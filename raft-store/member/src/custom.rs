//! Commands defined by the application, accepted by any member.

use crate::member_store::MemberStore;
use crate::space::{WhenFull, Writer};
use crate::store::unexpected;
use bytes::Bytes;
use quorate_mvcc::{Command, LeaderCommand, Reply};
use quorate_seams::bug;
use quorate_store::Error;
use quorate_types::Revision;

/// The result of an application-defined command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Executed {
    /// The store's revision afterwards: one higher if a key changed.
    pub revision: Revision,
    /// The response of the [`quorate_mvcc::Machine`].
    pub answer: Bytes,
}

impl MemberStore {
    /// Runs a command of the application's [`quorate_mvcc::Machine`] registered under `machine`:
    /// atomically, in log order, and with effect at most once. It runs on the leader, and only its
    /// effects are replicated.
    ///
    /// # Errors
    /// [`Error::Refused`] if the machine refuses or panics, the error of the transaction that it
    /// returned, [`Error::Invalid`] if this member has no such machine, or as for
    /// [`quorate_store::Store::txn`].
    pub async fn execute(
        &self,
        machine: &str,
        command: impl Into<Bytes> + Send,
    ) -> Result<Executed, Error> {
        let body: Bytes = command.into();
        self.inner.check_bytes(body.len())?;
        if !self.inner.state()?.has_machine(machine) {
            let reason = format!("unknown machine {machine:?}: register it with every member");
            return Err(Error::Invalid { reason });
        }
        let space = self.inner.check_space(None, Writer::Anybody).await;
        let command = match &space {
            Ok(()) => LeaderCommand::encode(machine, &body),
            // The command may be one that makes room, which only its writes can tell.
            Err(Error::NoSpace) if self.inner.quota.when_full == WhenFull::Recover => {
                LeaderCommand::encode_when_full(machine, &body)
            }
            Err(error) => return Err(error.clone()),
        };
        let on_leader = async {
            if bug("mvcc-replays-commands-with-new-code") {
                return Box::pin(self.log_command(machine, body)).await;
            }
            match self.inner.consensus.propose_as(command, self.flow).await {
                Err(error) if self.must_be_logged(machine, &error) => {
                    space?;
                    // Boxed, so that the future of other commands stays small.
                    Box::pin(self.log_command(machine, body)).await
                }
                outcome => outcome,
            }
        };
        let reply = self.inner.counted(&self.inner.counters.writes, on_leader).await?;
        match reply {
            Reply::Custom { revision, answer } => Ok(Executed { revision, answer }),
            other => Err(unexpected(&other)),
        }
    }

    /// Whether this is how a leader of release 0.5 refuses the command of a raw machine, which that
    /// release cannot run on the leader alone.
    fn must_be_logged(&self, machine: &str, error: &Error) -> bool {
        matches!(error, Error::Unavailable { .. })
            && *error
                == Error::unavailable(format!("the leader does not have the machine {machine:?}"))
            && self.inner.state().is_ok_and(|state| state.machines().is_raw(machine))
    }

    /// Proposes the command itself, which every member then runs.
    async fn log_command(&self, machine: &str, body: Bytes) -> Result<Reply, Error> {
        let command = Command::Custom { machine: machine.to_owned(), body }.encode();
        let command = command.map_err(|error| Error::Invalid { reason: error.to_string() })?;
        self.inner.consensus.propose_as(command, self.flow).await
    }
}

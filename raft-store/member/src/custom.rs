//! Commands defined by the application, accepted by any member.

use crate::member_store::MemberStore;
use crate::space::{WhenFull, Writer};
use crate::store::unexpected;
use bytes::Bytes;
use quorate_mvcc::{Command, LeaderCommand, Reply};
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
    /// atomically, exactly once, in log order. It runs on every member, or only on the leader if the
    /// machine is a [`quorate_mvcc::LeaderMachine`].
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
        // A member that cannot run a committed command stops, so an unknown command never enters
        // the log.
        let on_leader = self.inner.state()?.runs_on_leader(machine);
        if !on_leader && !self.inner.state()?.has_machine(machine) {
            let reason = format!("unknown machine {machine:?}: register it with every member");
            return Err(Error::Invalid { reason });
        }
        let space = self.inner.check_space(None, Writer::Anybody).await;
        let reply = if on_leader {
            let command = match space {
                Ok(()) => LeaderCommand::encode(machine, &body),
                // The command may be one that makes room, which only its writes can tell.
                Err(Error::NoSpace) if self.inner.quota.when_full == WhenFull::Recover => {
                    LeaderCommand::encode_when_full(machine, &body)
                }
                Err(error) => return Err(error),
            };
            let proposed = self.inner.consensus.propose_as(command, self.flow);
            self.inner.counted(&self.inner.counters.writes, proposed).await?
        } else {
            space?;
            let command = Command::Custom { machine: machine.to_owned(), body };
            self.inner.propose_from(&command, self.flow.origin).await?
        };
        match reply {
            Reply::Custom { revision, answer } => Ok(Executed { revision, answer }),
            other => Err(unexpected(&other)),
        }
    }
}

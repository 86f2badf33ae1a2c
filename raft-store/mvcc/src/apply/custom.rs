//! Commands defined by the application.

use super::Machine;
use crate::machine::refused;
use crate::{Error, MachineError, MachineView, Outcome, Reply};
use bytes::Bytes;
use quorate_metrics::guard::Call;
use quorate_store::{Error as Refusal, Txn};
use quorate_types::limits;
use std::cell::Cell;
use std::panic::resume_unwind;

/// What a machine makes of a command: the transaction to run and the answer, or a refusal.
pub(super) type Decision = Result<(Txn, Bytes), Refusal>;

impl Machine<'_> {
    /// Applies a command that is itself in the log; see [`crate::replay`].
    pub(super) fn replay_command(&mut self, name: &str, body: Bytes) -> Result<Outcome, Error> {
        let (txn, answer) = match self.decide(name, body)? {
            Ok(decision) => decision,
            Err(refusal) => return Ok(Err(refusal)),
        };
        Ok(self.txn(txn)?.map(|_| Reply::Custom { revision: self.meta.revision, answer }))
    }

    /// Calls a machine on the state with the changes made so far, and changes nothing.
    pub(super) fn decide(&mut self, name: &str, body: Bytes) -> Result<Decision, Error> {
        let index = self.entry.index;
        let Some(machine) = self.machines.get(name) else {
            return Err(Error::UnknownMachine { index, name: name.to_owned() });
        };
        let view = MachineView {
            keyspace: self.keyspace(),
            meta: &self.meta,
            index,
            term: self.entry.term,
            failed_reads: Cell::new(0),
            unreadable: Cell::new(None),
        };
        // A machine only reads, so a panic leaves nothing half done. A member that stopped for
        // a logged command would panic again at each restart.
        let applied = Call::new("state machine", name, "apply").run(|| machine.apply(&view, body));
        let has_failed = view.failed_reads.get() > 0;
        let unreadable = view.unreadable.take();
        self.recorder.command(self.meta.revision, unreadable);
        let effects = match applied {
            Ok(Err(MachineError::State(error))) => return Err(error),
            Err(panic) if has_failed => resume_unwind(Box::new(panic.message().to_owned())),
            Ok(_) if has_failed => {
                let reason = format!("the machine {name:?} ignored the failure");
                return Err(Error::Database { operation: "read", reason });
            }
            Ok(Ok(effects)) => effects,
            Ok(Err(MachineError::Refused(reason))) => return Ok(Err(refused(name, reason))),
            Err(panic) => {
                return Ok(Err(refused(name, format!("it panicked: {}", panic.message()))));
            }
        };
        let (answer, txn) = (effects.answer, Txn::ops(effects.ops));
        // No member checked the size of these operations when it accepted the command, so the same
        // limit applies everywhere.
        Ok(txn.check(limits::MAX_TXN_OPS).map(|()| (txn, answer)))
    }
}

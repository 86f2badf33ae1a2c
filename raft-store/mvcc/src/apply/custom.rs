//! Commands defined by the application.

use super::Machine;
use crate::machine::refused;
use crate::{Digest, Error, MachineError, MachineView, Outcome, Reply};
use bytes::Bytes;
use quorate_metrics::guard::Call;
use quorate_store::Txn;
use quorate_types::limits;
use std::cell::Cell;
use std::panic::resume_unwind;

impl Machine<'_> {
    pub(super) fn custom(&mut self, name: &str, body: Bytes) -> Result<Outcome, Error> {
        let index = self.entry.index;
        let Some(machine) = self.machines.get(name) else {
            return Err(Error::UnknownMachine { index, name: name.to_owned() });
        };
        self.digest.get_or_insert(Digest { revision: self.meta.revision, checksum: 0 });
        let view = MachineView {
            keyspace: self.keyspace(),
            meta: &self.meta,
            index,
            term: self.entry.term,
            failed_reads: Cell::new(0),
            unreadable: Cell::new(None),
        };
        // A machine only reads, so a panic leaves nothing half done. Every member panics at the
        // same command, and would do so again at each restart if it stopped.
        let applied = Call::new("state machine", name, "apply").run(|| machine.apply(&view, body));
        let has_failed = view.failed_reads.get() > 0;
        if let Some(reason) = view.unreadable.take() {
            self.unreadable.get_or_insert(reason);
        }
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
        if let Err(refusal) = txn.check(limits::MAX_TXN_OPS) {
            return Ok(Err(refusal));
        }
        Ok(match self.txn(txn)? {
            Ok(Reply::Txn(done)) => Ok(Reply::Custom { revision: done.revision, answer }),
            Ok(_) => {
                Err(refused(name, "its effects did not return a transaction's response".to_owned()))
            }
            Err(refusal) => Err(refusal),
        })
    }
}

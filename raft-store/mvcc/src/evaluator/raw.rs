//! Runs the commands of raw [`crate::Machine`]s, which may read and write any key.
//!
//! Their entry is a batch of ordinary transactions without conditions, one for each command. So a
//! member needs neither the machine nor a new format to apply it.
//!
//! Invariant, which the caller keeps: no other command enters the log between the state that the
//! commands have seen and their entry.

use super::{BATCH_BYTES, EvaluatedBatch, foreign_command, not_registered};
use crate::apply::Speculation;
use crate::{CodecError, Command, Error, LeaderCommand, Machines, Mvcc, encode_batch};
use bytes::Bytes;
use quorate_store::{Error as Refusal, Txn};
use quorate_types::{LogIndex, Term};

impl Machines {
    /// Whether there is a machine of this name that is no [`crate::LeaderMachine`].
    #[must_use]
    pub fn is_raw(&self, name: &str) -> bool {
        self.get(name).is_some_and(|machine| machine.on_leader().is_none())
    }
}

impl LeaderCommand<'_> {
    /// Whether the command is for [`Mvcc::evaluate_raw`] instead of an [`crate::Evaluator`].
    #[must_use]
    pub fn is_raw(&self, machines: &Machines) -> bool {
        machines.is_raw(self.machine)
    }
}

impl Mvcc {
    /// Runs encoded [`LeaderCommand`]s for raw machines until they fill a log entry, which is to
    /// have this index and term. This calls the application, which may block.
    ///
    /// The caller has applied the whole log, and lets no other command into it before this entry.
    ///
    /// # Errors
    /// The entry cannot be encoded.
    pub fn evaluate_raw(
        &self,
        (index, term): (LogIndex, Term),
        commands: &mut dyn Iterator<Item = &[u8]>,
    ) -> Result<EvaluatedBatch, CodecError> {
        let now = self.now();
        let mut speculation = Speculation::new(
            now.keyspace(),
            now.meta.clone(),
            self.auth(),
            self.machines(),
            (index, term),
        );
        let mut txns = Vec::new();
        let mut answers = Vec::new();
        let mut bytes = 0;
        let mut has_failed = false;
        while bytes < BATCH_BYTES
            && !has_failed
            && let Some(command) = commands.next()
        {
            let evaluated = match LeaderCommand::decode(command) {
                Some(command) => speculation.run(&command),
                None => Ok(Err(foreign_command())),
            };
            has_failed = evaluated.is_err();
            // Even a refusal leaves only once its entry is committed, which proves that the state was current.
            let (txn, answer) = match evaluated.unwrap_or_else(|error| Err(refusal(error))) {
                Ok((txn, answer)) => (txn, Ok(answer)),
                Err(refusal) => (Command::Txn(Txn::default()).encode()?, Err(refusal)),
            };
            bytes += txn.len() + answer.as_ref().map_or(0, Bytes::len);
            txns.push(txn);
            answers.push(answer);
        }
        Ok(EvaluatedBatch {
            entry: encode_batch(&[], &txns)?,
            answers,
            ..EvaluatedBatch::default()
        })
    }
}

fn refusal(error: Error) -> Refusal {
    match error {
        Error::UnknownMachine { name, .. } => not_registered(&name),
        other => other.into(),
    }
}

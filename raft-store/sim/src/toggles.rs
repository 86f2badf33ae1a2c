//! A state machine whose code changes at every start of a member. It is a raw machine in every other release.
//!
//! Its command is a transaction that creates a key or deletes it, whichever changes it. So each effect rests on the one
//! before, and the checkers judge it as they judge any transaction.

use crate::clients::writer;
use bytes::Bytes;
use quorate_member::MemberStore;
use quorate_mvcc::{
    Command, Evaluation, LeaderMachine, LeaderView, Machine, MachineEffects, MachineError,
    MachineView,
};
use quorate_seams::Random;
use quorate_store::{Compare, Error, Op, OpResponse, PutOp, Txn, TxnResponse};

const NAME: &str = "toggles";
const PREFIX: &str = "/quorate/machines/toggles/";
const CREATED: &str = "created";
const DELETED: &str = "deleted";

/// The machine of one run of a member.
#[derive(Debug)]
pub(crate) struct Toggles {
    /// Decides which commands this code cannot handle, and whether it is raw.
    pub(crate) release: u64,
}

impl Toggles {
    fn decode(&self, command: Bytes) -> Result<PutOp, String> {
        if let Ok(Command::Txn(mut txn)) = Command::decode(command)
            && let Some(Op::Put(put)) = txn.success.pop()
            && writer(&put.value).is_some_and(|number| number as u64 % 8 != self.release % 8)
        {
            return Ok(put);
        }
        Err("this release has a bug".to_owned())
    }
}

impl LeaderMachine for Toggles {
    fn evaluate(&self, state: &LeaderView<'_>, command: &[u8]) -> Result<Evaluation, Error> {
        let put = self.decode(Bytes::copy_from_slice(command));
        let put = put.map_err(|reason| Error::Refused { machine: NAME.to_owned(), reason })?;
        Ok(match state.get(&put.key) {
            None => Evaluation::new(CREATED.into(), vec![(put.key, Some(put.value))]),
            Some(_) => Evaluation::new(DELETED.into(), vec![(put.key, None)]),
        })
    }
}

impl Machine for Toggles {
    fn name(&self) -> &str {
        NAME
    }

    fn apply(
        &self,
        state: &MachineView<'_>,
        command: Bytes,
    ) -> Result<MachineEffects, MachineError> {
        let put = self.decode(command).map_err(MachineError::Refused)?;
        Ok(match state.get(&put.key)? {
            None => MachineEffects::answer(CREATED).op(Op::Put(put)),
            Some(_) => MachineEffects::answer(DELETED).op(Op::delete(put.key)),
        })
    }

    fn on_leader(&self) -> Option<&dyn LeaderMachine> {
        if self.release & 8 == 0 { Some(self) } else { None }
    }
}

/// A command, or now and then a deletion that bypasses the machine.
pub(crate) fn draw(random: &dyn Random, value: Bytes) -> Txn {
    let key = format!("{PREFIX}{}", random.below(2));
    if random.below(10) == 0 {
        return Txn::delete(key);
    }
    Txn::put(key.clone(), value).when(Compare::absent(key.clone())).otherwise([Op::delete(key)])
}

/// Whether to send a transaction to the machine.
pub(crate) fn is_command(txn: &Txn) -> bool {
    matches!(&txn.success[..], [Op::Put(put)] if put.key.starts_with(PREFIX.as_bytes()))
}

/// Runs a command, and returns the response that the transaction would have.
pub(crate) async fn execute(core: &MemberStore, txn: Txn) -> Result<TxnResponse, Error> {
    let command = Command::Txn(txn).encode();
    let command = command.map_err(|error| Error::Invalid { reason: error.to_string() })?;
    let executed = core.execute(NAME, command).await?;
    let succeeded = executed.answer == CREATED;
    let response = if succeeded {
        OpResponse::Put { prev_kv: None }
    } else {
        OpResponse::Delete { deleted: 1, prev_kvs: Vec::new() }
    };
    Ok(TxnResponse { revision: executed.revision, succeeded, responses: vec![response] })
}

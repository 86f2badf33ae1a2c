//! A raw machine that carries out some of the clients' puts, and that is not deterministic.

use crate::cluster::Cluster;
use bytes::Bytes;
use quorate_member::MemberStore;
use quorate_mvcc::{Command, Machine, MachineEffects, MachineError, MachineView};
use quorate_store::{Error, Op, OpResponse, Store, Txn, TxnResponse};
use std::sync::Weak;
use std::sync::atomic::Ordering;

const NAME: &str = "puts";

/// The machine of one member.
#[derive(Debug)]
pub(crate) struct Puts(pub(crate) Weak<Cluster>);

impl Puts {
    /// Whether to refuse a command by chance. Members would differ if each of them ran it.
    fn deviates(&self) -> bool {
        self.0.upgrade().is_some_and(|cluster| {
            !cluster.must_progress.load(Ordering::Relaxed) && cluster.random.below(20) == 0
        })
    }
}

impl Machine for Puts {
    fn name(&self) -> &str {
        NAME
    }

    fn apply(&self, _: &MachineView<'_>, command: Bytes) -> Result<MachineEffects, MachineError> {
        match Command::decode(command) {
            Ok(Command::Txn(txn)) if !self.deviates() => {
                Ok(MachineEffects { ops: txn.success, answer: Bytes::new() })
            }
            _ => Err(MachineError::Refused("by chance".to_owned())),
        }
    }
}

/// Runs a plain put as a command, and any other transaction as it is.
pub(crate) async fn txn(core: &MemberStore, txn: Txn) -> Result<TxnResponse, Error> {
    let [Op::Put(put)] = &txn.success[..] else { return core.txn(txn).await };
    if txn != Txn::put(put.key.clone(), put.value.clone()) {
        return core.txn(txn).await;
    }
    let command = Command::Txn(txn).encode();
    let command = command.map_err(|error| Error::Invalid { reason: error.to_string() })?;
    let revision = core.execute(NAME, command).await?.revision;
    Ok(TxnResponse {
        revision,
        succeeded: true,
        responses: vec![OpResponse::Put { prev_kv: None }],
    })
}

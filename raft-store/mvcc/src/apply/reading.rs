//! Read-only transactions, answered from a view without a log entry.
//!
//! The responses equal those of `txn`, which runs transactions from the log.

use super::txn::{Chosen, ChosenOp, choose};
use crate::db::meta::Meta;
use crate::read::{self, Keyspace};
use quorate_store::{Error as Refusal, OpResponse, Txn, TxnResponse};

/// Answers a read-only transaction from a view that stands at `meta`.
pub(crate) fn read_txn(state: Keyspace<'_>, meta: &Meta, txn: Txn) -> Result<TxnResponse, Refusal> {
    answer(state, meta, choose(state, txn)?)
}

fn answer(state: Keyspace<'_>, meta: &Meta, txn: Chosen) -> Result<TxnResponse, Refusal> {
    let Chosen { succeeded, ops } = txn;
    let answer = |op| {
        Ok(match op {
            ChosenOp::Range(request) => {
                let at = read::check(&request, meta)?;
                OpResponse::Range(state.range(&request, at, meta.revision)?)
            }
            ChosenOp::Txn(nested) => OpResponse::Txn(answer(state, meta, nested)?),
            ChosenOp::Put(_) | ChosenOp::Delete { .. } => {
                let reason = "a transaction with writes cannot run as a read".to_owned();
                return Err(Refusal::Invalid { reason });
            }
        })
    };
    let responses = ops.into_iter().map(answer).collect::<Result<_, Refusal>>()?;
    Ok(TxnResponse { revision: meta.revision, succeeded, responses })
}

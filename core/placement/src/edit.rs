//! Inserts and removes items. A call returns once the local view shows its effect.

use crate::context::Context;
use crate::keys::MAX_KEY_BYTES;
use crate::{Error, writes};
use bytes::Bytes;
use quorate_coordination::retry::{back_off, commit, retry};
use quorate_coordination::unstable::TaskFence;
use quorate_store::{Compare, CompareOp, Error as StoreError, KeyValue, Op, RangeRequest, Txn};
use quorate_types::Revision;
use std::collections::BTreeMap;

const MAX_VALUE_BYTES: usize = 1024 * 1024;
/// So many keys of the largest size fit into one request.
const CHECKS_PER_READ: usize = 256;

impl Context {
    pub(crate) async fn insert(&self, items: BTreeMap<Bytes, Bytes>) -> Result<(), Error> {
        let txns: Result<Vec<Txn>, Error> =
            items.into_iter().map(|(key, value)| self.insertion(&key, value)).collect();
        self.edit(&self.without_unchanged(txns?).await?).await
    }

    pub(crate) async fn remove(&self, key: &[u8]) -> Result<(), Error> {
        let key = self.keys.item(key);
        self.edit(&[Txn::delete(key.clone()).when(Compare::present(key))]).await
    }

    /// Asks the store, since the view may not have seen the item's last grant yet.
    pub(crate) async fn wait_for_release(&self, key: &[u8]) -> Result<(), Error> {
        let mut attempts = 0_u32;
        loop {
            let row = self.read_keys(RangeRequest::key(self.keys.item(key))).await?.pop();
            // A move turns into a grant, so it is read first.
            let mut held = self.read_keys(RangeRequest::key(self.keys.move_of(key))).await?;
            held.extend(self.read_keys(RangeRequest::prefix(self.keys.grants_of(key))).await?);
            let is_of_row = |kv: &KeyValue| {
                row.as_ref().is_some_and(|row| row.create_revision < kv.mod_revision)
            };
            if held.iter().all(is_of_row) {
                return Ok(());
            }
            attempts = attempts.saturating_add(1);
            back_off(attempts).await;
        }
    }

    pub(crate) async fn read_keys(&self, request: RangeRequest) -> Result<Vec<KeyValue>, Error> {
        Ok(retry(|| self.instance.store.range(request.clone().keys_only())).await?.kvs)
    }

    fn insertion(&self, key: &[u8], value: Bytes) -> Result<Txn, Error> {
        self.check_size("key", key.len(), MAX_KEY_BYTES)?;
        self.check_size("value", value.len(), MAX_VALUE_BYTES)?;
        let item = self.view.borrow().item(key);
        let key = self.keys.item(key);
        let mut txn = Txn::put(key.clone(), value.clone());
        // The store cannot compare the value itself if that is encrypted.
        if let Some(row) =
            item.row.as_ref().filter(|row| self.item_type.is_same(&row.value, &value))
        {
            let unchanged = Compare::mod_revision(key, row.modified);
            txn = txn.when(Compare { op: CompareOp::NotEqual, ..unchanged });
        }
        Ok(txn)
    }

    /// Leaves out the insertions whose conditions fail, which a read finds without an entry in the log.
    async fn without_unchanged(&self, txns: Vec<Txn>) -> Result<Vec<Txn>, Error> {
        self.check_editable()?;
        let (mut changed, same): (Vec<_>, Vec<_>) =
            txns.into_iter().partition(|txn| txn.compares.is_empty());
        for same in same.chunks(CHECKS_PER_READ) {
            let conditions = same
                .iter()
                .map(|txn| Op::Txn(Txn { compares: txn.compares.clone(), ..Txn::default() }));
            let read = Txn::ops(conditions);
            match retry(|| self.instance.store.txn(read.clone())).await {
                Ok(found) => {
                    let outcomes =
                        same.iter().zip(found.responses.iter().map(writes::has_succeeded));
                    changed.extend(outcomes.filter(|it| it.1).map(|it| it.0.clone()));
                }
                Err(error) if writes::is_over_limit(&error) => changed.extend_from_slice(same),
                Err(error) => return Err(error.into()),
            }
        }
        Ok(changed)
    }

    pub(crate) fn check_size(&self, part: &str, bytes: usize, limit: usize) -> Result<(), Error> {
        if bytes > limit {
            return Err(Error::invalid_input(format!(
                "a {part} of {bytes} bytes is too large for placement {}, the limit is {limit}",
                self.name
            )));
        }
        Ok(())
    }

    fn check_editable(&self) -> Result<(), Error> {
        if self.rows.is_some() {
            return Err(Error::invalid(format!(
                "the items of placement {} are the rows of a table: change them with a command",
                self.name
            )));
        }
        if self.instance.state.borrow().is_stopped {
            return Err(Error::Stopped);
        }
        self.check_shape(&self.view.borrow())
    }

    /// Commits transactions, each of which changes an item if it succeeds.
    #[quorate_macros::boxed]
    async fn edit(&self, txns: &[Txn]) -> Result<(), Error> {
        self.check_editable()?;
        let fence = TaskFence::current(self.instance.options.cluster);
        let mut left = txns;
        let mut max_ops = writes::BATCH_OPS;
        let mut written = Revision::NONE;
        while !left.is_empty() {
            let batch = writes::batch(left, max_ops);
            let (sent, rest) = left.split_at(batch.success.len());
            let batch = fence.iter().fold(batch, |batch, fence| fence.guard(batch));
            match commit(&self.instance.store, batch).await.map_err(StoreError::of_write) {
                Ok(response) if !response.succeeded => return Err(StoreError::FenceEnded.into()),
                Ok(response) if response.responses.iter().any(writes::has_succeeded) => {
                    written = response.revision;
                }
                Ok(_) => {}
                Err(StoreError::AlreadyApplied { revision }) => {
                    if sent.iter().any(|txn| txn.compares.is_empty()) {
                        written = revision;
                    }
                }
                Err(error) if writes::is_over_limit(&error) && sent.len() > 1 => {
                    max_ops = sent.len() / 2;
                    continue;
                }
                Err(error) => return Err(error.into()),
            }
            left = rest;
        }
        self.wait_for_rows(written).await
    }
}

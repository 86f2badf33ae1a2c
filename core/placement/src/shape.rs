//! Keeps a release from opening a placement whose items have another type of key.
//!
//! Invariant: the record is replaced by one that differs only while the placement has no item and no server. Those who still have
//! it open see that in their views, and fail.

use crate::Error;
use crate::context::Context;
use crate::view::View;
use quorate_codec::shape::SAMPLE_KEYS;
use quorate_coordination::retry::retry;
use quorate_store::{
    Compare, CompareOp, CompareTarget, Error as StoreError, RangeRequest, SortTarget, Txn,
};
use quorate_types::Revision;

impl Context {
    /// Checks the type of the keys, and records it. The keys of rows are checked by their table.
    pub(crate) async fn record_shape(&self) -> Result<(), Error> {
        if self.rows.is_some() {
            return Ok(());
        }
        loop {
            match retry(|| self.try_record_shape()).await {
                Ok(Ok(false)) => {}
                // Placements have to work in a full store, and the view reports an item that cannot be decrypted.
                Ok(Ok(true)) | Err(StoreError::NoSpace | StoreError::Invalid { .. }) => {
                    return Ok(());
                }
                Ok(Err(difference)) => return Err(mismatch(&self.name, &difference)),
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Fails if another release has recorded another type since this one has opened the placement.
    pub(crate) fn check_shape(&self, view: &View) -> Result<(), Error> {
        view.mismatch.as_ref().map_or(Ok(()), |difference| Err(mismatch(&self.name, difference)))
    }

    /// Returns false if something has changed meanwhile.
    async fn try_record_shape(&self) -> Result<Result<bool, String>, StoreError> {
        let Self { keys, instance, .. } = self;
        let store = &instance.store;
        let key_type = &self.item_type.key_type;
        let stored = store.range(RangeRequest::key(keys.shape.clone())).await?;
        let record = stored.kvs.first().map(|kv| &kv.value[..]);
        if record.is_some_and(|record| key_type.is_current(record)) {
            return Ok(Ok(true));
        }
        let first = RangeRequest::prefix(keys.items.clone()).limit(SAMPLE_KEYS);
        let last = first.clone().sorted(SortTarget::Key, true);
        let mut items = store.range(first).await?.kvs;
        if items.len() == SAMPLE_KEYS {
            items.extend(store.range(last).await?.kvs);
        }
        let difference = record.and_then(|record| key_type.difference(record));
        if let Some(difference) = &difference
            && store.range(RangeRequest::prefix(keys.servers.clone()).count_only()).await?.count > 0
        {
            return Ok(Err(difference.clone()));
        }
        let sample: Vec<_> = items.iter().map(|kv| &kv.key[keys.items.len()..]).collect();
        // Others may be about to insert variants that this release lacks, so the record keeps them even without items.
        let admitted = if sample.is_empty() && difference.is_none() {
            key_type.admit_checked(record)
        } else {
            key_type.admit(record, &sample)
        };
        let admitted = match admitted {
            Ok(admitted) if record == Some(admitted.as_bytes()) => return Ok(Ok(true)),
            Ok(admitted) => admitted,
            Err(difference) => return Ok(Err(difference)),
        };
        let modified = stored.kvs.first().map_or(Revision::NONE, |kv| kv.mod_revision);
        let mut txn = Txn::put(keys.shape.clone(), admitted)
            .when(Compare::mod_revision(keys.shape.clone(), modified));
        if difference.is_some() {
            let none = CompareTarget::CreateRevision(Revision::NONE);
            txn = txn.when(crate::writes::all(keys.items.clone(), CompareOp::Equal, none));
        }
        Ok(Ok(store.txn(txn).await?.succeeded))
    }
}

fn mismatch(placement: &str, difference: &str) -> Error {
    Error::invalid(format!(
        "the keys of placement {placement} have another type: {difference}. Keep the former type \
         for this placement, and move its items to one with a new name"
    ))
}

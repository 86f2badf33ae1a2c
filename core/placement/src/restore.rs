//! What a restore means for ownership.
//!
//! The grants in a backup may have been replaced by later ones, and the owners of those work on
//! until their leases end. So the former are deleted, and nothing is granted until the latter are over.

use crate::keys::{HOLD, INSTANCES, RESTORED};
use crate::{Options, writes};
use bytes::{Buf, Bytes};
use quorate_store::{Compare, Error, RangeRequest, SharedStore, Txn};
use quorate_types::{LeaseId, Revision};

/// Does nothing if it has been done since the restore. It can be repeated after a failure at any
/// step, and several instances can run it at once.
pub(crate) async fn void_grants(store: &SharedStore, options: &Options) -> Result<(), Error> {
    let found = store.range(RangeRequest::key(RESTORED)).await?;
    let done_at = found.kvs.first().map_or(Revision::NONE, |kv| kv.mod_revision);
    if done_at >= options.restored_at {
        return Ok(());
    }
    let mut records = store.range(RangeRequest::prefix(INSTANCES)).await?.kvs;
    records.retain(|record| record.create_revision < options.restored_at);

    let mut longest = options.lease;
    for record in &records {
        if let Some(lease) = unless_expired(store.lease_time_to_live(record.lease).await)? {
            longest = longest.max(lease.granted);
        }
    }
    let lease = store.lease_grant(LeaseId::NONE, longest).await?.id;
    // A hold from after the restore stays: its writer may have seen leases that are revoked by now.
    let hold = Txn::ops([writes::put(HOLD.into(), Bytes::new(), lease)])
        .when(writes::all_older(HOLD.into(), options.restored_at))
        .when(Compare::mod_revision(RESTORED, done_at));
    store.txn(hold).await?;

    for record in &records {
        unless_expired(store.lease_revoke(record.lease).await)?;
    }
    // A member whose clock is behind may not know the offset of an earlier restore.
    let offset = options.epoch_offset.max(epoch_offset(store).await?);
    let done = Txn::put(RESTORED, offset.to_be_bytes().to_vec());
    store.txn(done.when(Compare::mod_revision(RESTORED, done_at))).await?;
    tracing::info!("the cluster was restored, so no item gets an owner for {longest:?}");
    Ok(())
}

/// The offset that [`void_grants`] has recorded for all instances.
pub(crate) async fn epoch_offset(store: &SharedStore) -> Result<i64, Error> {
    let recorded = store.range(RangeRequest::key(RESTORED)).await?.kvs.pop();
    Ok(recorded.and_then(|mut kv| kv.value.try_get_i64().ok()).unwrap_or(0))
}

fn unless_expired<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(Error::LeaseNotFound(_)) => Ok(None),
        other => other.map(Some),
    }
}

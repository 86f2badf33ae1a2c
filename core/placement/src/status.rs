//! What owners report about their items.
//!
//! Invariant: a status exists only while its grant does. It is written under the grant's fence,
//! attached to the same lease, and deleted by the write that releases the grant.

use crate::context::Context;
use crate::keys::PRIMARY;
use crate::{Error, Grant, writes};
use bytes::Bytes;
use quorate_coordination::retry::{commit, retry};
use quorate_store::{Error as StoreError, RangeRequest, Txn};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

const MAX_STATUS_BYTES: usize = 64 * 1024;

/// What a current owner of an item has last given to [`Grant::set_status`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Status<S> {
    /// The name of the owner.
    pub instance: String,
    /// The number of its replica, from 0.
    pub replica: usize,
    /// Whether it was set with the grant of the primary's role.
    pub is_primary: bool,
    /// The epoch of the grant.
    pub epoch: u64,
    /// The application's value.
    pub value: S,
}

impl Context {
    pub(crate) async fn set_status<S: Serialize + DeserializeOwned>(
        &self,
        key: Bytes,
        grant: &Grant,
        value: S,
    ) -> Result<(), Error> {
        let encoded = quorate_codec::to_vec(&Status {
            instance: self.instance.options.info.name.clone(),
            replica: grant.replica(),
            is_primary: key.ends_with(&[PRIMARY]),
            epoch: grant.epoch(),
            value,
        })?;
        self.check_size("status", encoded.len(), MAX_STATUS_BYTES)?;
        let put = writes::put(key, encoded.into(), grant.stored().lease);
        match commit(&self.instance.store, grant.fence().guard(Txn::ops([put]))).await {
            Ok(response) if response.succeeded => Ok(()),
            Err(StoreError::AlreadyApplied { .. }) => Ok(()),
            Ok(_) | Err(StoreError::LeaseNotFound(_)) => Err(Error::Fenced),
            Err(error) => Err(error.into()),
        }
    }

    pub(crate) async fn statuses<S: DeserializeOwned>(
        &self,
        item: &[u8],
    ) -> Result<Vec<Status<S>>, Error> {
        let request = RangeRequest::prefix(self.keys.statuses_of(item));
        let found = retry(|| self.instance.store.range(request.clone())).await?;
        found.kvs.iter().map(|kv| Ok(quorate_codec::from_slice(&kv.value)?)).collect()
    }
}

//! What instances say about themselves: once for the cluster, and once for each placement that they serve.
//!
//! A record is stored under its lease, not its name. A restarted instance therefore never touches
//! what its predecessor holds, which may still be running.

use crate::{InstanceInfo, keys, writes};
use bytes::Bytes;
use quorate_seams::Monotonic;
use quorate_store::{Compare, KeyValue, Op, Txn};
use quorate_types::{LeaseId, Revision};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Clone)]
pub(crate) struct Record {
    pub(crate) info: Arc<InstanceInfo>,
    pub(crate) lease: LeaseId,
    pub(crate) created: Revision,
    pub(crate) modified: Revision,
    /// When this instance first saw it.
    pub(crate) seen: Monotonic,
}

#[derive(Clone, Default)]
pub(crate) struct Records(BTreeMap<LeaseId, Record>);

impl Records {
    /// Takes the change of a key. Returns the instance, if its record is new or gone.
    pub(crate) fn apply(
        &mut self,
        key: &[u8],
        kv: Option<&KeyValue>,
        now: Monotonic,
    ) -> Option<Arc<InstanceInfo>> {
        let (_, lease) = keys::split_lease(key)?;
        let old = self.0.remove(&lease);
        let Some((kv, info)) = kv.and_then(|kv| Some((kv, decode::<Arc<InstanceInfo>>(kv)?)))
        else {
            return old.map(|old| old.info);
        };
        let record = Record {
            info: info.clone(),
            lease,
            created: kv.create_revision,
            modified: kv.mod_revision,
            seen: old.as_ref().map_or(now, |old| old.seen),
        };
        self.0.insert(lease, record);
        old.is_none().then_some(info)
    }

    pub(crate) fn get(&self, lease: LeaseId) -> Option<&Record> {
        self.0.get(&lease)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Record> {
        self.0.values()
    }

    pub(crate) fn named(&self, name: &str) -> impl Iterator<Item = &Record> {
        self.iter().filter(move |record| record.info.name == name)
    }

    /// The newest record of each name.
    pub(crate) fn by_name(&self) -> BTreeMap<&str, &Record> {
        let mut newest = BTreeMap::new();
        for record in self.iter() {
            let known = newest.entry(record.info.name.as_str()).or_insert(record);
            if known.created < record.created {
                *known = record;
            }
        }
        newest
    }

    /// [`Revision::NONE`] if the lease has no record.
    pub(crate) fn revision_of(&self, lease: LeaseId) -> Revision {
        self.get(lease).map_or(Revision::NONE, |record| record.modified)
    }

    /// The transaction that makes the record of a lease what it should be, unless it already is.
    pub(crate) fn correction(
        &self,
        key: &Bytes,
        lease: LeaseId,
        wanted: Option<&InstanceInfo>,
    ) -> Option<Txn> {
        if self.get(lease).map(|record| &*record.info) == wanted {
            return None;
        }
        let op = match wanted {
            Some(info) => writes::put(key.clone(), encode(info), lease),
            None => Op::delete(key.clone()),
        };
        Some(Txn::ops([op]).when(Compare::mod_revision(key.clone(), self.revision_of(lease))))
    }
}

/// Encodes a value of this crate's own.
pub(crate) fn encode<T: Serialize + DeserializeOwned>(value: &T) -> Bytes {
    quorate_codec::to_vec(value).expect("a flat struct of strings and integers").into()
}

pub(crate) fn decode<T: DeserializeOwned>(kv: &KeyValue) -> Option<T> {
    quorate_codec::from_slice(&kv.value)
        .inspect_err(|error| tracing::error!(key = ?kv.key, %error, "ignoring an unreadable key"))
        .ok()
}

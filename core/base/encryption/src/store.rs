//! A store that encrypts values when they are written and decrypts them when they are read.

use futures::StreamExt;
use quorate_auth::encryption::{Encryption, EncryptionError, SALT_BYTES, is_sealed};
use quorate_macros::async_impl;
use quorate_seams::SharedRandom;
use quorate_store::join::{JoinRequest, JoinResponse};
use quorate_store::{
    CompareTarget, Error, Event, KeyValue, Op, OpResponse, RangeRequest, RangeResponse,
    SharedStore, Store, Txn, TxnResponse, WatchBatch, WatchRequest, WatchStream,
};
use std::sync::Arc;

/// Encrypts what is written, and decrypts what is read. Encrypted values cannot be compared: equal values are encrypted
/// differently.
#[derive(Debug)]
pub struct EncryptedStore {
    store: SharedStore,
    with: Arc<Encryption>,
    random: SharedRandom,
}

/// Encrypts a value; `None` if the configuration does not encrypt this key.
pub fn seal(with: &Encryption, random: &SharedRandom, key: &[u8], value: &[u8]) -> Option<Vec<u8>> {
    if !with.seals_key(key) {
        return None;
    }
    let mut salt = [0; SALT_BYTES];
    for part in salt.chunks_mut(8) {
        part.copy_from_slice(&random.next_u64().to_ne_bytes());
    }
    with.seal(key, value, &salt)
}

pub(crate) fn seal_txn(
    with: &Encryption,
    random: &SharedRandom,
    txn: &mut Txn,
) -> Result<(), Error> {
    for compare in &txn.compares {
        let is_value = matches!(compare.target, CompareTarget::Value(_));
        if is_value && with.seals_key(compare.range.start()) {
            let reason = "encrypted values cannot be compared: compare revisions";
            return Err(Error::Invalid { reason: reason.to_owned() });
        }
    }
    for op in txn.success.iter_mut().chain(&mut txn.failure) {
        match op {
            Op::Put(put) if !put.ignore_value => {
                if let Some(value) = seal(with, random, &put.key, &put.value) {
                    put.value = value.into();
                }
            }
            Op::Txn(nested) => seal_txn(with, random, nested)?,
            _ => {}
        }
    }
    Ok(())
}

pub(crate) fn unreadable(error: &EncryptionError) -> Error {
    Error::Invalid { reason: error.to_string() }
}

fn open(with: &Encryption, kv: &mut KeyValue) -> Result<(), Error> {
    if let Some(value) = with.open(&kv.key, &kv.value).map_err(|error| unreadable(&error))? {
        kv.value = value.into();
    }
    Ok(())
}

fn open_range(with: &Encryption, response: &mut RangeResponse) -> Result<(), Error> {
    response.kvs.iter_mut().try_for_each(|kv| open(with, kv))
}

pub(crate) fn open_txn(with: &Encryption, response: &mut TxnResponse) -> Result<(), Error> {
    response.responses.iter_mut().try_for_each(|response| match response {
        OpResponse::Range(found) => open_range(with, found),
        OpResponse::Put { prev_kv } => prev_kv.iter_mut().try_for_each(|kv| open(with, kv)),
        OpResponse::Delete { prev_kvs, .. } => {
            prev_kvs.iter_mut().try_for_each(|kv| open(with, kv))
        }
        OpResponse::Txn(nested) => open_txn(with, nested),
        _ => Ok(()),
    })
}

/// All watchers share the events, so a batch is only copied if it contains encrypted values.
fn open_batch(with: &Encryption, batch: WatchBatch) -> Result<WatchBatch, Error> {
    let sealed = |kv: &KeyValue| is_sealed(&kv.value);
    let concerned = |event: &Event| sealed(&event.kv) || event.prev_kv.as_ref().is_some_and(sealed);
    if !batch.events.iter().any(concerned) {
        return Ok(batch);
    }
    let mut events: Vec<Event> = batch.events.to_vec();
    for event in &mut events {
        open(with, &mut event.kv)?;
        event.prev_kv.iter_mut().try_for_each(|kv| open(with, kv))?;
    }
    Ok(WatchBatch { events: events.into(), ..batch })
}

impl EncryptedStore {
    /// Wraps a store. `random` provides the salt of each value.
    pub fn new(store: SharedStore, with: Arc<Encryption>, random: SharedRandom) -> Self {
        Self { store, with, random }
    }
}

#[async_impl]
impl quorate_store::wrapper::StoreWrapper for EncryptedStore {
    fn inner(&self) -> &dyn Store {
        &*self.store
    }

    async fn range(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        let mut response = self.store.range(request).await?;
        open_range(&self.with, &mut response)?;
        Ok(response)
    }

    async fn page(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        let mut response = self.store.page(request).await?;
        open_range(&self.with, &mut response)?;
        Ok(response)
    }

    /// The entries of indexes are never encrypted, so the inner store can follow them.
    async fn read_join(&self, request: JoinRequest) -> Result<JoinResponse, Error> {
        let mut response = self.store.read_join(request).await?;
        open_range(&self.with, &mut response.range)?;
        for kv in response.keys.iter_mut().chain(&mut response.rows) {
            open(&self.with, kv)?;
        }
        Ok(response)
    }

    async fn txn(&self, mut txn: Txn) -> Result<TxnResponse, Error> {
        seal_txn(&self.with, &self.random, &mut txn)?;
        let mut response = self.store.txn(txn).await?;
        open_txn(&self.with, &mut response)?;
        Ok(response)
    }

    async fn watch(&self, request: WatchRequest) -> Result<WatchStream, Error> {
        let with = Arc::clone(&self.with);
        let batches = self.store.watch(request).await?;
        Ok(batches.map(move |batch| open_batch(&with, batch?)).boxed())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_seams::{SeededRandom, SystemClock};
    use quorate_store::{Compare, CompareOp, KeyRange, MemoryStore, PutOp};
    use quorate_types::Revision;
    use serde_json::json;

    const KEY: &str = "/registry/core/secrets/default/door";

    fn store() -> (Arc<MemoryStore>, EncryptedStore) {
        let config = json!({
            "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
            "resources": [{ "resources": ["secrets"], "providers": [{ "aesgcm": { "keys": [
                { "name": "one", "secret": "c2VjcmV0IGlzIHNlY3VyZQ==" }] } }] }],
        });
        let plain = MemoryStore::new(SystemClock::shared());
        let with = Arc::new(Encryption::parse(&config).unwrap());
        let random = Arc::new(SeededRandom::new(7));
        (plain.clone(), EncryptedStore::new(plain, with, random))
    }

    #[tokio::test]
    async fn writes_are_encrypted_and_reads_and_watches_decrypted() {
        let (plain, store) = store();
        let watch = WatchRequest::new(KeyRange::prefix("/registry/")).with_prev_kv();
        let mut events = store.watch(watch).await.unwrap();
        store.txn(Txn::put(KEY, "one")).await.unwrap();
        let put = PutOp { key: KEY.into(), value: "two".into(), prev_kv: true, ..PutOp::default() };
        let nested = Txn::ops([Op::Put(put), Op::put("/registry/core/pods/a/b", "pod")]);
        let answer = store.txn(Txn::ops([Op::Txn(nested)])).await.unwrap();
        let OpResponse::Txn(nested) = &answer.responses[0] else { panic!("{answer:?}") };
        let OpResponse::Put { prev_kv: Some(before) } = &nested.responses[0] else { panic!() };
        assert_eq!(before.value, "one");

        for at in [1, 2] {
            let stored = plain.range(RangeRequest::key(KEY).at(Revision(at + 1))).await.unwrap();
            assert!(is_sealed(&stored.kvs[0].value));
        }
        assert_eq!(store.range(RangeRequest::key(KEY)).await.unwrap().kvs[0].value, "two");
        let mut seen = Vec::new();
        while seen.len() < 3 {
            let batch = events.next().await.unwrap().unwrap();
            seen.extend(batch.events.iter().map(|event| event.kv.value.clone()));
        }
        assert_eq!(seen, ["one", "two", "pod"]);
    }

    #[tokio::test]
    async fn sealed_values_are_not_compared() {
        let (_, store) = store();
        let target = CompareTarget::Value("one".into());
        let range = KeyRange::Key(KEY.into());
        let equal = Compare { range, op: CompareOp::Equal, target };
        let refused = store.txn(Txn::put(KEY, "two").when(equal)).await.unwrap_err().to_string();
        assert!(refused.contains("compare revisions"), "{refused}");
    }
}

//! Rewrites values that do not match the configuration, encrypted with the current key.
//!
//! Invariants: rewriting never changes the content of a value; if a value changes meanwhile, it is skipped, because
//! that write is a change of its own.

use super::agreement::Stored;
use super::start::KEY_CHECK;
use super::store::{seal, unreadable};
use futures::StreamExt;
use futures::stream::SelectAll;
use quorate_auth::encryption::{Encryption, EncryptionError, MACHINES_PREFIX};
use quorate_seams::{Seams, timeout};
use quorate_store::{
    Compare, Error, Event, EventKind, KeyRange, KeyValue, Op, PutOp, RangeRequest, SharedStore,
    Txn, WatchRequest,
};
use serde::{Deserialize, Serialize};
use std::slice::from_ref;
use std::sync::Arc;
use std::time::Duration;

/// The key that records where encrypted values may be.
const MARKER: &str = "/quorate/encryption";
/// The target by which log filters select these messages.
const LOG_TARGET: &str = "quorate::encryption::rewrite";
/// The newest format of encrypted values that this program reads, and the one that it writes.
const FORMAT: u32 = 1;
/// The number of values that are read at once.
const PAGE_SIZE: usize = 200;
/// Rewriting a machine's keys makes its commands in flight run again. So a pause follows, this many times as long.
const PAUSE_FACTOR: u32 = 3;
/// How soon an idle rewrite notices that the configuration covers more keys.
const RECHECK_INTERVAL: Duration = Duration::from_secs(30);
/// Pause before the next attempt.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// The record of which keys may have encrypted values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Marker {
    /// The newest format of encrypted values.
    format: u32,
    prefixes: Vec<String>,
}

impl Marker {
    /// Reads the record; `None` if no value is encrypted.
    pub async fn read(store: &SharedStore) -> Result<Option<Self>, Error> {
        let found = store.range(RangeRequest::key(MARKER)).await?;
        found.kvs.first().map(|kv| Self::parse(&kv.value)).transpose()
    }

    fn parse(text: &[u8]) -> Result<Self, Error> {
        let marker: Self = serde_json::from_slice(text).map_err(|error| malformed(&error))?;
        let found = marker.format;
        if found > FORMAT {
            let reason = format!(
                "{MARKER} has format {found}, but this program reads format {FORMAT}: use the version that wrote it"
            );
            return Err(Error::Invalid { reason });
        }
        Ok(marker)
    }

    /// The prefixes of the keys that may have encrypted values.
    pub(crate) fn prefixes(&self) -> &[String] {
        &self.prefixes
    }

    /// Adds the keys that a configuration encrypts.
    pub async fn announce(store: &SharedStore, with: &Encryption) -> Result<(), Error> {
        loop {
            let txn = Self::announce_in(Txn::default(), store, with).await?;
            if txn.success.is_empty() || store.txn(txn).await?.succeeded {
                return Ok(());
            }
        }
    }

    /// Makes that a part of a transaction, which then fails if another member changes the record first.
    pub(crate) async fn announce_in(
        mut txn: Txn,
        store: &SharedStore,
        with: &Encryption,
    ) -> Result<Txn, Error> {
        if !with.seals() {
            return Ok(txn);
        }
        let before = Self::read(store).await?;
        let mut prefixes = with.prefixes();
        prefixes.extend(before.iter().flat_map(|marker| marker.prefixes.iter().cloned()));
        prefixes.sort_unstable();
        prefixes.dedup();
        let next = Self { format: FORMAT, prefixes };
        if before.as_ref() != Some(&next) {
            txn.success.push(Op::put(MARKER, next.text()?));
        }
        Ok(txn.when(Self::unchanged(before.as_ref())?))
    }

    /// Replaces the record; `false` if another member has changed it meanwhile.
    async fn replace(
        store: &SharedStore,
        before: Option<Self>,
        next: Option<Self>,
    ) -> Result<bool, Error> {
        let write = match &next {
            Some(next) => Txn::put(MARKER, next.text()?),
            None => Txn::delete(MARKER),
        };
        Ok(store.txn(write.when(Self::unchanged(before.as_ref())?)).await?.succeeded)
    }

    fn unchanged(before: Option<&Self>) -> Result<Compare, Error> {
        let Some(before) = before else { return Ok(Compare::absent(MARKER)) };
        let target = quorate_store::CompareTarget::Value(before.text()?.into());
        Ok(Compare { target, ..Compare::absent(MARKER) })
    }

    fn text(&self) -> Result<Vec<u8>, Error> {
        serde_json::to_vec(self).map_err(|error| malformed(&error))
    }
}

fn malformed(error: &serde_json::Error) -> Error {
    Error::Invalid { reason: format!("{MARKER} cannot be read: {error}") }
}

/// Rewrites all values that do not match the configuration, and then those that other servers write: until they have
/// the same configuration, they encrypt with a former key. Runs until it is dropped.
pub async fn rewrite_all(store: SharedStore, with: Arc<Encryption>, seams: Seams) {
    loop {
        if let Err(error) = keep_current(&store, &with, &seams).await {
            tracing::warn!(target: LOG_TARGET, %error, "cannot re-encrypt all stored values, retrying");
        }
        seams.clock.sleep(RETRY_INTERVAL).await;
    }
}

/// Returns when a watch fails, all have ended, or the configuration has begun to cover the keys of the application.
async fn keep_current(store: &SharedStore, with: &Encryption, seams: &Seams) -> Result<(), Error> {
    let mut changes = SelectAll::new();
    let covered = with.covers_application();
    for range in concerned(store, with).await? {
        let request = WatchRequest::new(range).without(EventKind::Delete);
        changes.push(store.watch(request).await?);
    }
    let count = once(store, with, seams).await?;
    if count > 0 {
        tracing::info!(target: LOG_TARGET, count, "re-encrypted stored values to match the configuration");
    }
    while covered == with.covers_application() {
        let batch = match timeout(&*seams.clock, RECHECK_INTERVAL, changes.next()).await {
            Some(Some(batch)) => batch?,
            Some(None) => break,
            None => continue,
        };
        let is_former = |event: &&Event| !with.is_current(&event.kv.key, &event.kv.value);
        for event in batch.events.iter().filter(is_former) {
            rewrite(store, with, seams, from_ref(&event.kv)).await?;
        }
    }
    Ok(())
}

/// All keys that have encrypted values, or should have. Those of the application come first, so that [`KEY_CHECK`] is last.
async fn concerned(store: &SharedStore, with: &Encryption) -> Result<Vec<KeyRange>, Error> {
    let marker = Marker::read(store).await?;
    let mut prefixes = with.prefixes();
    prefixes.extend(marker.into_iter().flat_map(|marker| marker.prefixes));
    prefixes.sort_unstable();
    prefixes.dedup();
    let application =
        [KeyRange::Span("\0".into(), "/quorate/".into()), KeyRange::From("/quorate0".into())];
    let application = with.covers_application().then_some(application).into_iter().flatten();
    Ok(application.chain(prefixes.into_iter().map(KeyRange::prefix)).collect())
}

/// Makes one pass, and returns the number of values that were rewritten.
async fn once(store: &SharedStore, with: &Encryption, seams: &Seams) -> Result<u64, Error> {
    let before = Marker::read(store).await?;
    let mut count = 0;
    let mut failure = None;
    for range in concerned(store, with).await? {
        if failure.is_some() && range.start() == KEY_CHECK {
            continue;
        }
        let mut pages = Outdated::within(range.clone());
        while let Some(kvs) = pages.next(store, with).await? {
            let begun = seams.clock.now();
            match rewrite_page(store, with, seams, &kvs).await {
                Ok(written) => count += written,
                Err(error) if error.is_transient() => return Err(error),
                Err(error) => failure = Some(error),
            }
            if range.start() == MACHINES_PREFIX {
                seams.clock.sleep(PAUSE_FACTOR * (seams.clock.now() - begun)).await;
            }
        }
    }
    if let Some(failure) = failure {
        return Err(failure);
    }
    let next = with.seals().then(|| Marker { format: FORMAT, prefixes: with.prefixes() });
    if before != next {
        // This does nothing if another member has changed the record meanwhile.
        Marker::replace(store, before, next).await?;
    }
    Ok(count)
}

/// How many stored values do not have the form that this configuration writes; at least one while the cluster writes with other
/// keys. It reads them all, so `store` must be the one that does not decrypt.
///
/// # Errors
/// The store failed.
pub async fn count_outdated(store: &SharedStore, with: &Encryption) -> Result<u64, Error> {
    let at_least = u64::from(!Stored::read(store).await?.follows(with));
    let mut count = 0;
    for range in concerned(store, with).await? {
        let mut pages = Outdated::within(range.clone());
        while let Some(kvs) = pages.next(store, with).await? {
            count += kvs.len() as u64;
        }
    }
    Ok(count.max(at_least))
}

/// Why the first stored value that a configuration cannot decrypt fails. It also looks below further prefixes.
pub(crate) async fn first_unreadable(
    store: &SharedStore,
    with: &Encryption,
    further: impl IntoIterator<Item = &String>,
) -> Result<Option<EncryptionError>, Error> {
    let mut ranges = concerned(store, with).await?;
    let further = further.into_iter().cloned().map(KeyRange::prefix);
    ranges.extend(Vec::from_iter(further.filter(|range| !ranges.contains(range))));
    // To this one every encrypted value is outdated, even if it has the name of a current key but another secret.
    let plaintext = Encryption::of_prefixes(&[], &[]);
    for range in ranges {
        let mut pages = Outdated::within(range.clone());
        while let Some(kvs) = pages.next(store, &plaintext).await? {
            if let Some(error) = kvs.iter().find_map(|kv| with.open(&kv.key, &kv.value).err()) {
                return Ok(Some(error));
            }
        }
    }
    Ok(None)
}

/// Reads the values that do not match the configuration, in pages that are not empty.
struct Outdated {
    unread: Option<RangeRequest>,
}

impl Outdated {
    fn within(range: KeyRange) -> Self {
        Self { unread: Some(RangeRequest::new(range).limit(PAGE_SIZE)) }
    }

    async fn next(
        &mut self,
        store: &SharedStore,
        with: &Encryption,
    ) -> Result<Option<Vec<KeyValue>>, Error> {
        while let Some(request) = self.unread.take() {
            let mut page = store.page(request.clone()).await?;
            if page.more {
                self.unread = page.kvs.last().map(|last| after(&request, &last.key));
            }
            page.kvs.retain(|kv| !with.is_current(&kv.key, &kv.value));
            if !page.kvs.is_empty() {
                return Ok(Some(page.kvs));
            }
        }
        Ok(None)
    }
}

/// The rest of a range after this key.
fn after(request: &RangeRequest, last: &[u8]) -> RangeRequest {
    let start = [last, &[0]].concat().into();
    let range = match request.range.end() {
        Some(end) => KeyRange::Span(start, end),
        None => KeyRange::From(start),
    };
    RangeRequest { range, ..request.clone() }
}

/// Rewrites values in few transactions, and returns how many. One that fails, because it is too large or because of one of
/// its values, is split in halves.
async fn rewrite_page(
    store: &SharedStore,
    with: &Encryption,
    seams: &Seams,
    kvs: &[KeyValue],
) -> Result<u64, Error> {
    let mut count = 0;
    let mut failure = None;
    let mut batches = vec![kvs];
    while let Some(batch) = batches.pop() {
        match rewrite(store, with, seams, batch).await {
            Ok(true) => count += batch.len() as u64,
            Err(error) if error.is_transient() => return Err(error),
            _ if batch.len() > 1 => batches.extend(batch.chunks(batch.len().div_ceil(2))),
            Ok(false) => {}
            Err(error) => failure = Some(error),
        }
    }
    failure.map_or(Ok(count), Err)
}

/// Rewrites values in one transaction; `false` if one has changed meanwhile.
async fn rewrite(
    store: &SharedStore,
    with: &Encryption,
    seams: &Seams,
    kvs: &[KeyValue],
) -> Result<bool, Error> {
    let mut txn = Txn::ops([]);
    for kv in kvs {
        let opened = with.open(&kv.key, &kv.value).map_err(|error| unreadable(&error))?;
        let plain = opened.unwrap_or_else(|| kv.value.to_vec());
        let value = seal(with, &seams.random, &kv.key, &plain).unwrap_or(plain).into();
        let put = PutOp { key: kv.key.clone(), value, ignore_lease: true, ..PutOp::default() };
        txn.success.push(Op::Put(put));
        txn.compares.push(Compare::mod_revision(kv.key.clone(), kv.mod_revision));
    }
    Ok(store.txn(txn).await?.succeeded)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_seams::spawn;
    use quorate_store::MemoryStore;
    use serde_json::{Value, json};

    const KEY: &str = "/registry/core/secrets/default/door";

    fn with(names: &[&str]) -> Encryption {
        let key = |name: &&str| json!({ "name": name, "secret": "c2VjcmV0IGlzIHNlY3VyZQ==" });
        let keys: Vec<Value> = names.iter().map(key).collect();
        let config = json!({
            "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
            "resources": [{ "resources": ["secrets"], "providers": [{ "aesgcm": { "keys": keys } }] }],
        });
        Encryption::parse(&config).unwrap()
    }

    #[tokio::test]
    async fn values_written_with_an_old_key_are_rewritten() {
        let (seams, former, next) = (Seams::system(), with(&["old"]), with(&["new", "old"]));
        let (store, next) = (MemoryStore::new(seams.clock.clone()), Arc::new(next));
        let store: SharedStore = store;
        let _rewriting = spawn(rewrite_all(store.clone(), Arc::clone(&next), seams.clone()));
        for value in ["first", "second"] {
            let sealed = seal(&former, &seams.random, KEY.as_bytes(), value.as_bytes()).unwrap();
            store.txn(Txn::put(KEY, sealed)).await.unwrap();
            let current = loop {
                let found = store.range(RangeRequest::key(KEY)).await.unwrap();
                let stored = found.kvs[0].value.clone();
                if next.is_current(KEY.as_bytes(), &stored) {
                    break stored;
                }
                tokio::task::yield_now().await;
            };
            assert_eq!(next.open(KEY.as_bytes(), &current).unwrap().unwrap(), value.as_bytes());
        }
    }

    #[test]
    fn a_marker_of_a_newer_format_is_refused_by_name() {
        let marker = |format: u32| {
            let marker = Marker { format, prefixes: vec!["/registry/core/secrets/".to_owned()] };
            Marker::parse(&serde_json::to_vec(&marker).unwrap())
        };
        assert_eq!(marker(FORMAT).unwrap().prefixes, ["/registry/core/secrets/"]);
        let error = marker(9).unwrap_err().to_string();
        assert!(error.contains(MARKER) && error.contains("format 9"), "{error}");
    }
}

//! Puts encryption in front of the store of an instance, whether that is a member or not.

use crate::{EncryptedStore, Encryption, Error, Marker, rewrite_all};
use quorate_coordination::while_leading;
use quorate_seams::{Seams, Task, spawn};
use quorate_store::{Compare, RangeRequest, SharedStore, Txn};
use std::sync::Arc;

/// An encrypted value by which an instance checks its keys. It sorts after all others, so a rewrite reaches it last, and a
/// former key is required until the rewrite is complete.
pub(crate) const KEY_CHECK: &str = "/quorate/rewritten";

/// Checks that the keys fit the store, and returns the store that encrypts and decrypts with them. Call it at every start,
/// also without keys. Keep the task: while this instance leads, it rewrites values that were written with other keys.
///
/// # Errors
/// [`Error::NoKeys`], [`Error::WrongKeys`], or the store failed.
pub async fn start(
    raw: SharedStore,
    with: Option<Arc<Encryption>>,
    seams: &Seams,
) -> Result<(SharedStore, Task<()>), Error> {
    let Some(with) = with else {
        if Marker::read(&raw).await?.is_some() {
            return Err(Error::NoKeys);
        }
        return Ok((raw, spawn(async {})));
    };
    let store: SharedStore =
        Arc::new(EncryptedStore::new(Arc::clone(&raw), Arc::clone(&with), seams.random.clone()));
    Marker::announce(&raw, &with).await?;
    loop {
        if let Some(kv) = raw.range(RangeRequest::key(KEY_CHECK)).await?.kvs.first() {
            with.open(&kv.key, &kv.value).map_err(Error::WrongKeys)?;
            break;
        }
        store.txn(Txn::put(KEY_CHECK, "").when(Compare::absent(KEY_CHECK))).await?;
    }
    let seams = seams.clone();
    let rewriting = while_leading(Arc::clone(&raw), move |_| {
        rewrite_all(Arc::clone(&raw), Arc::clone(&with), seams.clone())
    });
    Ok((store, rewriting))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{EncryptionKey, Keyring, count_outdated};
    use quorate_store::{MemoryStore, Op};
    use std::time::Duration;

    const ROWS: &str = "/quorate/machines/a/tables/b/";

    async fn open(raw: &SharedStore, keys: &Keyring) -> Result<(SharedStore, Task<()>), Error> {
        start(raw.clone(), Some(Arc::new(keys.to_encryption())), &Seams::system()).await
    }

    async fn rewrite(raw: &SharedStore, keys: &Keyring) {
        let with = keys.to_encryption();
        assert!(count_outdated(raw, &with).await.unwrap() >= 250);
        let (store, rewriting) = open(raw, keys).await.unwrap();
        let clock = Seams::system().clock;
        let done = async {
            while count_outdated(raw, &with).await.unwrap() > 0 {
                clock.sleep(Duration::from_millis(10)).await;
            }
        };
        quorate_seams::timeout(&*clock, Duration::from_secs(120), done).await.unwrap();
        rewriting.stop().await;
        let rows = store.range(RangeRequest::prefix(ROWS)).await.unwrap().kvs;
        assert_eq!(rows.iter().filter(|kv| kv.value == "row").count(), 250);
    }

    #[tokio::test]
    async fn a_key_is_required_from_its_first_use_until_its_values_are_rewritten() {
        let seams = Seams::system();
        let raw: SharedStore = MemoryStore::new(seams.clock.clone());
        raw.txn(Txn::ops((0..250).map(|at| Op::put(format!("{ROWS}{at}"), "row")))).await.unwrap();
        let old = EncryptionKey::generate();
        let new = EncryptionKey::generate();
        let only_new = Keyring::new(new.clone());

        rewrite(&raw, &old.clone().into()).await;
        assert!(matches!(start(raw.clone(), None, &seams).await, Err(Error::NoKeys)));
        assert!(open(&raw, &only_new).await.unwrap_err().to_string().contains(&old.id()));

        rewrite(&raw, &only_new.clone().and(old)).await;
        assert!(open(&raw, &only_new).await.is_ok());

        rewrite(&raw, &Keyring::plaintext().and(new)).await;
        assert!(start(raw, None, &seams).await.is_ok());
    }
}

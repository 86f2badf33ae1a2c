//! Puts encryption in front of the store of an instance, whether that is a member or not.

use crate::{Encryption, Error, Participant};
use quorate_coordination::unstable::Presence;
use quorate_seams::{Seams, Task, spawn};
use quorate_store::{Compare, RangeRequest, SharedStore, Txn};
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

/// How long the announcement of a caller without a name outlives it. Its successor cannot replace it, so this is short.
const ANONYMOUS_TTL: Duration = Duration::from_secs(3);

/// An encrypted value by which an instance checks its keys. It sorts after all others, so a rewrite reaches it last, and a
/// former key is required until the rewrite is complete.
pub(crate) const KEY_CHECK: &str = "/quorate/rewritten";

/// Checks that the keys fit the store, and returns the store that encrypts and decrypts with them. Call it at every start,
/// also without keys. Keep the task: it tells the other instances which keys this one has, and while this one leads, it rewrites
/// values that were written with former keys.
///
/// The first key encrypts once all live instances have it. A retired key does so only if all of them have it first.
///
/// # Errors
/// [`Error::NoKeys`], [`Error::WrongKeys`], [`Error::Disagreement`], or the store failed.
pub async fn start(
    raw: SharedStore,
    with: Option<Arc<Encryption>>,
    seams: &Seams,
) -> Result<(SharedStore, Task<()>), Error> {
    let name = format!("{:016x}", seams.random.next_u64());
    let (presence, renewal) =
        Presence::start(raw.clone(), &name, ANONYMOUS_TTL, seams.clock.clone());
    let participant = Participant::new(raw.clone(), with, Some(presence), seams);
    let (store, upkeep) = start_as(&participant, raw).await?;
    let task = spawn(async move {
        let _tasks = [renewal, upkeep];
        pending::<()>().await;
    });
    Ok((store, task))
}

/// As [`start()`], for an instance that has a name and a presence of its own.
///
/// # Errors
/// As [`start()`].
pub async fn start_as(
    participant: &Arc<Participant>,
    raw: SharedStore,
) -> Result<(SharedStore, Task<()>), Error> {
    let upkeep = participant.join().await?;
    let store = participant.wrap(raw.clone());
    if participant.has_keys() && raw.range(RangeRequest::key(KEY_CHECK)).await?.kvs.is_empty() {
        store.txn(Txn::put(KEY_CHECK, "").when(Compare::absent(KEY_CHECK))).await?;
        // Another instance may have been first.
        participant.check_former_keys().await?;
    }
    Ok((store, upkeep))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{EncryptionKey, Keyring, count_outdated};
    use quorate_seams::RuntimeClock;
    use quorate_store::{MemoryStore, Op};

    const ROWS: &str = "/quorate/machines/a/tables/b/";

    fn seams() -> Seams {
        Seams { clock: RuntimeClock::shared(), ..Seams::system() }
    }

    async fn open(raw: &SharedStore, keys: &Keyring) -> Result<(SharedStore, Task<()>), Error> {
        start(raw.clone(), Some(Arc::new(keys.to_encryption())), &seams()).await
    }

    async fn rewrite(raw: &SharedStore, keys: &Keyring) {
        let with = keys.to_encryption();
        assert!(count_outdated(raw, &with).await.unwrap() >= 250);
        let (store, rewriting) = open(raw, keys).await.unwrap();
        let clock = seams().clock;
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

    #[tokio::test(start_paused = true)]
    async fn a_key_is_required_from_its_first_use_until_its_values_are_rewritten() {
        let seams = seams();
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

//! Repeats requests while the store is briefly unavailable, as it is during an election.

use quorate_seams::{Backoff, Moment, entropy, sleep_until};
use quorate_store::{Certainty, Error, RequestId, SharedStore, Txn, TxnResponse, Unavailability};
use std::time::Duration;

/// How long a request is repeated before its error is returned.
const RETRY_TIMEOUT: Duration = Duration::from_secs(15);
const BACKOFF: Backoff = Backoff { base: Duration::from_millis(5), limit: Duration::from_secs(1) };

/// Waits after so many failures in a row.
pub async fn back_off(failures: u32) {
    sleep_until(Moment::now() + BACKOFF.delay(failures, entropy())).await;
}

/// Whether a later attempt on the same store may succeed. The caller has to know that the request is safe to repeat.
#[doc(hidden)]
#[must_use]
pub fn may_pass(error: &Error) -> bool {
    error.is_transient() && Unavailability::of(error) != Some(Unavailability::ShutDown)
        || matches!(error, Error::Indeterminate { .. })
}

/// Repeats a request that is safe to repeat. If it fails in the end, the error says whether any of
/// the attempts may have been applied.
pub async fn retry<T, F>(mut request: impl FnMut() -> F) -> Result<T, Error>
where
    F: Future<Output = Result<T, Error>>,
{
    let deadline = Moment::now() + RETRY_TIMEOUT;
    let (mut failures, mut unknown) = (0, None);
    loop {
        let error = match request().await {
            Ok(response) => return Ok(response),
            Err(error) => error,
        };
        let gives_up = !may_pass(&error) || Moment::now() >= deadline;
        if error.certainty() == Certainty::Unknown {
            unknown = Some(error.clone());
        }
        if gives_up {
            return Err(unknown.unwrap_or(error));
        }
        failures += 1;
        back_off(failures).await;
    }
}

/// Commits a transaction once, however often it has to be sent.
pub async fn commit(store: &SharedStore, mut txn: Txn) -> Result<TxnResponse, Error> {
    let random = || RequestId(u128::from(entropy()) << 64 | u128::from(entropy()));
    txn.request_id.get_or_insert_with(random);
    retry(|| store.txn(txn.clone())).await
}

/// As [`commit`], for a transaction without conditions. If the store remembers only that it was
/// applied, that is a success without responses. The transaction claims or releases a lock, which an owner may do after
/// its grant has ended.
pub(crate) async fn commit_unconditional(
    store: &SharedStore,
    txn: Txn,
) -> Result<TxnResponse, Error> {
    match crate::unfenced(commit(store, txn)).await {
        Err(Error::AlreadyApplied { revision }) => {
            Ok(TxnResponse { revision, succeeded: true, responses: Vec::new() })
        }
        done => done,
    }
}

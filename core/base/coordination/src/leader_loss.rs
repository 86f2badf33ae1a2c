//! Notices that a store has lost its leader. Its watches then stay silent while others may write.

use quorate_store::{RangeRequest, Store};
use std::future::pending;
use std::time::Duration;

/// The pause before each read from a store that names no leader.
const READ_INTERVAL: Duration = Duration::from_secs(1);
/// For how many such pauses a store may be without a leader: enough for several elections.
const LEADER_INTERVALS: u32 = 4;

/// Waits until the store has had no leader for longer than an election takes.
#[doc(hidden)]
pub async fn leader_lost<F: Future<Output = ()>>(store: &dyn Store, sleep: impl Fn(Duration) -> F) {
    let mut status = store.status_watch();
    while status.wait_for(|it| it.leader.is_none()).await.is_ok() {
        // In steps, so that the time in which nobody polls this hardly counts.
        let is_overdue = async {
            for _ in 0..LEADER_INTERVALS {
                sleep(READ_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            () = leader_found(store, &sleep) => {}
            () = is_overdue => return,
        }
        // A store that works without naming a leader is read less often.
        if status.borrow().leader.is_none() {
            sleep(LEADER_INTERVALS * READ_INTERVAL).await;
        }
    }
    // The store is gone, which its watches report by themselves.
    pending::<()>().await;
}

/// Waits until the store names a leader, or answers a linearizable read: a client of etcd names
/// none unless a handle campaigns.
#[doc(hidden)]
pub async fn leader_found<F: Future<Output = ()>>(
    store: &dyn Store,
    sleep: impl Fn(Duration) -> F,
) {
    let mut status = store.status_watch();
    let is_named = async { status.wait_for(|it| it.leader.is_some()).await.is_ok() };
    let answers = async {
        loop {
            sleep(READ_INTERVAL).await;
            let read = store.range(RangeRequest::key("/").count_only()).await;
            // Other errors are not about the leader.
            if !read.is_err_and(|error| error.is_transient()) {
                return;
            }
        }
    };
    tokio::select! {
        biased;
        true = is_named => {}
        () = answers => {}
    }
}

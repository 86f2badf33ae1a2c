//! Runs something only on the leader.

use quorate_metrics::guard::Call;
use quorate_seams::{Backoff, Moment, Task, entropy, sleep_until, spawn};
use quorate_store::{SharedStore, Status};
use quorate_types::Term;
use std::future::Future;
use std::time::Duration;

/// The pause after a panic.
const RESTART: Backoff =
    Backoff { base: Duration::from_millis(100), limit: Duration::from_secs(30) };

/// Runs a future while this member leads, again for every term. When leadership is lost, it is dropped at its
/// next await point; writes that are under way by then have to be fenced with the term. After a panic it is started
/// again, with a back-off of up to 30 seconds. Dropping the returned task stops it.
pub fn while_leading<F, Fut>(store: SharedStore, f: F) -> Task<()>
where
    F: Fn(Term) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = ()> + Send,
{
    for_each_term(store, |status| status.leading().is_some(), f)
}

/// Like [`while_leading`], for a store that stands for several members.
#[doc(hidden)]
pub fn for_each_term<L, F, Fut>(store: SharedStore, leads: L, f: F) -> Task<()>
where
    L: Fn(&Status) -> bool + Send + Sync + 'static,
    F: Fn(Term) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = ()> + Send,
{
    spawn(async move {
        let mut status = store.status_watch();
        // An error means that the store is gone, which ends leadership too.
        while let Ok(term) = status.wait_for(|it| leads(it)).await.map(|it| it.term) {
            let work = async {
                let mut panics = 0_u32;
                let call = Call::new("task", "while_leading", "run").stuck_after(Duration::MAX);
                while call.run_async(async { f(term).await }).await.is_err() {
                    panics = panics.saturating_add(1);
                    tracing::info!(%term, panics, "restarting the leader's task");
                    sleep_until(Moment::now() + RESTART.delay(panics, entropy())).await;
                }
                // It has ended by itself, and runs again only in another term.
                std::future::pending::<()>().await;
            };
            tokio::select! {
                biased;
                _ = status.wait_for(|it| !leads(it) || it.term != term) => {}
                () = work => {}
            }
            // The last status of a store that is gone may say for ever that it leads.
            if status.has_changed().is_err() {
                return;
            }
        }
    })
}

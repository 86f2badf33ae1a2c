//! Runs something only on the leader.

use quorate_seams::{Task, spawn};
use quorate_store::{SharedStore, Status};
use quorate_types::Term;
use std::future::Future;
use tokio::sync::watch;

/// Runs a future while this member leads, again for every term. When leadership is lost, it is dropped at its
/// next await point; writes that are under way by then have to be fenced with the term. Dropping the returned
/// task stops it.
pub fn while_leading<F, Fut>(store: SharedStore, f: F) -> Task<()>
where
    F: Fn(Term) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = ()> + Send,
{
    spawn(async move {
        let mut status = store.status_watch();
        while let Some(term) = gained(&mut status).await {
            let mut lost = std::pin::pin!(lost(status.clone(), term));
            tokio::select! {
                biased;
                () = &mut lost => continue,
                () = f(term) => {}
            }
            // The future has ended by itself: it runs again only in another term.
            lost.await;
        }
    })
}

/// Waits until this member leads, and returns the term; `None` if the store is gone.
async fn gained(status: &mut watch::Receiver<Status>) -> Option<Term> {
    status.wait_for(|status| status.leading().is_some()).await.ok()?.leading()
}

/// Waits until this member no longer leads in this term.
async fn lost(mut status: watch::Receiver<Status>, term: Term) {
    // An error means that the store is gone, which ends leadership too.
    let _ = status.wait_for(|status| status.leading() != Some(term)).await;
}

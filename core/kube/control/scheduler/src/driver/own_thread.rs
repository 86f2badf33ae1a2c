//! Runs a session on a thread of its own, so that a plugin that blocks holds up neither the runtime nor other pods.
//!
//! A thread cannot be stopped. It is abandoned instead, and the next session leaves out the pod at which it hangs.

use super::Session;
use crate::progress::Progress;
use futures::future::{BoxFuture, select};
use quorate_seams::Clock;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::oneshot;

/// For how many seconds a plugin may block. They are counted one by one, so a pause of the process is only one.
const MAX_CALL_SECONDS: u32 = 5;

/// The current runtime, unless it has a single thread: its time may be virtual, and would not wait for another.
pub(super) fn runtime() -> Option<Handle> {
    Handle::try_current().ok().filter(|it| it.runtime_flavor() == RuntimeFlavor::MultiThread)
}

struct AbandonOnDrop(Arc<Progress>);

impl Drop for AbandonOnDrop {
    fn drop(&mut self) {
        self.0.abandon();
    }
}

/// Runs the session until it ends or this future is dropped; if `may_abandon`, also until a plugin blocks.
pub(super) async fn run(
    runtime: Handle,
    session: BoxFuture<'static, Session>,
    clock: &dyn Clock,
    may_abandon: impl Fn() -> bool,
) -> Session {
    let watched = AbandonOnDrop(Arc::default());
    let (progress, (mut report, mut ended)) = (Arc::clone(&watched.0), oneshot::channel());
    let work = move || {
        progress.attach();
        let mut end = Session::Over;
        drop(
            runtime
                .block_on(select(pin!(report.closed()), Box::pin(async { end = session.await }))),
        );
        // An error means that nobody waits for it any more.
        let _ = report.send(end);
    };
    if let Err(error) = std::thread::Builder::new().name("scheduler".to_owned()).spawn(work) {
        tracing::error!(%error, "cannot start the scheduler's thread");
    }
    loop {
        tokio::select! {
            biased;
            end = &mut ended => return end.unwrap_or(Session::Lost),
            () = clock.tick(Duration::from_secs(1)) => {}
        }
        if may_abandon()
            && let Some((call, pod)) = watched.0.check(MAX_CALL_SECONDS)
        {
            tracing::error!(pod = %pod.key(), "{call} has not returned, going on without the pod");
            return Session::Blocked(pod, Arc::downgrade(&watched.0));
        }
    }
}

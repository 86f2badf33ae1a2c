//! Polls a call on the runtime's blocking threads, so that one that blocks holds up neither other keys nor the runtime.
//!
//! A call has a thread only while it is polled, not while it waits.

use futures::FutureExt;
use futures::future::BoxFuture;
use quorate_seams::start_blocking;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::Notify;

#[derive(Default)]
struct Woken(Notify);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }
}

/// The same call. If it is dropped during a poll, the call is dropped after that poll. A runtime with a single thread
/// polls the call itself: its time may be virtual, and would not wait for another thread.
pub fn offloaded<T: Send + 'static>(mut call: BoxFuture<'static, T>) -> BoxFuture<'static, T> {
    if !Handle::try_current().is_ok_and(|it| it.runtime_flavor() == RuntimeFlavor::MultiThread) {
        return call;
    }
    async move {
        let woken = Arc::new(Woken::default());
        loop {
            let waker = Waker::from(Arc::clone(&woken));
            let poll = move || (call.poll_unpin(&mut Context::from_waker(&waker)), call);
            match start_blocking(poll).await {
                Ok((Poll::Ready(output), _)) => return output,
                Ok((Poll::Pending, pending)) => call = pending,
                // The guard has caught any panic, so the runtime is stopping.
                Err(_) => return std::future::pending().await,
            }
            woken.0.notified().await;
        }
    }
    .boxed()
}

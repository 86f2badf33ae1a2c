//! Runs requests that occupy a processor for long, such as writes of large objects, on the threads for long work. The
//! threads that answer requests stay free for others.
//!
//! It sits between the API and [`CpuPool`], which provides a thread when it is the user's turn.
//!
//! Invariant: no wake-up is lost, even during a poll.

use super::cpu_pool::CpuPool;
use futures::future::BoxFuture;
use futures::task::AtomicWaker;
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use tokio::runtime::Handle;

/// Drives a future on the threads for long work; `None` if it panicked.
pub(crate) async fn offload<T: Send + 'static>(
    cpu_pool: &CpuPool,
    mut future: BoxFuture<'static, T>,
) -> Option<T> {
    let woken = Arc::new(WakeState::default());
    let runtime = Handle::try_current().ok();
    loop {
        let (waker, runtime) = (Waker::from(Arc::clone(&woken)), runtime.clone());
        let polled = cpu_pool.run(move || {
            // The future may need the timers and sockets of the runtime.
            let _inside = runtime.as_ref().map(Handle::enter);
            let polled = future.as_mut().poll(&mut Context::from_waker(&waker));
            (polled, future)
        });
        match polled.await? {
            (Poll::Ready(done), _) => return Some(done),
            (Poll::Pending, rest) => future = rest,
        }
        woken.wait().await;
    }
}

/// Whether the future was woken, and who waits for that.
#[derive(Debug, Default)]
struct WakeState {
    is_woken: AtomicBool,
    waits: AtomicWaker,
}

impl WakeState {
    async fn wait(&self) {
        poll_fn(|context| {
            self.waits.register(context.waker());
            match self.is_woken.swap(false, Ordering::AcqRel) {
                true => Poll::Ready(()),
                false => Poll::Pending,
            }
        })
        .await;
    }
}

impl Wake for WakeState {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::Release);
        self.waits.wake();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::flow_control::fair_semaphore::FairSemaphore;
    use crate::protocol::flow_control::workers::Workers;
    use std::thread;
    use tokio::sync::oneshot;
    use tokio::task::yield_now;

    async fn panics() {
        panic!("as it should");
    }

    #[tokio::test]
    async fn a_future_is_polled_on_a_worker_after_each_wakeup() {
        let workers = Arc::new(Workers::new(1));
        let cpu_pool = CpuPool::new(&FairSemaphore::new(1), &"alice".into(), &workers);
        let here = thread::current().id();
        let (tell, heard) = oneshot::channel();
        let future = async move {
            let is_elsewhere = thread::current().id() != here;
            let heard = heard.await;
            (is_elsewhere && thread::current().id() != here, heard)
        };
        let tells = async {
            yield_now().await;
            tell.send(7)
        };
        let (done, told) = tokio::join!(offload(&cpu_pool, Box::pin(future)), tells);
        assert_eq!((done, told), (Some((true, Ok(7))), Ok(())));
        assert_eq!(offload(&cpu_pool, Box::pin(panics())).await, None);
    }
}

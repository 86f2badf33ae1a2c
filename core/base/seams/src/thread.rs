//! A dedicated thread for blocking work, written as a future.
//!
//! Invariant: the future blocks only in disk calls and awaits only messages of other threads. In a
//! world it is a task, which waits for the host's latency of blocking work each time it is woken,
//! and for as long as the host's disk is stalled.

use crate::sync::Mutex;
use crate::task::{Detached, blocking_takes_time, spawn_detached};
use crate::world;
use futures::future::BoxFuture;
use std::fmt;
use std::future::{Future, poll_fn};
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread;
use std::time::Duration;

/// A running thread.
pub struct Thread(Handle);

enum Handle {
    Machine { id: thread::ThreadId, handle: Mutex<Option<thread::JoinHandle<()>>> },
    World { slot: Work, _task: Detached<()> },
}

/// What a world's thread still has to do; `None` once it has ended.
type Work = Arc<Mutex<Option<BoxFuture<'static, ()>>>>;

impl Thread {
    /// Starts a thread.
    ///
    /// # Errors
    /// The operating system cannot start a thread.
    pub fn start(
        name: &str,
        future: impl Future<Output = ()> + Send + 'static,
    ) -> io::Result<Self> {
        if world::is_inside() {
            return Ok(Self(in_world(Box::pin(future))));
        }
        let handle =
            thread::Builder::new().name(name.to_owned()).spawn(move || block_on(future))?;
        let id = handle.thread().id();
        Ok(Self(Handle::Machine { id, handle: Mutex::new(Some(handle)) }))
    }

    /// Waits until the future has ended; by then it must not wait for anyone else. Returns at once
    /// if called from the thread itself.
    pub fn join(&self) {
        match &self.0 {
            Handle::Machine { id, handle } => {
                let mut handle = handle.lock();
                if *id != thread::current().id()
                    && let Some(handle) = handle.take()
                {
                    // Even after a panic the thread no longer runs.
                    let _ = handle.join();
                }
            }
            Handle::World { slot, .. } => {
                // If it is locked, the caller is the thread itself.
                if let Some(mut slot) = slot.try_lock() {
                    // If it is still pending, it never ends: its owner is gone.
                    let _ = poll_work(&mut slot, &mut Context::from_waker(Waker::noop()));
                }
            }
        }
    }
}

fn poll_work(slot: &mut Option<BoxFuture<'static, ()>>, cx: &mut Context<'_>) -> Poll<()> {
    let polled = slot.as_mut().map_or(Poll::Ready(()), |work| work.as_mut().poll(cx));
    if polled.is_ready() {
        *slot = None;
    }
    polled
}

fn in_world(work: BoxFuture<'static, ()>) -> Handle {
    let slot: Work = Arc::new(Mutex::new(Some(work)));
    let work = Arc::clone(&slot);
    let task = spawn_detached(async move {
        loop {
            blocking_takes_time().await;
            if let Some(current) = world::current() {
                poll_fn(|cx| current.scheduler.poll_disk(current.host, cx)).await;
            }
            let mut polled_once = false;
            let step = poll_fn(|cx| {
                // Polled once, then again only after it has been woken.
                if polled_once {
                    return Poll::Ready(Poll::Pending);
                }
                let polled = poll_work(&mut work.lock(), cx);
                polled_once = polled.is_pending();
                if polled_once { Poll::Pending } else { Poll::Ready(polled) }
            });
            if step.await.is_ready() {
                return;
            }
        }
    });
    Handle::World { slot, _task: task }
}

/// Parks this thread until it is unparked or the limit has passed. In a world it returns at once,
/// because nothing else could run meanwhile.
pub fn park_for(limit: Duration) {
    if !world::is_inside() {
        thread::park_timeout(limit);
    }
}

struct Unpark(thread::Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.0.unpark();
    }
}

fn block_on(future: impl Future<Output = ()>) {
    let waker = Waker::from(Arc::new(Unpark(thread::current())));
    let mut context = Context::from_waker(&waker);
    let mut future = pin!(future);
    while future.as_mut().poll(&mut context).is_pending() {
        thread::park();
    }
}

impl fmt::Debug for Thread {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Thread")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Host, World};
    use std::sync::mpsc;

    /// A thread that answers one number with the next.
    fn echo() -> (Thread, tokio::sync::oneshot::Sender<u32>, mpsc::Receiver<u32>) {
        let (ask, asked) = tokio::sync::oneshot::channel::<u32>();
        let (answer, answers) = mpsc::channel();
        let work = async move { answer.send(asked.await.unwrap() + 1).unwrap() };
        (Thread::start("echo", work).unwrap(), ask, answers)
    }

    #[test]
    fn a_system_thread_waits_for_its_future_and_can_be_joined() {
        let (thread, ask, answers) = echo();
        ask.send(6).unwrap();
        thread.join();
        assert_eq!(answers.try_recv(), Ok(7));
    }

    #[test]
    fn a_parked_thread_waits_for_others_and_not_in_a_world() {
        let forever = Duration::from_secs(86_400);
        thread::current().unpark();
        park_for(forever);
        assert_eq!(World::new(1).block_on(async { park_for(forever) }), Ok(()));
    }

    #[test]
    fn a_simulated_thread_takes_time_and_finishes_when_joined() {
        let world = World::new(1);
        let clock = world.clock(Host::HARNESS);
        let ran = world.block_on(async {
            let (_thread, ask, answers) = echo();
            clock.sleep(Duration::from_secs(1)).await;
            ask.send(6).unwrap();
            assert!(answers.try_recv().is_err());
            clock.sleep(Duration::from_secs(1)).await;
            assert_eq!(answers.try_recv(), Ok(7));
            let (thread, ask, answers) = echo();
            ask.send(1).unwrap();
            thread.join();
            assert_eq!(answers.try_recv(), Ok(2));
        });
        assert_eq!(ran, Ok(()));
    }
}

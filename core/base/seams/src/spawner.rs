//! Chooses the runtime on which tasks start.
//!
//! An instance on disk keeps consensus, leases, deadlines and checks on a *system runtime*, so that the application
//! cannot starve them. The threads of that runtime know the application's runtime, to which they pass its code.

use crate::task::{Task, spawn};
use crate::world;
use std::cell::OnceCell;
use std::future::poll_fn;
use std::pin::pin;
use tokio::runtime::{Handle, Id};

thread_local! {
    /// Set on the threads of a system runtime.
    static APPLICATION: OnceCell<Handle> = const { OnceCell::new() };
}

/// A runtime for tasks, and for their timers and sockets. The default stands for the runtime of whoever uses it.
#[derive(Clone, Debug, Default)]
pub struct Spawner(Option<Handle>);

impl Spawner {
    /// The caller's runtime. In a world, or outside of any runtime, that is the default.
    #[must_use]
    pub fn current() -> Self {
        Self(if world::is_inside() { None } else { Handle::try_current().ok() })
    }

    /// On a thread of a system runtime, the runtime of the application. Elsewhere that is the default.
    #[must_use]
    pub fn application() -> Self {
        Self(APPLICATION.with(|application| application.get().cloned()))
    }

    /// Tells runtimes apart; `None` for the default.
    #[must_use]
    pub fn id(&self) -> Option<Id> {
        self.0.as_ref().map(Handle::id)
    }

    /// Calls a function, whose tasks, timers and sockets belong to this runtime.
    pub fn during<T>(&self, work: impl FnOnce() -> T) -> T {
        let _entered = self.0.as_ref().map(Handle::enter);
        work()
    }

    /// As [`Self::during`], for each poll of a future. The future itself stays in the caller's task.
    pub async fn around<F: Future>(&self, future: F) -> F::Output {
        let mut future = pin!(future);
        poll_fn(|cx| self.during(|| future.as_mut().poll(cx))).await
    }

    /// As [`spawn`], on this runtime.
    pub fn spawn<F: Future<Output: Send + 'static> + Send + 'static>(
        &self,
        future: F,
    ) -> Task<F::Output> {
        self.during(|| spawn(future))
    }
}

impl From<Handle> for Spawner {
    fn from(runtime: Handle) -> Self {
        Self(Some(runtime))
    }
}

/// Declares the calling thread a thread of the system runtime that serves this application.
pub fn become_system_thread(application: &Handle) {
    APPLICATION.with(|slot| {
        slot.get_or_init(|| application.clone());
    });
}

/// Whether heartbeats and the renewals of leases wait while the calling task runs. Such a task must not wait for a disk.
#[must_use]
pub fn is_system_thread() -> bool {
    APPLICATION.with(|application| application.get().is_some())
}

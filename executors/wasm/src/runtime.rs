//! The threads that run guests. They have their own runtime, so that no guest delays the agent.

use std::io;
use tokio::runtime::{Builder, Handle, Runtime};

/// Maximum number of threads for blocking host calls, mostly file access.
const MAX_BLOCKING_THREADS: usize = 32;

/// The runtime. When it is dropped, each thread ends after its current poll.
#[derive(Debug)]
pub(crate) struct GuestRuntime(Option<Runtime>);

impl GuestRuntime {
    /// Starts this many threads.
    ///
    /// # Errors
    /// The operating system cannot create them.
    pub(crate) fn start(threads: usize) -> io::Result<Self> {
        let mut builder = Builder::new_multi_thread();
        builder
            .worker_threads(threads.max(1))
            .max_blocking_threads(MAX_BLOCKING_THREADS)
            .enable_all();
        builder.thread_name("wasm-guests").build().map(|runtime| Self(Some(runtime)))
    }

    /// A handle for starting guests; `None` after shutdown.
    pub(crate) fn handle(&self) -> Option<Handle> {
        self.0.as_ref().map(|runtime| runtime.handle().clone())
    }
}

impl Drop for GuestRuntime {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            // Dropping the runtime would block, which is not allowed on a thread of another
            // runtime.
            runtime.shutdown_background();
        }
    }
}

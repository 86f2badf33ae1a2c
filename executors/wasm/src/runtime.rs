//! The threads that run guests. They have their own runtime, so that no guest delays the agent.

use quorate_seams::sync::Mutex;
use std::io;
use tokio::runtime::{Builder, Handle, Runtime};

/// Maximum number of threads for blocking host calls, mostly file access.
const MAX_BLOCKING_THREADS: usize = 32;

/// The runtime. When it is dropped, each thread ends after its current poll.
#[derive(Debug, Default)]
pub(crate) struct GuestRuntime(Mutex<Option<Runtime>>);

impl GuestRuntime {
    /// A handle for starting guests. The first call starts this many threads.
    ///
    /// # Errors
    /// The operating system cannot create them.
    pub(crate) fn handle(&self, threads: usize) -> io::Result<Handle> {
        let mut runtime = self.0.lock();
        if let Some(runtime) = &*runtime {
            return Ok(runtime.handle().clone());
        }
        let mut builder = Builder::new_multi_thread();
        builder
            .worker_threads(threads.max(1))
            .max_blocking_threads(MAX_BLOCKING_THREADS)
            .enable_all();
        Ok(runtime.insert(builder.thread_name("wasm-guests").build()?).handle().clone())
    }
}

impl Drop for GuestRuntime {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.get_mut().take() {
            // Dropping the runtime would block, which is not allowed on a thread of another
            // runtime.
            runtime.shutdown_background();
        }
    }
}

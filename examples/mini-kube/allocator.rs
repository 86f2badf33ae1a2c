//! The allocator, and the return of its free pages to the kernel.
//!
//! mimalloc has a heap for each thread, and tidies it only while that thread allocates. After a burst of work, megabytes
//! would stay with each of the runtime's idle threads.

use std::convert::Infallible;
use std::time::Duration;

#[cfg_attr(not(feature = "system-allocator"), global_allocator)]
#[used]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const PERIOD: Duration = Duration::from_secs(30);

/// Has each thread of the runtime tidy its heap, periodically.
#[allow(clippy::disallowed_methods, reason = "memory of the real process")]
pub(crate) async fn return_free_pages() -> Infallible {
    let workers = tokio::runtime::Handle::current().metrics().num_workers();
    loop {
        tokio::time::sleep(PERIOD).await;
        collect();
        // Tasks cannot be pinned. Idle workers share these out, and one that is missed gets a later turn.
        for _ in 0..2 * workers {
            tokio::spawn(async { collect() });
        }
        // Each of these wakes the blocking thread that has been idle for longest.
        for _ in 0..std::fs::read_dir("/proc/self/task").map_or(0, Iterator::count) {
            let _ = tokio::task::spawn_blocking(collect).await;
        }
    }
}

/// Frees the empty pages of the calling thread, and those of threads that have ended.
#[allow(unsafe_code, reason = "the crate has no wrapper")]
fn collect() {
    unsafe extern "C" {
        safe fn mi_collect(force: bool);
    }
    mi_collect(true);
}

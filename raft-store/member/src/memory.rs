//! Gives back the memory that a burst of work has left in the caches and in the C library's heap.

use crate::member_store::MemberStore;
use quorate_seams::spawn_blocking;
use std::time::Duration;

/// What nobody uses is freed after one or two of these.
const PERIOD: Duration = Duration::from_secs(60);

/// Runs for the life of a member.
pub(crate) async fn release_periodically(store: MemberStore) {
    loop {
        store.inner.seams.clock.tick(PERIOD).await;
        // The member is stopping.
        let Ok(state) = store.inner.state() else { continue };
        store.log().release_memory();
        // The watchdog ends a member whose state has failed.
        if let Err(error) = store.inner.maintenance.release_memory(state).await {
            tracing::warn!(%error, "cannot flush the write buffers");
        }
        spawn_blocking(trim_heap).await;
    }
}

/// RocksDB allocates with `malloc`, and by itself glibc returns only the top of a heap.
#[allow(unsafe_code, reason = "no safe wrapper exists")]
fn trim_heap() {
    #[cfg(target_env = "gnu")]
    {
        unsafe extern "C" {
            safe fn malloc_trim(pad: usize) -> std::ffi::c_int;
        }
        malloc_trim(0);
    }
}

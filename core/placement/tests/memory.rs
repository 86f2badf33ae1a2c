//! The memory of an owned item. It is a program of its own, because it counts what the whole process allocates.

#![allow(unsafe_code, reason = "an allocator that counts")]

use quorate_placement::{InstanceInfo, Options, Policy, Registration};
use quorate_seams::RuntimeClock;
use quorate_store::MemoryStore;
use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

const ITEMS: usize = 2000;

static BYTES: AtomicUsize = AtomicUsize::new(0);

struct Counting;

// SAFETY: it passes every call on to the system's allocator.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        BYTES.fetch_add(layout.size(), Relaxed);
        // SAFETY: the caller's promises hold for this call, too.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, memory: *mut u8, layout: Layout) {
        BYTES.fetch_sub(layout.size(), Relaxed);
        // SAFETY: as in `alloc`.
        unsafe { System.dealloc(memory, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: Counting = Counting;

/// The first figure is what is freed when the instance's tasks end, while the store and the view stay.
#[tokio::test(start_paused = true)]
async fn an_owned_item_whose_task_waits_takes_at_most_3_kib() {
    let clock = RuntimeClock::shared();
    let store = MemoryStore::new(clock.clone());
    let options = Options::new(InstanceInfo::new("a")).clock(clock.clone());
    let instance = Registration::start(store, options).await.unwrap();
    let tenants = instance.placement::<usize, ()>("tenants", Policy::new()).await.unwrap();
    tenants.insert_all((0..ITEMS).map(|tenant| (tenant, ()))).await.unwrap();
    let before = BYTES.load(Relaxed);
    let _serving = tenants.serve(async |assignment| {
        assignment.acquire().await.revoked().await;
        Ok(())
    });
    while (0..ITEMS).any(|tenant| tenants.grant(&tenant).is_none()) {
        clock.sleep(Duration::from_secs(3)).await;
    }
    let with_records = (BYTES.load(Relaxed) - before) / ITEMS;
    let owned = BYTES.load(Relaxed);
    instance.kill();
    clock.sleep(Duration::from_secs(1)).await;
    let alone = (owned - BYTES.load(Relaxed)) / ITEMS;
    println!(
        "{alone} bytes with the controller's plan, and {with_records} with the store's records too"
    );
    // The plan takes more than 512 bytes for each item.
    assert!(alone <= 3072 + 512 && with_records <= 3072 + 2048);
}

//! Runs the store's conformance suite on several threads.
//!
//! Each case has its own store and mostly waits: for the store's files and elections, and for leases.

use quorate_store::conformance::{Case, StoreFactory, Suite};
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::runtime::Runtime;

/// Number of cases that run at the same time.
const AT_ONCE: usize = 4;

/// Runs the cases; panics if one fails.
pub fn run(suite: &Suite, factory: &impl StoreFactory) {
    // The last cases take longest, so they start first.
    let names: Vec<String> = suite.cases().iter().rev().map(Case::name).collect();
    assert!(!names.is_empty(), "the suite has no case");
    let next = AtomicUsize::new(0);
    let lane = || {
        let tried = async {
            while let Some(name) = names.get(next.fetch_add(1, Ordering::Relaxed)) {
                suite.clone().only(name).run(factory).await.assert_passed();
            }
        };
        Runtime::new().unwrap().block_on(tried);
    };
    std::thread::scope(|scope| {
        for _ in 0..AT_ONCE {
            scope.spawn(lane);
        }
    });
}

//! How many requests one origin may have in flight: fewer while they are slow.
//!
//! When processors or a link are the bottleneck, requests pile up in connections and in queues of
//! tasks, where nothing can refuse them, and where heartbeats wait behind them. A window that shrinks
//! keeps them at their origin instead.
//!
//! Invariant: the window always has room for the largest request.

use quorate_seams::sync::Mutex;
use std::time::Duration;
use tokio::sync::{AcquireError, Semaphore, SemaphorePermit};

/// The bytes that the whole window holds.
const WINDOW_BYTES: usize = 64 * 1024 * 1024;
/// The window shrinks to this part of its size at most.
const MAX_SHRINKAGE: usize = 16;
/// A request that takes longer shrinks the window.
const SLOW: Duration = Duration::from_secs(2);
/// This many quick requests make room for one more.
const GROWTH_INTERVAL: usize = 4;

#[derive(Debug)]
pub(super) struct Window {
    size: usize,
    permits: Semaphore,
    shrinkage: Mutex<Shrinkage>,
}

#[derive(Debug, Default)]
struct Shrinkage {
    /// The permits that were taken out of use.
    withheld: usize,
    /// The permits of quick requests that have not made room yet.
    credit: usize,
}

impl Window {
    /// A window for this many small requests.
    pub(super) fn new(size: usize) -> Self {
        Self { size, permits: Semaphore::new(size), shrinkage: Mutex::default() }
    }

    pub(super) fn try_acquire(&self, bytes: usize) -> Option<SemaphorePermit<'_>> {
        self.permits.try_acquire_many(self.weight(bytes)).ok()
    }

    pub(super) async fn acquire(&self, bytes: usize) -> Result<SemaphorePermit<'_>, AcquireError> {
        self.permits.acquire_many(self.weight(bytes)).await
    }

    /// Ends a request that has taken this long.
    pub(super) fn release(&self, permit: SemaphorePermit<'_>, took: Duration) {
        let mut shrinkage = self.shrinkage.lock();
        if took > SLOW {
            let most = self.size - self.least_size();
            // Unused permits go first, or the window would shrink without effect.
            shrinkage.withheld += self.permits.forget_permits(most - shrinkage.withheld);
            if shrinkage.withheld + permit.num_permits() <= most {
                shrinkage.withheld += permit.num_permits();
                permit.forget();
            }
        } else if shrinkage.withheld > 0 {
            shrinkage.credit += permit.num_permits();
            let returned = (shrinkage.credit / GROWTH_INTERVAL).min(shrinkage.withheld);
            shrinkage.credit %= GROWTH_INTERVAL;
            shrinkage.withheld -= returned;
            self.permits.add_permits(returned);
        }
    }

    fn least_size(&self) -> usize {
        self.size.div_ceil(MAX_SHRINKAGE)
    }

    /// The permits that a request of this size takes.
    fn weight(&self, bytes: usize) -> u32 {
        let weight = 1 + bytes / (WINDOW_BYTES / self.size);
        u32::try_from(weight.min(self.least_size())).unwrap_or(u32::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fills the window with requests that all take this long, and returns how many fit.
    fn round(window: &Window, bytes: usize, took: Duration) -> usize {
        let permits: Vec<_> = std::iter::from_fn(|| window.try_acquire(bytes)).collect();
        let count = permits.len();
        for permit in permits {
            window.release(permit, took);
        }
        count
    }

    #[test]
    fn the_window_shrinks_while_requests_are_slow_and_grows_back() {
        let window = Window::new(1024);
        assert_eq!(round(&window, 1024 * 1024 - 1, Duration::ZERO), 64);
        assert_eq!(round(&window, 10, 2 * SLOW), 1024);
        assert_eq!(round(&window, WINDOW_BYTES, 2 * SLOW), 1);
        let sizes = [(); 15].map(|()| round(&window, 10, Duration::ZERO));
        assert_eq!([sizes[0], sizes[1], sizes[14]], [64, 80, 1024]);
    }
}

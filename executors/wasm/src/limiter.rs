//! Limits the total memory of a task: the linear memories, GC heaps and tables of all its guests.
//!
//! Invariant: the total never exceeds the limit. An allocation beyond it is not refused but ends
//! the task, like the kernel's OOM killer. A guest whose allocation is refused would fail somewhere
//! else, and its exit would no longer show the reason.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use thiserror::Error;
use wasmtime::{GcHeapOutOfMemory, ResourceLimiter};

/// Size of a table entry.
const ENTRY: usize = size_of::<usize>();

/// Maximum numbers of instances, memories and tables per guest. A component has a few.
pub(crate) const INSTANCES: u16 = 64;
const MEMORIES: usize = 16;
const TABLES: usize = 64;

/// The task needs more memory than its limit.
#[derive(Clone, Copy, Debug, Error)]
#[error("the memory limit of {0} bytes is reached")]
pub(crate) struct OverLimit(pub(crate) u64);

/// The memory that a task's instances hold, in bytes.
#[derive(Debug, Default)]
pub(crate) struct MemoryUsage(AtomicU64);

impl MemoryUsage {
    pub(crate) fn bytes(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    /// Adds to the total, unless this exceeds the limit.
    fn take(&self, by: u64, limit: Option<u64>) -> Result<(), OverLimit> {
        let most = limit.unwrap_or(u64::MAX);
        let grown = |held: u64| Some(held.saturating_add(by)).filter(|total| *total <= most);
        let taken = self.0.fetch_update(Ordering::Relaxed, Ordering::Relaxed, grown);
        taken.map(drop).map_err(|_| OverLimit(most))
    }

    fn give_back(&self, by: u64) {
        self.0.fetch_sub(by, Ordering::Relaxed);
    }
}

/// The limit of one task, as seen by one of its guests.
#[derive(Debug)]
pub(crate) struct Limiter {
    limit: Option<u64>,
    held: Arc<MemoryUsage>,
    /// This guest's part of the total.
    own: u64,
    /// The last allocation that was granted. It is subtracted again if the allocation fails.
    last: u64,
    /// Why the last allocation was refused, if it was.
    refused: Option<OverLimit>,
}

impl Limiter {
    pub(crate) fn new(limit: Option<u64>, held: Arc<MemoryUsage>) -> Self {
        Self { limit, held, own: 0, last: 0, refused: None }
    }

    /// Adds the limit to a guest's error, if that is the cause. The collector ignores a refusal,
    /// tries to make do with the heap that it has, and then fails with an error of its own.
    pub(crate) fn explain(&self, error: wasmtime::Error) -> wasmtime::Error {
        match self.refused {
            Some(limit) if error.is::<GcHeapOutOfMemory<()>>() => error.context(limit),
            _ => error,
        }
    }

    /// Grants more bytes, unless the memory or table would exceed its own maximum.
    fn grow(&mut self, by: usize, size: usize, maximum: Option<usize>) -> wasmtime::Result<bool> {
        self.last = 0;
        if maximum.is_some_and(|maximum| size > maximum) {
            return Ok(false);
        }
        let by = u64::try_from(by).unwrap_or(u64::MAX);
        let taken = self.held.take(by, self.limit);
        self.refused = taken.err();
        taken?;
        self.own += by;
        self.last = by;
        Ok(true)
    }

    fn take_back(&mut self) {
        let last = std::mem::take(&mut self.last);
        self.own -= last;
        self.held.give_back(last);
    }
}

impl Drop for Limiter {
    fn drop(&mut self) {
        self.held.give_back(self.own);
    }
}

impl ResourceLimiter for Limiter {
    fn memory_growing(
        &mut self,
        current: usize,
        desired: usize,
        maximum: Option<usize>,
    ) -> wasmtime::Result<bool> {
        self.grow(desired.saturating_sub(current), desired, maximum)
    }

    fn memory_grow_failed(&mut self, _error: wasmtime::Error) -> wasmtime::Result<()> {
        self.take_back();
        Ok(())
    }

    fn table_growing(
        &mut self,
        current: usize,
        desired: usize,
        maximum: Option<usize>,
    ) -> wasmtime::Result<bool> {
        self.grow(desired.saturating_sub(current).saturating_mul(ENTRY), desired, maximum)
    }

    fn table_grow_failed(&mut self, _error: wasmtime::Error) -> wasmtime::Result<()> {
        self.take_back();
        Ok(())
    }

    fn instances(&self) -> usize {
        INSTANCES.into()
    }

    fn tables(&self) -> usize {
        TABLES
    }

    fn memories(&self) -> usize {
        MEMORIES
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memories_and_tables_share_one_limit() {
        let held: Arc<MemoryUsage> = Arc::default();
        let mut limiter = Limiter::new(Some(100_000), Arc::clone(&held));
        assert!(limiter.memory_growing(0, 65_536, None).unwrap());
        assert!(limiter.table_growing(0, 1000, None).unwrap());
        assert_eq!(held.bytes(), 65_536 + 8000);
        let refused = limiter.memory_growing(65_536, 131_072, None).unwrap_err();
        assert_eq!(refused.downcast_ref::<OverLimit>().unwrap().0, 100_000);
        assert_eq!(held.bytes(), 65_536 + 8000, "what is refused is not held");
        assert!(limiter.table_growing(1000, 5000, None).is_err());
        let mut other = Limiter::new(Some(100_000), Arc::clone(&held));
        assert!(other.memory_growing(0, 65_536, None).is_err(), "another guest of the same task");
        drop(limiter);
        assert_eq!(held.bytes(), 0, "what a guest held goes with it");
        assert!(other.memory_growing(0, 65_536, None).unwrap());
    }

    #[test]
    fn a_failed_allocation_is_not_counted() {
        let held: Arc<MemoryUsage> = Arc::default();
        let mut limiter = Limiter::new(None, Arc::clone(&held));
        assert!(limiter.memory_growing(0, 65_536, None).unwrap());
        limiter.memory_grow_failed(wasmtime::Error::msg("no room")).unwrap();
        assert_eq!(held.bytes(), 0);
        assert!(!limiter.memory_growing(0, 65_536, Some(1)).unwrap(), "its own maximum holds");
        limiter.memory_grow_failed(wasmtime::Error::msg("its maximum")).unwrap();
        assert_eq!(held.bytes(), 0);
    }
}

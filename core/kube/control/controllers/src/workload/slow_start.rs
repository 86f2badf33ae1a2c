//! Slow start: after a rejected pod, a workload creates one pod at a time, then two, then four and
//! so on, as in Kubernetes. Only for workloads with identical pods, where the cause of one
//! rejection probably applies to all. With different pods, one that is always rejected would block
//! the others.

use quorate_seams::sync::Mutex;
use quorate_types::ObjectKey;
use std::collections::BTreeMap;

/// The most pods that a workload creates or deletes in one call.
pub(crate) const BATCH: usize = 500;

/// The workloads of a kind with recently rejected pods, and the number of pods that each may
/// create.
#[derive(Debug, Default)]
pub(crate) struct SlowStart(Mutex<BTreeMap<ObjectKey, usize>>);

impl SlowStart {
    /// The most pods to create now.
    pub(crate) fn limit(&self, key: &ObjectKey) -> usize {
        self.0.lock().get(key).copied().unwrap_or(BATCH)
    }

    /// Records how many pods were created, and whether any was rejected.
    pub(crate) fn note(&self, key: &ObjectKey, created: usize, refused: bool) {
        let mut all = self.0.lock();
        if refused {
            all.insert(key.clone(), 1);
        } else if let Some(limit) = all.get_mut(key).filter(|_| created > 0) {
            *limit *= 2;
            if *limit >= BATCH {
                all.remove(key);
            }
        }
    }

    /// Removes a deleted workload.
    pub(crate) fn forget(&self, key: &ObjectKey) {
        self.0.lock().remove(key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_start_doubles_the_batch_after_a_rejection() {
        let (slow, key) = (SlowStart::default(), ObjectKey::namespaced("shop", "web"));
        assert_eq!(slow.limit(&key), BATCH);
        slow.note(&key, 300, true);
        let mut limits = Vec::new();
        for _ in 0..10 {
            limits.push(slow.limit(&key));
            slow.note(&key, slow.limit(&key), false);
        }
        assert_eq!(limits, [1, 2, 4, 8, 16, 32, 64, 128, 256, BATCH]);
        slow.note(&key, 0, true);
        slow.note(&key, 0, false);
        assert_eq!(slow.limit(&key), 1, "nothing was tried");
    }
}

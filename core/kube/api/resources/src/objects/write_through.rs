//! Passes written objects to the cache of the same process, which then need not decode them.
//!
//! The cache still learns of every write from its watch, which may be before the writer does. So an object is put here
//! before its transaction is sent.
//!
//! Invariant: an object is given out only for the very bytes to which it was encoded.

use crate::{Error, Object, decode_stored};
use bytes::Bytes;
use quorate_seams::sync::Mutex;
use quorate_store::KeyValue;
use std::collections::BTreeMap;

/// The most stored bytes of the objects here. Only a cache that lags, and writes that are cancelled, leave any behind.
const MAX_BYTES: usize = 4 << 20;

/// Objects that are being written.
#[derive(Debug, Default)]
pub struct WriteThrough(Mutex<Pending>);

#[derive(Debug, Default)]
struct Pending {
    by_key: BTreeMap<Bytes, (Bytes, Box<Object>)>,
    bytes: usize,
}

impl WriteThrough {
    pub(super) fn put(&self, key: Bytes, value: Bytes, object: Object) {
        let mut pending = self.0.lock();
        if pending.bytes > MAX_BYTES {
            *pending = Pending::default();
        }
        pending.bytes += value.len();
        if let Some((replaced, _)) = pending.by_key.insert(key, (value, Box::new(object))) {
            pending.bytes -= replaced.len();
        }
    }

    /// The result of [`decode_stored`].
    ///
    /// # Errors
    /// As there.
    pub fn take_or_decode(&self, kv: &KeyValue) -> Result<Object, Error> {
        let mut pending = self.0.lock();
        let found = pending.by_key.remove(&kv.key);
        pending.bytes -= found.as_ref().map_or(0, |(value, _)| value.len());
        drop(pending);
        let Some((_, mut object)) = found.filter(|(value, _)| *value == kv.value) else {
            return decode_stored(kv);
        };
        object.metadata.resource_version = Some(kv.mod_revision);
        Ok(*object)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_that_nobody_takes_are_bounded() {
        let (objects, value) = (WriteThrough::default(), Bytes::from(vec![0; MAX_BYTES / 4]));
        for key in 0..20 {
            objects.put(vec![key].into(), value.clone(), Object::default());
            assert!((1..=5).contains(&objects.0.lock().by_key.len()));
        }
    }
}

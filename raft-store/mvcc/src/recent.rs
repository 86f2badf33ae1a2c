//! A cache of the most recently written keys. Writing a key again requires its previous metadata,
//! and reading that from the database takes about as long as the write.
//!
//! It sits between apply and the view that apply reads. It is updated after every computed batch,
//! and cleared if a batch is not written or the state is replaced.
//!
//! Invariants: its contents equal what the view shows, so results with and without the cache are
//! the same. Its size is limited in bytes. It evicts small parts at a time, so that no apply waits
//! long.

use crate::Error;
use crate::db::{Family, View, Visit};
use crate::layout::Head;
use bytes::Bytes;
use std::collections::{HashMap, VecDeque};
use std::fmt;
use std::hash::{BuildHasher, BuildHasherDefault, Hasher, RandomState};

const PARTS: usize = 64;
/// Most bytes of a part: 32 MiB in total.
const PART_BYTES: usize = 512 * 1024;
/// Memory that a key takes besides its bytes and its value.
const KEY_BYTES: usize = 200;
/// Larger values are not cached.
const MAX_VALUE_BYTES: usize = PART_BYTES / 8;

pub(crate) struct RecentKeys {
    parts: Vec<Part>,
    hashes: RandomState,
}

/// What is cached for a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Remembered {
    pub(crate) head: Head,
    /// The stored value; only if it is likely to be needed, because it takes much more memory.
    pub(crate) value: Option<Bytes>,
}

#[derive(Default)]
struct Part {
    /// Keyed by hash. Of two keys with the same hash, the newer one is cached.
    keys: HashMap<u64, Recent, BuildHasherDefault<Hashed>>,
    bytes: usize,
    /// Order in which keys are considered for eviction; some may be gone already.
    order: VecDeque<u64>,
}

struct Recent {
    key: Box<[u8]>,
    now: Remembered,
    /// Written again since it was last considered: it stays for another round.
    stays: bool,
}

/// Uses hashes as they are.
#[derive(Default)]
struct Hashed(u64);

impl Default for RecentKeys {
    fn default() -> Self {
        let parts = (0..PARTS).map(|_| Part::default()).collect();
        Self { parts, hashes: RandomState::new() }
    }
}

impl RecentKeys {
    /// The state as a view shows it. The view must contain every batch passed to
    /// [`RecentKeys::written`].
    pub(crate) fn over<'a>(&'a self, view: &'a dyn View) -> CachedView<'a> {
        CachedView { recent: self, view }
    }

    /// Records the keys that a batch writes, in order; `None` for deleted ones.
    pub(crate) fn written(&mut self, keys: Vec<(Bytes, Option<Remembered>)>) {
        for (key, now) in keys {
            let hash = self.hashes.hash_one(&key[..]);
            let part = &mut self.parts[part_of(hash)];
            match now {
                Some(now) => part.put(hash, &key, now),
                None => part.forget(hash),
            }
        }
    }

    fn find(&self, key: &[u8]) -> Option<&Remembered> {
        let hash = self.hashes.hash_one(key);
        self.parts[part_of(hash)].find(hash, key)
    }
}

impl fmt::Debug for RecentKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RecentKeys").finish_non_exhaustive()
    }
}

/// The part for a key, chosen by other bits of its hash than those that matter within the part.
fn part_of(hash: u64) -> usize {
    usize::from(hash.to_le_bytes()[4]) % PARTS
}

impl Part {
    fn find(&self, hash: u64, key: &[u8]) -> Option<&Remembered> {
        let recent = self.keys.get(&hash).filter(|recent| *recent.key == *key);
        recent.map(|recent| &recent.now)
    }

    fn put(&mut self, hash: u64, key: &[u8], mut now: Remembered) {
        now.value = now.value.filter(|value| value.len() <= MAX_VALUE_BYTES);
        match self.keys.get_mut(&hash).filter(|recent| *recent.key == *key) {
            Some(recent) => {
                self.bytes -= recent.bytes();
                (recent.now, recent.stays) = (now, true);
                self.bytes += recent.bytes();
            }
            None => {
                let recent = Recent { key: key.into(), now, stays: false };
                self.bytes += recent.bytes();
                match self.keys.insert(hash, recent) {
                    Some(other) => self.bytes -= other.bytes(),
                    None => self.order.push_back(hash),
                }
            }
        }
        while self.bytes > PART_BYTES
            && let Some(hash) = self.order.pop_front()
        {
            match self.keys.get_mut(&hash) {
                Some(recent) if recent.stays => {
                    recent.stays = false;
                    self.order.push_back(hash);
                }
                Some(_) => self.forget(hash),
                None => {}
            }
        }
    }

    fn forget(&mut self, hash: u64) {
        if let Some(recent) = self.keys.remove(&hash) {
            self.bytes -= recent.bytes();
        }
        // Keys that are created and deleted repeatedly would fill the queue.
        if self.order.len() > 2 * self.keys.len() + PARTS {
            self.order = self.keys.keys().copied().collect();
        }
    }
}

impl Recent {
    fn bytes(&self) -> usize {
        KEY_BYTES + self.key.len() + self.now.value.as_ref().map_or(0, Bytes::len)
    }
}

impl Hasher for Hashed {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = self.0.rotate_left(8) ^ u64::from(*byte);
        }
    }

    fn write_u64(&mut self, hash: u64) {
        self.0 = hash;
    }
}

/// A view that answers from the cache if it can.
pub(crate) struct CachedView<'a> {
    recent: &'a RecentKeys,
    view: &'a dyn View,
}

impl CachedView<'_> {
    /// The metadata of a key, if it is cached.
    pub(crate) fn head(&self, key: &[u8]) -> Option<Head> {
        self.recent.find(key).map(|found| found.head)
    }
}

impl View for CachedView<'_> {
    fn value(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, Error> {
        if family == Family::Cur
            && let Some(Remembered { value: Some(value), .. }) = self.recent.find(key)
        {
            return Ok(Some(value.clone()));
        }
        self.view.value(family, key)
    }

    fn scan(
        &self,
        family: Family,
        start: &[u8],
        end: Option<&[u8]>,
        visit: &mut Visit<'_>,
    ) -> Result<(), Error> {
        self.view.scan(family, start, end, visit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_seams::{Random, SeededRandom};
    use std::collections::BTreeMap;

    #[test]
    fn the_cache_returns_the_last_write_or_nothing() {
        let (random, mut part) = (SeededRandom::new(7), Part::default());
        // Some keys share a hash.
        let hash = |key: &[u8]| u64::from(crc32c::crc32c(key) % 31);
        let mut written: BTreeMap<Vec<u8>, Remembered> = BTreeMap::new();
        let (mut told, mut there) = (0, 0);
        for step in 0..2000_u32 {
            let key = || random.below(40).to_string().into_bytes();
            let (changed, asked) = (key(), key());
            match usize::try_from(random.below(8)).unwrap() {
                0 => {
                    part.forget(hash(&changed));
                    written.remove(&changed);
                }
                // Some values are too large.
                size => {
                    let head = Head { version: step.into(), ..Head::default() };
                    let value = Some(Bytes::from(vec![0_u8; MAX_VALUE_BYTES * 2 / size]));
                    let now = Remembered { head, value };
                    part.put(hash(&changed), &changed, now.clone());
                    written.insert(changed, now);
                }
            }
            let is = written.get(&asked);
            there += usize::from(is.is_some());
            if let Some(found) = part.find(hash(&asked), &asked) {
                assert_eq!(Some(found.head), is.map(|is| is.head));
                assert!(found.value.is_none() || is.is_some_and(|is| is.value == found.value));
                told += 1;
            }
            assert_eq!(part.keys.values().map(Recent::bytes).sum::<usize>(), part.bytes);
            assert!(part.bytes <= PART_BYTES);
            assert!(part.order.len() <= 2 * part.keys.len() + PARTS + 1);
        }
        assert!(there / 10 < told && told < there, "{told} of {there}");
    }
}

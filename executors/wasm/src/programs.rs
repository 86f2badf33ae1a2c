//! The programs of a node. Each is compiled once, cached on disk and shared by all tasks that run
//! it.
//!
//! Invariant: only one compilation runs at a time, so that malicious modules cannot pile up
//! threads and memory. Loading a compiled program does not wait for it.

use crate::aot::{Cache, Name};
use crate::compilations::Compilations;
use crate::engine::Host;
use crate::failure::Failure;
use crate::image::{Image, Version};
use crate::program::{Kind, Program, compile, load};
use quorate_images::Digest;
use quorate_seams::sync::Mutex;
use std::collections::{HashMap, VecDeque};
use std::hash::Hash;
use std::sync::{Arc, Weak};

/// Number of programs that stay loaded without a task, because another task is likely to need them
/// soon.
const MAX_IDLE_PROGRAMS: usize = 16;

/// Holds the program of one module while it is in use.
type Slot = Arc<Mutex<Weak<Program>>>;

/// Compiles, caches and shares programs. See the documentation of this module.
pub(crate) struct Programs {
    pool: u32,
    host: Mutex<Option<Arc<Host>>>,
    pub(crate) cache: Cache,
    by_version: Slots<Version>,
    by_digest: Slots<Digest>,
    recent: Mutex<VecDeque<Arc<Program>>>,
    compiling: Mutex<()>,
    pub(crate) compilations: Compilations,
}

impl Programs {
    pub(crate) fn new(pool: u32, cache: Cache) -> Self {
        let (host, recent, compiling, compilations) = Default::default();
        let (by_version, by_digest) = (Slots(Mutex::default()), Slots(Mutex::default()));
        Self { pool, host, cache, by_version, by_digest, recent, compiling, compilations }
    }

    /// The engine. The first call creates it, and reserves the address space of its pool.
    pub(crate) fn host(&self) -> wasmtime::Result<Arc<Host>> {
        let mut host = self.host.lock();
        if let Some(host) = &*host {
            return Ok(Arc::clone(host));
        }
        Ok(Arc::clone(host.insert(Arc::new(Host::new(self.pool)?))))
    }

    /// The program of a module of at most `limit` bytes, which is read only if it is not known.
    /// Blocks while it is compiled.
    pub(crate) fn of(
        &self,
        reference: &str,
        image: Image,
        limit: u64,
    ) -> Result<Arc<Program>, Failure> {
        let version = image.version.clone();
        let read = || self.of_bytes(reference, &image.read(limit)?);
        match version {
            Some(version) => self.by_version.get_or_make(version, read),
            None => read(),
        }
    }

    fn of_bytes(&self, reference: &str, bytes: &[u8]) -> Result<Arc<Program>, Failure> {
        let (kind, digest) = (Kind::of(bytes)?, Digest::of(bytes));
        self.by_digest.get_or_make(digest, || {
            let program = Arc::new(self.make(reference, kind, &digest, bytes)?);
            let mut recent = self.recent.lock();
            recent.truncate(MAX_IDLE_PROGRAMS - 1);
            recent.push_front(Arc::clone(&program));
            Ok(program)
        })
    }

    #[allow(unsafe_code, reason = "see the page of `aot`")]
    fn make(
        &self,
        reference: &str,
        kind: Kind,
        digest: &Digest,
        bytes: &[u8],
    ) -> Result<Program, Failure> {
        let host = self.host().map_err(Failure::Engine)?;
        let name = Name { kind, digest: digest.hex(), fingerprint: host.fingerprint() };
        if let Some(code) = self.cache.load(&name) {
            // SAFETY: the key authenticates that this node has stored the entry, and that it comes
            // from `compile` below with an engine of this fingerprint.
            if let Ok(program) = unsafe { load(&host, kind, &code) } {
                return Ok(program);
            }
        }
        let code = {
            let _shown = self.compilations.begin(reference);
            let _one = self.compiling.lock();
            compile(&host, kind, bytes)?
        };
        // SAFETY: it comes from `compile` with this engine.
        let program = unsafe { load(&host, kind, &code) }?;
        self.cache.store(&name, &code);
        Ok(program)
    }
}

/// The loaded programs, by some key.
struct Slots<K>(Mutex<HashMap<K, Slot>>);

impl<K: Eq + Hash> Slots<K> {
    /// Of concurrent calls with one key, only the first makes the program.
    fn get_or_make(
        &self,
        key: K,
        make: impl FnOnce() -> Result<Arc<Program>, Failure>,
    ) -> Result<Arc<Program>, Failure> {
        let slot = self.slot(key);
        let mut slot = slot.lock();
        let program = slot.upgrade().map_or_else(make, Ok)?;
        *slot = Arc::downgrade(&program);
        Ok(program)
    }

    fn slot(&self, key: K) -> Slot {
        let mut slots = self.0.lock();
        slots.retain(|_, slot| {
            let used = slot.try_lock().is_none_or(|program| program.strong_count() > 0);
            used || Arc::strong_count(slot) > 1
        });
        slots.entry(key).or_default().clone()
    }
}

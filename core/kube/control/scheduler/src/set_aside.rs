//! Keeps an object at which the scheduler panics or blocks from stopping it for all others.
//!
//! After a panic, the scheduler's state cannot be trusted. The panic therefore ends the session, and names the objects
//! that were being worked on. The next session starts from the cache, and leaves them out.

use crate::progress::Progress;
use quorate_resources::Object;
use quorate_seams::Monotonic;
use quorate_types::{ObjectKey, Uid};
use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Weak;
use std::time::Duration;

/// The pause before a pod at which a plugin has blocked is tried again, if that call has returned by then.
const BLOCKED_RETRY: Duration = Duration::from_secs(60);
/// Each keeps a model of the cluster in memory.
const MAX_BLOCKED_THREADS: usize = 8;

#[derive(Clone, Debug)]
struct Blocked {
    key: ObjectKey,
    thread: Weak<Progress>,
    due: Monotonic,
}

impl Blocked {
    fn lasts(&self) -> bool {
        self.thread.strong_count() > 0
    }
}

/// The objects that the scheduler leaves out.
#[derive(Clone, Debug, Default)]
pub(crate) struct SetAside {
    panicked: BTreeSet<Uid>,
    blocked: BTreeMap<Uid, Blocked>,
}

impl SetAside {
    pub(crate) fn has(&self, object: &Object) -> bool {
        object
            .metadata
            .uid
            .as_ref()
            .is_some_and(|uid| self.panicked.contains(uid) || self.blocked.contains_key(uid))
    }

    /// Adds the pod at which a thread was abandoned.
    pub(crate) fn block(&mut self, pod: &Object, thread: Weak<Progress>, now: Monotonic) {
        self.take_due(now);
        let blocked = Blocked { key: pod.key(), thread, due: now + BLOCKED_RETRY };
        self.blocked.extend(pod.metadata.uid.clone().map(|uid| (uid, blocked)));
    }

    /// Whether another thread may be abandoned.
    pub(crate) fn has_room(&self) -> bool {
        self.blocked.values().filter(|it| it.lasts()).count() < MAX_BLOCKED_THREADS
    }

    pub(crate) fn next_due(&self) -> Option<Monotonic> {
        self.blocked.values().map(|it| it.due).min()
    }

    /// Removes the pods that are tried again now.
    pub(crate) fn take_due(&mut self, now: Monotonic) -> Vec<ObjectKey> {
        for it in self.blocked.values_mut().filter(|it| it.due <= now && it.lasts()) {
            it.due = now + BLOCKED_RETRY;
        }
        self.blocked.extract_if(.., |_, it| it.due <= now).map(|(_, it)| it.key).collect()
    }

    /// Adds the objects that a panic names. Returns whether one of them is new.
    pub(crate) fn learn(&mut self, panic: Box<dyn Any + Send>) -> bool {
        let before = self.panicked.len();
        if let Ok(named) = panic.downcast::<Self>() {
            self.panicked.extend(named.panicked);
        }
        self.panicked.len() > before
    }
}

/// Works on objects. If that panics, the panic goes on, and names them.
pub(crate) fn working_on<'o, T>(
    objects: impl IntoIterator<Item = &'o Object>,
    work: impl FnOnce() -> T,
) -> T {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|panic| {
        if panic.is::<SetAside>() {
            resume_unwind(panic);
        }
        let mut named = SetAside::default();
        for object in objects {
            let (kind, key) = (object.group_kind(), object.key());
            tracing::error!(%kind, %key, "scheduler panicked, object set aside");
            named.panicked.extend(object.metadata.uid.clone());
        }
        resume_unwind(Box::new(named))
    })
}

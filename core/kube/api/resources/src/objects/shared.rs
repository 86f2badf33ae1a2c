//! State that all handles of the same objects share, such as indexes and open connections.

use super::Objects;
use quorate_seams::sync::Mutex;
use std::any::{Any, TypeId};
use std::collections::BTreeMap;
use std::sync::Arc;

type Erased = Arc<dyn Any + Send + Sync>;

#[derive(Debug, Default)]
pub(super) struct Shared(Mutex<BTreeMap<(TypeId, &'static str), Erased>>);

impl Objects {
    /// The one value of this type and name, which the first call creates. It is dropped with the last handle, so it
    /// must not contain one.
    #[doc(hidden)]
    pub fn shared<T: Send + Sync + 'static>(
        &self,
        name: &'static str,
        create: impl FnOnce() -> T,
    ) -> Arc<T> {
        let mut all = self.inner.shared.0.lock();
        let create = || -> Erased { Arc::new(create()) };
        let value = all.entry((TypeId::of::<T>(), name)).or_insert_with(create);
        Arc::clone(value).downcast().expect("it is kept under its type")
    }
}

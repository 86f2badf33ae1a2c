//! Remembers what admission reads while several objects are prepared together.
//!
//! Thousands of pods are created at once, and the rules for all of them are the same. Reading these
//! for each pod took longer than most other steps of its creation.

use super::Objects;
use crate::Error;
use quorate_seams::sync::Mutex;
use std::any::{Any, TypeId};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use tokio::sync::OnceCell;

type Found = Arc<dyn Any + Send + Sync>;
type Cells = BTreeMap<(TypeId, String), Arc<OnceCell<Found>>>;

/// The results, by their type and the name that the reader has given them.
#[derive(Default)]
pub(super) struct Memo(Mutex<Cells>);

impl Memo {
    /// Forgets everything, so that the next objects are checked against the present state.
    pub(super) fn clear(&self) {
        self.0.lock().clear();
    }
}

impl fmt::Debug for Memo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.lock().keys().map(|(_, name)| name)).finish()
    }
}

impl Objects {
    /// Reads something that admission needs, once for all objects that are prepared together: a few
    /// dozen of those passed to [`Objects::commit_each`]. `name` identifies the result, with
    /// everything that it depends on.
    ///
    /// # Errors
    /// Those of the read. The next object repeats the read.
    pub async fn read_once<T: Send + Sync + 'static>(
        &self,
        name: &str,
        read: impl Future<Output = Result<T, Error>> + Send,
    ) -> Result<Arc<T>, Error> {
        let Some(memo) = &self.memo else { return read.await.map(Arc::new) };
        let id = (TypeId::of::<T>(), name.to_owned());
        let cell = Arc::clone(memo.0.lock().entry(id).or_default());
        let read = async { read.await.map(|found| -> Found { Arc::new(found) }) };
        let found = Arc::clone(cell.get_or_try_init(|| read).await?);
        Ok(found.downcast().expect("it is kept under its type"))
    }
}

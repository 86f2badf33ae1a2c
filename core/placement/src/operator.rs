//! What an operator does to items and instances, without the application's types. Not a stable interface.
//!
//! Unstable: only for Quorate's own crates.

use crate::context::Context;
use crate::follow::until;
use crate::instance::State;
use crate::{Error, Explanation, Registration, keys};
use bytes::Bytes;
use quorate_seams::{spawn_blocking, timeout};
use quorate_store::{Error as StoreError, Op, Txn};
use std::sync::Arc;
use std::time::Duration;

/// How long after its time a lease may still be there.
const EXPIRY_MARGIN: Duration = Duration::from_secs(3);

/// One item of a placement.
pub struct ItemHandle {
    context: Arc<Context>,
    key: Bytes,
}

impl ItemHandle {
    /// Its key, as messages show it.
    #[must_use]
    pub fn key(&self) -> String {
        self.context.item_type.describe(&self.key)
    }

    /// As [`crate::Placement::explain`].
    pub async fn explain(&self) -> Result<Explanation, Error> {
        self.context.explain(&self.key).await
    }

    /// As [`crate::Placement::pin`].
    pub async fn pin(&self, instances: Vec<String>) -> Result<(), Error> {
        self.context.pin(&self.key, instances).await
    }

    /// As [`crate::Placement::unpin`].
    pub async fn unpin(&self) -> Result<(), Error> {
        self.context.unpin(&self.key).await
    }
}

impl std::fmt::Debug for ItemHandle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("ItemHandle").field(&self.key()).finish()
    }
}

impl Registration {
    /// The names of the placements that are open here.
    #[doc(hidden)]
    #[must_use]
    pub fn placement_names(&self) -> Vec<String> {
        self.placements().iter().map(|it| it.name.to_string()).collect()
    }

    /// The item whose key messages show as this text. A string needs no quotes.
    #[doc(hidden)]
    pub async fn find_item(&self, placement: &str, text: &str) -> Result<ItemHandle, Error> {
        let context = self.open_placement(placement)?;
        let not_found = Error::NotFound { placement: placement.to_owned(), key: text.to_owned() };
        let forms = [text.to_owned(), format!("{text:?}")];
        let items = context.current()?.items.clone();
        let item_type = context.item_type.clone();
        let search = move || {
            let existing = items.into_iter().filter(|(_, item)| item.row.is_some());
            let found = existing.filter_map(|(key, _)| {
                let shown = item_type.describe(&key);
                Some((forms.iter().position(|form| *form == shown)?, key))
            });
            found.min()
        };
        let (_, key) = spawn_blocking(search).await.ok_or(Error::Stopped)?.ok_or(not_found)?;
        Ok(ItemHandle { context, key })
    }

    /// Whether an instance has this name, or has had it lately.
    #[doc(hidden)]
    #[must_use]
    pub fn knows_instance(&self, name: &str) -> bool {
        self.instance().state.borrow().knows(name)
    }

    /// Waits until an instance that has stopped has no lease. It is never revoked, since a paused owner relies on its time.
    #[doc(hidden)]
    pub async fn await_expiry(&self, name: &str) -> Result<(), Error> {
        let instance = self.instance();
        let leases: Vec<_> =
            instance.state.borrow().instances.named(name).map(|it| it.lease).collect();
        let mut longest = Duration::ZERO;
        for lease in leases {
            match instance.store.lease_time_to_live(lease).await {
                Ok(found) => longest = longest.max(found.granted),
                Err(StoreError::LeaseNotFound { .. }) => {}
                Err(error) => return Err(error.into()),
            }
        }
        let is_gone = |state: &State| state.instances.named(name).next().is_none();
        // A new leader gives each lease its full time again.
        let limit = 2 * longest + EXPIRY_MARGIN;
        let expired = timeout(instance.clock(), limit, until(&instance.state, is_gone)).await;
        expired
            .ok_or_else(|| Error::invalid(format!("{name} still renews its lease: stop it first")))
    }

    /// Forgets an instance that has no lease: its name, its drain, and the items that wait for its return.
    #[doc(hidden)]
    pub async fn forget_instance(&self, name: &str) -> Result<(), Error> {
        let instance = self.instance();
        for placement in self.placements() {
            instance.commit(Txn::delete(placement.keys.roster_entry(name))).await?;
        }
        let records = [keys::drain(name), keys::name(name)].map(Op::delete);
        instance.commit(Txn::ops(records)).await.map(drop)
    }

    pub(crate) fn open_placement(&self, name: &str) -> Result<Arc<Context>, Error> {
        let open = self.placements().into_iter().find(|it| *it.name == *name);
        open.ok_or_else(|| {
            Error::invalid(format!("no placement {name:?} is open on this instance"))
        })
    }
}

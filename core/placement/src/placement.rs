//! The application's handle of a placement.

use crate::assignment::TaskFn;
use crate::calls::{Callee, Handlers, Role};
use crate::context::Context;
use crate::{Assignment, Error, Explanation, Grant, Load, Owner, Serving, Status, TaskError};
use bytes::Bytes;
use futures::future::{BoxFuture, ready};
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt};
use quorate_codec::Key;
use quorate_codec::key;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

/// Items with keys of the type `K` and values of the type `T`, and their owners.
///
/// The methods that are not `async` read a local copy, which lags a little behind the store. They
/// fail with [`Error::Stale`] while this instance is cut off.
pub struct Placement<K, T> {
    context: Arc<Context>,
    types: PhantomData<fn() -> (K, T)>,
}

impl<K: Key, T: Serialize + DeserializeOwned + Send + Sync + 'static> Placement<K, T> {
    pub(crate) fn new(context: Arc<Context>) -> Self {
        Self { context, types: PhantomData }
    }

    /// Its name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.context.name
    }

    /// Adds an item or changes its value. A change reaches the running task through
    /// [`Assignment::changed`], and moves the item only if the policy asks for that.
    ///
    /// # Errors
    /// The items are a table's rows, the item is too large or cannot be encoded, or the store failed.
    pub async fn insert(&self, key: &K, value: &T) -> Result<(), Error> {
        let item = encode(key, value)?;
        self.context.insert([item].into()).await
    }

    /// Inserts many items, in as many transactions as that takes. Those that already have their
    /// value are left alone, so every instance can call this when it starts.
    ///
    /// # Errors
    /// As [`Placement::insert`]. If the store failed, some of the items may have been inserted.
    pub fn insert_all<I: IntoIterator<Item = (K, T)>>(
        &self,
        items: I,
    ) -> BoxFuture<'_, Result<(), Error>> {
        // The future does not hold the iterator, whose closures could keep it from being `Send`.
        let items: Result<_, Error> =
            items.into_iter().map(|(key, value)| encode(&key, &value)).collect();
        Box::pin(async move { self.context.insert(items?).await })
    }

    /// Removes an item, if it exists. Its fences end at once and its grants are revoked;
    /// [`Placement::wait_for_release`] waits for its tasks.
    ///
    /// # Errors
    /// The items are a table's rows, or the store failed.
    pub async fn remove(&self, key: &K) -> Result<(), Error> {
        self.context.remove(&key::to_vec(key)?).await
    }

    /// Call it after removing an item or its row: waits until the tasks of the removed item have
    /// ended. It does not wait for those of an item that exists.
    ///
    /// # Errors
    /// The store failed.
    pub async fn wait_for_release(&self, key: &K) -> Result<(), Error> {
        self.context.wait_for_release(&key::to_vec(key)?).await
    }

    /// Keeps an item on the named instances whenever they can take it, until it is unpinned or
    /// removed. The first of them is its primary. This does not wait for the moves.
    ///
    /// # Errors
    /// [`Error::NotFound`]; there are more names than replicas, or one is not that of an instance
    /// that serves the placement; or the store failed.
    pub async fn pin(&self, key: &K, instances: &[impl AsRef<str>]) -> Result<(), Error> {
        let instances = instances.iter().map(|name| name.as_ref().to_owned()).collect();
        self.context.pin(&key::to_vec(key)?, instances).await
    }

    /// Leaves an item to the policy again.
    ///
    /// # Errors
    /// [`Error::Stale`], or the store failed.
    pub async fn unpin(&self, key: &K) -> Result<(), Error> {
        self.context.unpin(&key::to_vec(key)?).await
    }

    /// What each serving instance owns, sorted by name. It decodes all items.
    ///
    /// # Errors
    /// [`Error::Stale`], or a key cannot be decoded.
    pub fn loads(&self) -> Result<Vec<Load<K>>, Error> {
        self.context.loads()
    }

    /// The serving instances, sorted by name, with what they hold for other accounts than this one.
    #[doc(hidden)]
    pub fn servers_for(&self, account: &str) -> Result<Vec<crate::InstanceInfo>, Error> {
        self.context.servers_for(account)
    }

    /// The value of an item.
    ///
    /// # Errors
    /// [`Error::Stale`], or it cannot be decoded.
    pub fn get(&self, key: &K) -> Result<Option<T>, Error> {
        let key = key::to_vec(key)?;
        let item = self.context.current()?.item(&key);
        Ok(item.row.as_ref().map(|row| quorate_codec::from_slice(&row.value)).transpose()?)
    }

    /// The keys of all items, in order.
    ///
    /// # Errors
    /// [`Error::Stale`], or one cannot be decoded.
    pub fn keys(&self) -> Result<Vec<K>, Error> {
        let view = self.context.current()?;
        let existing = view.items.iter().filter(|(_, item)| item.row.is_some());
        let mut keys =
            existing.map(|(key, _)| key::from_slice(key)).collect::<Result<Vec<K>, _>>()?;
        drop(view);
        keys.sort();
        Ok(keys)
    }

    /// Offers this instance as an owner, and runs `task` for each item that it gets. A second call
    /// replaces the first, whose grants are revoked.
    ///
    /// | the task | the item |
    /// |---|---|
    /// | runs, or returns `Ok` | stays here until its grant is revoked |
    /// | returns `Err`, panics, or exceeds the policy's `prepare_timeout` | goes to another instance, or comes back after a back-off |
    ///
    /// The task is dropped before another instance can acquire the item, so it must not block its
    /// thread. Tasks that it spawns are not stopped with it.
    pub fn serve<F, Fut>(&self, task: F) -> Serving
    where
        F: Fn(Assignment<K, T>) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<(), TaskError>> + Send + 'static,
    {
        let task: Arc<TaskFn> = Arc::new(move |channels| match Assignment::new(channels) {
            Ok(assignment) => task(assignment).boxed(),
            Err(error) => ready(Err(error.into())).boxed(),
        });
        Serving::start(self.context.clone(), task)
    }

    /// Begins the list of the calls that this instance answers for the items that it owns. `S` is the
    /// state that an item's task [attaches](Handlers::attach) for them.
    pub fn handlers<S: Send + Sync + 'static>(&self) -> Handlers<K, S> {
        Handlers::new(self.context.clone())
    }

    /// Addresses calls to the [owner](Placement::owner) of an item, which is its primary if the policy has one.
    pub fn to(&self, key: &K) -> Callee {
        Callee::of_item(&self.context, key, Role::of_owner(&self.context))
    }

    /// Addresses calls to any replica of an item: this instance's if it has one, and else the others in turn.
    pub fn to_any_replica(&self, key: &K) -> Callee {
        Callee::of_item(&self.context, key, Role::AnyReplica)
    }

    /// Each item that has [owners](Placement::owners), and then each item whose owners change, also in
    /// their labels. The list is empty if it has lost them all, or was removed.
    ///
    /// A slow reader skips what has been replaced meanwhile. The stream pauses while this instance is cut
    /// off, and ends when it stops.
    #[must_use]
    pub fn owner_changes(&self) -> BoxStream<'static, (K, Vec<Owner>)> {
        let decode =
            |(key, owners): (Bytes, _)| ready(key::from_slice(&key).ok().zip(Some(owners)));
        self.context.owner_changes().filter_map(decode).boxed()
    }

    /// Where to send a request for an item: its primary if the policy has one, else its first owner. That
    /// instance must check [`Placement::grant`], as it may still be preparing or have just handed over.
    ///
    /// # Errors
    /// [`Error::NotFound`], [`Error::NoOwner`] or [`Error::Stale`].
    pub fn owner(&self, key: &K) -> Result<Owner, Error> {
        self.context.owner(&key::to_vec(key)?)
    }

    /// The owners of an item's replicas: the primary, then the pinned ones in their order, then the
    /// others by replica.
    ///
    /// # Errors
    /// [`Error::NotFound`] or [`Error::Stale`].
    pub fn owners(&self, key: &K) -> Result<Vec<Owner>, Error> {
        self.context.owners(&key::to_vec(key)?)
    }

    /// As [`Placement::owners`], but it also answers while this instance is cut off, however old its
    /// copy is.
    ///
    /// # Errors
    /// [`Error::NotFound`].
    pub fn last_known_owners(&self, key: &K) -> Result<Vec<Owner>, Error> {
        let key = key::to_vec(key)?;
        self.context.owners_in(&self.context.view.borrow(), &key)
    }

    /// As [`Placement::owner`], but waits while there is none or this instance is cut off. It has no
    /// time limit, and is safe to cancel.
    ///
    /// # Errors
    /// [`Error::NotFound`] if the store confirms that, or the store's failure to answer.
    pub async fn wait_for_owner(&self, key: &K) -> Result<Owner, Error> {
        self.context.wait_for_owner(&key::to_vec(key)?).await
    }

    /// This instance's grant for an item, from when its task acquires it until it is revoked.
    #[must_use]
    pub fn grant(&self, key: &K) -> Option<Grant> {
        self.context.grant(&key::to_vec(key).ok()?)
    }

    /// The grant of the primary's role, while this instance has it. It has its own epoch and fence.
    #[must_use]
    pub fn primary_grant(&self, key: &K) -> Option<Grant> {
        let key = key::to_vec(key).ok()?;
        self.context.primaries.read().get(&key[..]).filter(|grant| grant.is_held()).cloned()
    }

    /// As [`Placement::grant`], with the state that the task has given to [`Grant::attach`]. `None`
    /// until it has done so. With [`Handlers::local`](crate::Handlers::local), the compiler checks the type.
    ///
    /// # Panics
    /// The attached state has another type.
    #[must_use]
    #[track_caller]
    pub fn local<S: Send + Sync + 'static>(&self, key: &K) -> Option<(Grant, Arc<S>)> {
        let grant = self.grant(key)?;
        let state = grant.attached_as()?;
        Some((grant, state))
    }

    /// What an item's current owners have given to [`Grant::set_status`], by replica, with the
    /// primary's role last. It is empty if there is no owner, or none has set a status.
    ///
    /// # Errors
    /// A status cannot be decoded, or the store failed.
    pub async fn statuses<S: DeserializeOwned>(&self, key: &K) -> Result<Vec<Status<S>>, Error> {
        self.context.statuses(&key::to_vec(key)?).await
    }

    /// Says where an item is, and what keeps it from being where it should. After any change, this
    /// plans all items again, so do not call it for every request.
    ///
    /// # Errors
    /// [`Error::NotFound`], [`Error::Stale`], or the store failed.
    pub async fn explain(&self, key: &K) -> Result<Explanation, Error> {
        self.context.explain(&key::to_vec(key)?).await
    }
}

impl<K, T> Clone for Placement<K, T> {
    fn clone(&self) -> Self {
        Self { context: self.context.clone(), types: PhantomData }
    }
}

impl<K, T> fmt::Debug for Placement<K, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Placement").field(&self.context.name).finish()
    }
}

fn encode<K: Key, T: Serialize + DeserializeOwned>(
    key: &K,
    value: &T,
) -> Result<(Bytes, Bytes), Error> {
    let encoded = key::to_vec_checked(key)?;
    Ok((encoded.into(), quorate_codec::to_vec(value)?.into()))
}

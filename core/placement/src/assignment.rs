//! What the application's task gets, and how that task is registered.

use crate::Grant;
use crate::context::Context;
use crate::item_type::Value;
use crate::signal::Signal;
use crate::unstable::Devices;
use bytes::Bytes;
use futures::future::BoxFuture;
use quorate_codec::Key;
use quorate_coordination::Fence;
use quorate_coordination::unstable::FenceSource;
use quorate_seams::sync::Mutex;
use quorate_types::ClusterId;
use std::fmt;
use std::marker::PhantomData;
use std::sync::{Arc, Weak};

/// Why a task has failed. Any error converts into it with `?`.
pub type TaskError = Box<dyn std::error::Error + Send + Sync>;

/// Creates the task of an item.
pub(crate) type TaskFn =
    dyn Fn(Arc<Channels>) -> BoxFuture<'static, Result<(), TaskError>> + Send + Sync;
/// Creates the task of the primary's role.
pub(crate) type PrimaryFn =
    dyn Fn(Grant) -> BoxFuture<'static, Result<(), TaskError>> + Send + Sync;
/// [`Serving`] owns the function, which may itself own a handle of the placement.
pub(crate) type Handler = Weak<TaskFn>;

/// An item that this instance is to own. Prepare, then call [`Assignment::acquire`].
pub struct Assignment<K, T> {
    key: K,
    channels: Arc<Channels>,
    /// The value that the task has last been given.
    seen: Mutex<Value>,
    value_type: PhantomData<fn() -> T>,
}

/// Connects a task with the driver of its item.
pub(crate) struct Channels {
    pub(crate) key: Bytes,
    pub(crate) replica: u8,
    /// Whether this is the task of the primary's role, which runs beside that of the replica.
    pub(crate) is_primary: bool,
    pub(crate) devices: Option<Arc<Devices>>,
    pub(crate) state: Signal<TaskState>,
}

pub(crate) struct TaskState {
    pub(crate) value: Value,
    pub(crate) is_prepared: bool,
    /// Whether the replica is to end, and with it the primary's role.
    pub(crate) is_ending: bool,
    pub(crate) grant: Option<Grant>,
    pub(crate) on_primary: Option<Arc<PrimaryFn>>,
    /// `None` until the task has returned.
    pub(crate) outcome: Option<Result<(), String>>,
}

impl Channels {
    pub(crate) fn new(key: Bytes, replica: u8, value: Value) -> Self {
        let state = TaskState {
            value,
            is_prepared: false,
            is_ending: false,
            grant: None,
            on_primary: None,
            outcome: None,
        };
        Self { key, replica, is_primary: false, devices: None, state: Signal::new(state) }
    }

    pub(crate) fn value(&self) -> Value {
        self.state.lock().value.clone()
    }

    pub(crate) fn granted(&self) -> impl Future<Output = Grant> {
        self.state.find(|state| state.grant.clone())
    }
}

impl FenceSource for Channels {
    fn fence_in(&self, cluster: ClusterId) -> Option<Fence> {
        let state = self.state.lock();
        if state.is_prepared || self.is_primary {
            state.grant.as_ref()?.fence_in(cluster)
        } else {
            None
        }
    }
}

impl<K: Key, T: Send + Sync + 'static> Assignment<K, T> {
    pub(crate) fn new(channels: Arc<Channels>) -> Result<Self, quorate_codec::Error> {
        let key = quorate_codec::key::from_slice(&channels.key)?;
        let seen = Mutex::new(channels.value());
        Ok(Self { key, channels, seen, value_type: PhantomData })
    }

    /// The item's key.
    #[must_use]
    pub fn key(&self) -> &K {
        &self.key
    }

    /// The number of the replica, from 0.
    #[must_use]
    pub fn replica(&self) -> usize {
        self.channels.replica.into()
    }

    /// The names of the devices of a resource that are this task's alone until it ends: as many as
    /// [`crate::Policy::needs`] asks for. It is empty for a resource that is offered as a mere amount.
    #[must_use]
    pub fn devices(&self, resource: &str) -> &[String] {
        let names = self.channels.devices.as_ref().and_then(|devices| devices.get(resource));
        names.map_or(&[], Vec::as_slice)
    }

    /// The latest value that has reached this instance. After [`Assignment::acquire`], it includes
    /// every change from before the grant, such as the former owner's last fenced write.
    #[must_use]
    pub fn value(&self) -> Arc<T> {
        self.mark_seen(self.channels.value())
    }

    /// Waits for a newer value than this method or [`Assignment::value`] has last returned. It
    /// skips values that were replaced meanwhile, and is safe to cancel.
    pub async fn changed(&self) -> Arc<T> {
        let seen = self.seen.lock().clone();
        let newer = |it: &TaskState| (!Arc::ptr_eq(&it.value, &seen)).then(|| it.value.clone());
        self.mark_seen(self.channels.state.find(newer).await)
    }

    /// Says that the task is prepared, and waits until the former owner's task has ended. If the
    /// move is called off, the task is dropped here. From then on, the task's commands and writes carry
    /// the [fence](Grant::fence) of the grant.
    pub async fn acquire(&self) -> Grant {
        self.channels.state.update(|state| state.is_prepared = true);
        self.channels.granted().await
    }

    /// Runs `task` beside this one each time that this replica becomes the item's primary, with the
    /// grant of that role. It needs [`crate::Policy::primary`].
    ///
    /// The rules of [`crate::Placement::serve`] apply: it is dropped before the next primary's task
    /// starts, and if it fails, the replica does.
    pub fn on_primary<F, Fut>(&self, task: F)
    where
        F: Fn(Grant) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<(), TaskError>> + Send + 'static,
    {
        let task: Arc<PrimaryFn> = Arc::new(move |role| Box::pin(task(role)));
        self.channels.state.update(|state| state.on_primary.replace(task));
    }

    fn mark_seen(&self, value: Value) -> Arc<T> {
        *self.seen.lock() = value.clone();
        value.downcast().expect("a placement is open with one type")
    }
}

impl<K: fmt::Debug, T> fmt::Debug for Assignment<K, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Assignment")
            .field("key", &self.key)
            .field("replica", &self.channels.replica)
            .finish_non_exhaustive()
    }
}

/// The instance serves a placement until this is dropped. Its grants are then revoked, and others
/// take over without preparing first.
#[must_use = "the instance stops serving when this is dropped: bind it with `let _serving = ..`"]
pub struct Serving {
    context: Arc<Context>,
    task: Arc<TaskFn>,
}

impl Serving {
    pub(crate) fn start(context: Arc<Context>, task: Arc<TaskFn>) -> Self {
        context.view.send_modify(|view| view.handler = Some(Arc::downgrade(&task)));
        Self { context, task }
    }
}

impl Drop for Serving {
    fn drop(&mut self) {
        let own = Arc::downgrade(&self.task);
        self.context.view.send_modify(|view| {
            view.handler.take_if(|handler| handler.ptr_eq(&own));
        });
    }
}

impl fmt::Debug for Serving {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Serving").field(&self.context.name).finish()
    }
}

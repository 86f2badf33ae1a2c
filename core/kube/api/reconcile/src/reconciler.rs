//! The trait of controllers.

use crate::{Context, Error, Next, Watch};
use async_trait::async_trait;
use futures::stream::{self, BoxStream};
use quorate_types::ObjectKey;
use std::time::Duration;

/// Brings the objects of one kind from their present state to the desired one, one key at a time.
///
/// ```
/// # use {quorate_kinds::Pod, quorate_reconcile::*, quorate_resources::{Kind, ObjectKey}};
/// struct Pods;
///
/// #[async_trait::async_trait]
/// impl Reconciler for Pods {
///     fn name(&self) -> &'static str {
///         "pods"
///     }
///     fn watches(&self) -> Vec<Watch> {
///         vec![Watch::own(Pod::group_kind())]
///     }
///     async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
///         let Some(pod) = cx.snapshot().get::<Pod>(key) else { return Ok(Next::Done) };
///         cx.event(&pod.object, EventType::Normal, "Seen", "the pod has changed").await;
///         Ok(Next::Done)
///     }
/// }
/// ```
#[async_trait]
pub trait Reconciler: Send + Sync + 'static {
    /// Short name for logs, events and managed fields, for example `deployment`.
    fn name(&self) -> &'static str;

    /// The changes that trigger a call. Read once whenever the reconciler is started.
    fn watches(&self) -> Vec<Watch>;

    /// Reconciles one key. It must be idempotent, because it may also be called when nothing has changed. The
    /// object of the key may have been deleted. The snapshot in `cx` contains this reconciler's own last
    /// write. If leadership is lost, the future is dropped at its next await point.
    ///
    /// # Errors
    /// The key is retried with exponential back-off, 5 ms to 30 s, or as soon as something changes that the failed
    /// call did not write itself.
    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error>;

    /// How many keys are reconciled at the same time: at least one. By default 8, not counting up to 256 calls that
    /// have run for more than ten seconds.
    fn max_concurrent_reconciles(&self) -> Option<usize> {
        None
    }

    /// How long a call may take; by default for ever. After that it is dropped at its next await point, and has failed.
    fn reconcile_timeout(&self) -> Option<Duration> {
        None
    }

    /// Whether `reconcile` may block its thread. Its calls are then polled on the runtime's blocking threads, where one that
    /// blocks holds up no other. A `Cluster` treats every reconciler of the application so, whatever this returns.
    fn may_block(&self) -> bool {
        false
    }

    /// Further keys to reconcile, from a channel, a state machine or any other source. It is called whenever the
    /// reconciler is started, and the stream is dropped when leadership is lost.
    ///
    /// # Errors
    /// It is called again with back-off, as it is after an error or a panic of the stream. The wait grows from 1 s
    /// to 30 s, and is reset once a stream has lasted a minute.
    fn reconcile_on(&self, _cx: &Context) -> Result<Triggers, Error> {
        Ok(Box::pin(stream::empty()))
    }
}

/// The keys of [`Reconciler::reconcile_on`].
pub type Triggers = BoxStream<'static, Result<ObjectKey, Error>>;

//! The trait [`Wrapper`].

use super::wrapped::Wrapped;
use crate::{Capabilities, Error, Health, SharedExecutor, TaskConfig, TaskId};
use async_trait::async_trait;
use std::fmt::Debug;
use std::sync::Arc;

/// What an executor adds to another one. All methods are optional, and apply to jobs as well as to other tasks. Every call
/// of [`Executor`](crate::Executor) is passed on.
///
/// ```
/// use quorate_executor::{Capabilities, Error, FnExecutor, Job, TaskConfig, Wrapper};
///
/// #[derive(Debug)]
/// struct Locales;
///
/// #[async_trait::async_trait]
/// impl Wrapper for Locales {
///     fn capabilities(&self, mut inner: Capabilities) -> Capabilities {
///         inner.options = &["locale"];
///         inner
///     }
///
///     async fn prepare(&self, task: &mut TaskConfig) -> Result<(), Error> {
///         task.env.extend(task.options.remove("locale").map(|name| ("LANG".to_owned(), name)));
///         Ok(())
///     }
/// }
///
/// # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), quorate_executor::JobError> {
/// let executor = Locales.wrap(FnExecutor::new("function", |call| async move { Ok(call.task.env.len().try_into()?) }));
/// assert_eq!(Job::new("count").option("locale", "C").output(&executor).await?.status.code(), Some(1));
/// # Ok(()) }
/// ```
#[async_trait]
pub trait Wrapper: Debug + Send + Sync + Sized + 'static {
    /// Its runtime class, given that of the inner executor.
    fn kind(&self, inner: &'static str) -> &'static str {
        inner
    }

    /// Its capabilities, given those of the inner executor.
    fn capabilities(&self, inner: Capabilities) -> Capabilities {
        inner
    }

    /// Whether its own backend can be used. It is asked only while the inner executor is healthy.
    async fn health(&self) -> Health {
        Health::Healthy
    }

    /// Changes a task before it is created, and acquires what it needs. This may be repeated for the same task.
    ///
    /// # Errors
    /// The task is refused.
    async fn prepare(&self, _task: &mut TaskConfig) -> Result<(), Error> {
        Ok(())
    }

    /// Frees what [`prepare`](Self::prepare) has acquired, once a task has been removed or a job has ended. This may be
    /// repeated, and also follows a `prepare` that has failed or was cancelled.
    async fn release(&self, _task: &TaskId) {}

    /// The executor that applies this to the tasks of `inner`.
    fn wrap(self, inner: SharedExecutor) -> SharedExecutor {
        Arc::new(Wrapped { wrapper: self, inner })
    }
}

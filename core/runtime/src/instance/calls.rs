//! Calls to an instance by its name.

use super::Instance;
use crate::{Callee, Handling, Method, Responder, Result, StreamMethod, TaskError};
use quorate_placement::unstable::Transport;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::sync::Arc;

/// # Calls
impl Instance {
    /// Addresses calls to the instance of this name, which may be this one. They wait while none of
    /// that name is running. For the owner of an item, see [`Placement::to`](crate::Placement::to).
    pub fn to(&self, name: &str) -> Callee {
        match self.registration() {
            Some(registration) => registration.to(name),
            None => Callee::unavailable("this instance has stopped, or has not registered yet"),
        }
    }

    /// Answers a call [`to`](Self::to) this instance. The handler replaces any other of the same method.
    /// Calls run concurrently, and one is dropped if its caller gives up.
    ///
    /// # Errors
    /// The instance has stopped, or cannot register.
    pub async fn handle<Q, A, F, Fut>(&self, method: Method<Q, A>, handler: F) -> Result<Handling>
    where
        Q: DeserializeOwned + Send + 'static,
        A: Serialize + DeserializeOwned + Send + 'static,
        F: Fn(Q) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<A, TaskError>> + Send + 'static,
    {
        Ok(self.register().await?.calls().on(method, handler))
    }

    /// As [`handle`](Self::handle), for a stream, which ends when the handler returns.
    ///
    /// # Errors
    /// As for [`handle`](Self::handle).
    pub async fn handle_stream<Q, A, F, Fut>(
        &self,
        method: StreamMethod<Q, A>,
        handler: F,
    ) -> Result<Handling>
    where
        Q: DeserializeOwned + Send + 'static,
        A: Serialize + DeserializeOwned + Send + 'static,
        F: Fn(Q, Responder<A>) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<(), TaskError>> + Send + 'static,
    {
        Ok(self.register().await?.calls().on_stream(method, handler))
    }

    pub(crate) fn transport(&self) -> Option<Arc<dyn Transport>> {
        self.shared.profile.transport.clone()
    }
}

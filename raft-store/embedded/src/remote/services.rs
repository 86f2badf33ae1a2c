//! The services of one instance, by name.

use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt};
use quorate_seams::sync::Mutex;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Weak};
use tokio::sync::watch;

/// The services that an instance offers. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Services(Arc<Mutex<BTreeMap<String, Weak<Service>>>>);

/// Dropping it withdraws a service, and ends the calls to it.
#[must_use = "dropping it withdraws the service"]
pub struct Registration {
    service: Arc<Service>,
}

struct Service {
    handler: Box<dyn Fn(Bytes) -> BoxStream<'static, Bytes> + Send + Sync>,
    alive: watch::Sender<()>,
    /// Each call holds a receiver until its first reply.
    is_closing: watch::Sender<bool>,
}

impl Services {
    /// Offers a service, in the place of any other of this name. The name must be valid in the path of a URL.
    pub fn insert(
        &self,
        name: &str,
        handler: impl Fn(Bytes) -> BoxStream<'static, Bytes> + Send + Sync + 'static,
    ) -> Registration {
        self.insert_closable(name, watch::Sender::new(false), handler)
    }

    /// For a handler that needs to know when [`Registration::close`] is called.
    pub(crate) fn insert_closable(
        &self,
        name: &str,
        is_closing: watch::Sender<bool>,
        handler: impl Fn(Bytes) -> BoxStream<'static, Bytes> + Send + Sync + 'static,
    ) -> Registration {
        let alive = watch::Sender::new(());
        let service = Arc::new(Service { handler: Box::new(handler), alive, is_closing });
        self.0.lock().insert(name.to_owned(), Arc::downgrade(&service));
        Registration { service }
    }

    /// Offers a service that replies once to each request.
    pub fn insert_unary<F>(
        &self,
        name: &str,
        handler: impl Fn(Bytes) -> F + Send + Sync + 'static,
    ) -> Registration
    where
        F: Future<Output = Bytes> + Send + 'static,
    {
        self.insert(name, move |request| handler(request).into_stream().boxed())
    }

    /// For implementations of [`crate::remote::Network`]: the replies to a request, or `None` if there is no such service.
    #[must_use]
    pub fn dispatch(&self, name: &str, request: Bytes) -> Option<BoxStream<'static, Bytes>> {
        let service = self.0.lock().get(name)?.upgrade()?;
        let is_closing = service.is_closing.subscribe();
        if *is_closing.borrow() {
            return None;
        }
        let mut unanswered = Some(is_closing);
        let mut alive = service.alive.subscribe();
        let replies = (service.handler)(request).inspect(move |_| drop(unanswered.take()));
        Some(replies.take_until(async move { alive.changed().await }).boxed())
    }
}

impl Registration {
    /// Refuses new calls, and withdraws the service once each call under way has had its first reply.
    #[doc(hidden)]
    pub async fn close(self) {
        self.service.is_closing.send_replace(true);
        self.service.is_closing.closed().await;
    }
}

impl fmt::Debug for Registration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Registration").finish_non_exhaustive()
    }
}

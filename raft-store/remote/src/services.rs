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
    _service: Arc<Service>,
}

struct Service {
    handler: Box<dyn Fn(Bytes) -> BoxStream<'static, Bytes> + Send + Sync>,
    alive: watch::Sender<()>,
}

impl Services {
    /// Offers a service, in the place of any other of this name. The name must be valid in the path of a URL.
    pub fn insert(
        &self,
        name: &str,
        handler: impl Fn(Bytes) -> BoxStream<'static, Bytes> + Send + Sync + 'static,
    ) -> Registration {
        let service =
            Arc::new(Service { handler: Box::new(handler), alive: watch::Sender::new(()) });
        self.0.lock().insert(name.to_owned(), Arc::downgrade(&service));
        Registration { _service: service }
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

    /// For implementations of [`crate::Network`]: the replies to a request, or `None` if there is no such service.
    #[must_use]
    pub fn dispatch(&self, name: &str, request: Bytes) -> Option<BoxStream<'static, Bytes>> {
        let service = self.0.lock().get(name)?.upgrade()?;
        let mut alive = service.alive.subscribe();
        Some((service.handler)(request).take_until(async move { alive.changed().await }).boxed())
    }
}

impl fmt::Debug for Registration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Registration").finish_non_exhaustive()
    }
}

//! The layer, and the service that it makes.

use super::head::{Carried, RequestHead};
use super::owner::{self, Service};
use super::{Body, caller, status};
use crate::calls::admission::{Admission, guarded};
use crate::calls::callee::DEFAULT_TIMEOUT;
use crate::calls::methods::Handler;
use crate::calls::route::Target;
use crate::calls::wire::{self, Kind, Role};
use crate::context::Context;
use crate::{CallError, CallErrorKind, Handlers, TaskError};
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use http::request::Parts;
use http::{Extensions, Request, Response};
use hyper::ext::Protocol;
use hyper::upgrade::OnUpgrade;
use quorate_codec::Key;
use quorate_metrics::printable;
use quorate_seams::sync::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::any::TypeId;
use std::convert::Infallible;
use std::fmt;
use std::future::poll_fn;
use std::sync::{Arc, Weak};
use std::task::{self, Poll};
use std::time::Duration;

pub(super) type Inner =
    dyn Fn(Request<Body>) -> BoxFuture<'static, Result<Response<Body>, TaskError>> + Send + Sync;
type FindTarget = dyn Fn(&Parts) -> Option<Result<Target, CallError>> + Send + Sync;
type Pack = dyn Fn(&Extensions) -> Option<Result<Bytes, CallError>> + Send + Sync;
type Unpack = dyn Fn(&[u8], &mut Extensions) -> Result<(), CallError> + Send + Sync;

/// Serves each request on the owner of its key. Layers around it run on the instance that the client has
/// reached, and those within it on the owner.
///
/// It wraps one service, such as a whole router: see [`OwnerLayer::wrap`].
#[derive(Clone)]
#[must_use]
pub struct OwnerLayer {
    context: Arc<Context>,
    name: &'static str,
    find_target: Arc<FindTarget>,
    carriers: Carriers,
    timeout: Duration,
    state: (TypeId, &'static str),
    admit: fn(&Admission, &mut Extensions),
    /// The handler of the service that it has made.
    wrapped: Arc<Mutex<Weak<Handler>>>,
}

/// A service behind an [`OwnerLayer`]. It takes the requests of other instances until its last clone is dropped.
#[derive(Clone)]
pub struct OwnerService(Arc<Shared>);

struct Shared {
    layer: OwnerLayer,
    service: Arc<Service>,
    _handler: Arc<Handler>,
}

#[derive(Clone, Default)]
pub(super) struct Carriers(Vec<(&'static str, Arc<Pack>, Arc<Unpack>)>);

impl<K: Key, S: Send + Sync + 'static> Handlers<K, S> {
    /// A layer that serves a request on the [owner](crate::Placement::to) of the item that `key` finds
    /// in it. The service gets the extensions [`Owned<S>`](crate::Owned) and [`Grant`](crate::Grant).
    /// A request without a key is served here, as it is.
    ///
    /// Instances know the service by `name`, so each service of a placement needs its own.
    pub fn layer<F>(&self, name: &'static str, key: F) -> OwnerLayer
    where
        F: Fn(&Parts) -> Option<K> + Send + Sync + 'static,
    {
        let context = self.context.clone();
        let role = Role::of_owner(&context);
        OwnerLayer {
            context: context.clone(),
            name,
            find_target: Arc::new(move |request| {
                Some(Target::of_item(&context, &key(request)?, role))
            }),
            carriers: Carriers::default(),
            timeout: DEFAULT_TIMEOUT,
            state: (TypeId::of::<S>(), std::any::type_name::<S>()),
            admit: owner::admit::<S>,
            wrapped: Arc::default(),
        }
    }
}

impl OwnerLayer {
    /// Passes on the extension of the type `E`, such as the client's address or identity, as the value
    /// that `pack` makes of it. A request with a key loses all other extensions, also if this instance owns
    /// the item, so that a service sees no difference.
    pub fn carry<E, V>(
        mut self,
        name: &'static str,
        pack: impl Fn(&E) -> V + Send + Sync + 'static,
        unpack: impl Fn(V) -> E + Send + Sync + 'static,
    ) -> Self
    where
        E: Clone + Send + Sync + 'static,
        V: Serialize + DeserializeOwned,
    {
        let pack =
            move |extensions: &Extensions| Some(wire::encode_request(&pack(extensions.get()?)));
        let unpack = move |value: &[u8], extensions: &mut Extensions| {
            extensions.insert(unpack(wire::decode_request(value)?));
            Ok(())
        };
        self.carriers.0.push((name, Arc::new(pack), Arc::new(unpack)));
        self
    }

    /// How long a request waits for an owner; 30 seconds by default. The service's own time has no limit.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Puts a service behind the layer, as [`tower_layer::Layer::layer`] does.
    ///
    /// # Panics
    /// The layer already wraps a service. That happens with axum's `Router::layer`, which wraps each route
    /// by itself, so that an owner could not tell which one a request is for.
    #[must_use]
    #[track_caller]
    pub fn wrap<T, B>(&self, service: T) -> OwnerService
    where
        T: tower_service::Service<Request<Body>, Response = Response<B>> + Clone + Send + 'static,
        T::Error: Into<TaskError>,
        T::Future: Send,
        B: http_body::Body<Data = Bytes, Error: Into<TaskError>> + Send + 'static,
    {
        let service = Mutex::new(service);
        self.wrap_erased(Box::new(move |request| {
            let mut service = service.lock().clone();
            Box::pin(async move {
                poll_fn(|cx| service.poll_ready(cx)).await.map_err(Into::into)?;
                Ok(service.call(request).await.map_err(Into::into)?.map(Body::new))
            })
        }))
    }

    #[track_caller]
    fn wrap_erased(&self, inner: Box<Inner>) -> OwnerService {
        let mut wrapped = self.wrapped.lock();
        assert!(
            wrapped.strong_count() == 0,
            "the layer {:?} already wraps a service: instead of `router.layer(layer)`, write \
             `Router::new().fallback_service(layer.wrap(router))`",
            self.name
        );
        let service =
            Arc::new(Service { inner, carriers: self.carriers.clone(), admit: self.admit });
        let served = service.clone();
        let handler = self.context.methods.add(Handler {
            kind: Kind::Http,
            name: self.name,
            state: Some(self.state),
            run: Box::new(move |admission, request, pipes| {
                let service = served.clone();
                async move { service.serve_encoded(admission, request, pipes).await }.boxed()
            }),
            direct: None,
        });
        *wrapped = Arc::downgrade(&handler);
        OwnerService(Arc::new(Shared { layer: self.clone(), service, _handler: handler }))
    }
}

impl<T, B> tower_layer::Layer<T> for OwnerLayer
where
    T: tower_service::Service<Request<Body>, Response = Response<B>> + Clone + Send + 'static,
    T::Error: Into<TaskError>,
    T::Future: Send,
    B: http_body::Body<Data = Bytes, Error: Into<TaskError>> + Send + 'static,
{
    type Service = OwnerService;

    fn layer(&self, service: T) -> OwnerService {
        self.wrap(service)
    }
}

impl<B> tower_service::Service<Request<B>> for OwnerService
where
    B: http_body::Body<Data = Bytes, Error: Into<TaskError>> + Send + 'static,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut task::Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        self.0.clone().respond(request.map(Body::new))
    }
}

impl Shared {
    fn respond(
        self: Arc<Self>,
        request: Request<Body>,
    ) -> BoxFuture<'static, Result<Response<Body>, Infallible>> {
        let is_grpc = status::is_grpc(request.headers());
        Box::pin(async move {
            let OwnerLayer { context, name, .. } = &self.layer;
            Ok(guarded(name, self.route(request)).await.unwrap_or_else(|error| {
                let placement = &*context.name;
                if error.is_transient_if_idempotent() || error.kind() == CallErrorKind::NotFound {
                    tracing::debug!(placement, layer = name, error = %printable(&error), "a request has no response");
                } else {
                    tracing::warn!(placement, layer = name, error = %printable(&error), "a request has no response");
                }
                status::respond(&error, is_grpc)
            }))
        })
    }

    async fn route(&self, request: Request<Body>) -> Result<Response<Body>, CallError> {
        let OwnerLayer { name, find_target, carriers, timeout, .. } = &self.layer;
        let (mut parts, body) = request.into_parts();
        let Some(target) = find_target(&parts).transpose()? else {
            let response = (self.service.inner)(Request::from_parts(parts, body)).await;
            return response.map_err(|error| CallError::of_handler(&error));
        };
        let mut extensions = std::mem::take(&mut parts.extensions);
        let upgrade = extensions.remove::<OnUpgrade>();
        if let Some(protocol) = extensions.remove::<Protocol>() {
            parts.extensions.insert(protocol);
        }
        let head = RequestHead {
            parts,
            can_upgrade: upgrade.is_some(),
            carried: carriers.pack(&extensions)?,
        };
        match target.admit_here(Kind::Http, name) {
            Some((_, mut admission)) => {
                admission.dismiss_with(target.instance().endpoint.relays.is_closing.clone());
                self.service.serve(admission, head, body, upgrade).await
            }
            None => caller::forward(&target, name, *timeout, head, body, upgrade).await,
        }
    }
}

impl Carriers {
    fn pack(&self, extensions: &Extensions) -> Result<Carried, CallError> {
        let present = self.0.iter().filter_map(|(name, pack, _)| Some((name, pack(extensions)?)));
        present.map(|(name, value)| Ok(((*name).to_owned(), value?))).collect()
    }

    /// It skips the names that only another release carries.
    pub(super) fn unpack(
        &self,
        carried: Carried,
        extensions: &mut Extensions,
    ) -> Result<(), CallError> {
        for (name, value) in carried {
            if let Some((.., unpack)) = self.0.iter().find(|(known, ..)| *known == name) {
                unpack(&value, extensions)?;
            }
        }
        Ok(())
    }
}

impl fmt::Debug for OwnerLayer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("OwnerLayer").field(&self.context.name).field(&self.name).finish()
    }
}

impl fmt::Debug for OwnerService {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("OwnerService").field(&self.0.layer).finish()
    }
}

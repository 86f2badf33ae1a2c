//! Passes an HTTP request to an instance of a component, by WASI 0.2 or 0.3.
//!
//! Invariant: a guest runs only within [`Instance::handle`], so that all its work is metered.

use crate::guest::ComponentGuest;
use crate::limiter::Limiter;
use crate::run::{Guest, store};
use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use hyper::http::uri::Scheme;
use hyper::{Request, Response, header};
use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::sync::{OwnedSemaphorePermit, oneshot, watch};
use wasmtime::component::{Accessor, InstancePre};
use wasmtime::{Engine, Store};
use wasmtime_wasi_http::p2::body::HostOutgoingBody;
use wasmtime_wasi_http::p2::types::HostResponseOutparam;
use wasmtime_wasi_http::{Error, WasiBody, WasiHttpView, p2, p3};

/// Epochs until a request first yields. Most end before that, so few instances are in use at once, and those stay in the
/// processor's caches.
const FIRST_EPOCHS: u64 = 4;

/// Takes the head of the response, or the component's error code.
pub(crate) type Responder = oneshot::Sender<Result<Response<WasiBody>, Error>>;

/// A linked component that answers requests.
#[derive(Clone)]
pub(crate) enum HandlerPre {
    P2(p2::bindings::ProxyPre<ComponentGuest>),
    P3(p3::bindings::ServicePre<ComponentGuest>),
}

enum Handler {
    P2(p2::bindings::Proxy),
    P3(p3::bindings::Service),
}

/// A guest that answers one request at a time.
pub(crate) struct Instance {
    store: Store<ComponentGuest>,
    handler: Handler,
    /// The number of requests that it has been given.
    pub(crate) requests: u64,
    /// Its [slot](crate::request_slots). It comes last, so that the pool has room when it is released.
    _slot: Option<OwnedSemaphorePermit>,
}

impl HandlerPre {
    pub(crate) fn new(linked: &InstancePre<ComponentGuest>) -> wasmtime::Result<Self> {
        let newer = p3::bindings::ServicePre::new(linked.clone()).map(Self::P3);
        newer.or_else(|_| p2::bindings::ProxyPre::new(linked.clone()).map(Self::P2))
    }

    pub(crate) async fn instantiate(
        &self,
        engine: &Engine,
        guest: ComponentGuest,
        slot: Option<OwnedSemaphorePermit>,
    ) -> wasmtime::Result<Box<Instance>> {
        let mut store = store(engine, guest);
        store.set_epoch_deadline(FIRST_EPOCHS);
        let handler = match self {
            Self::P2(pre) => pre.instantiate_async(&mut store).await.map(Handler::P2),
            Self::P3(pre) => pre.instantiate_async(&mut store).await.map(Handler::P3),
        };
        let handler = handler.map_err(|error| store.data_mut().limiter().explain(error))?;
        Ok(Box::new(Instance { store, handler, requests: 0, _slot: slot }))
    }
}

impl Instance {
    /// Runs the guest until it has nothing left to do for this request.
    pub(crate) async fn handle(
        &mut self,
        request: Request<Incoming>,
        depth: usize,
        responder: Responder,
    ) -> wasmtime::Result<()> {
        self.requests += 1;
        self.store.data_mut().set_depth(depth);
        let store = &mut self.store;
        store.set_epoch_deadline(FIRST_EPOCHS);
        let ended = match &self.handler {
            Handler::P2(proxy) => handle_p2(store, proxy, request, responder).await,
            Handler::P3(service) => Box::pin(handle_p3(store, service, request, responder)).await,
        };
        ended.map_err(|error| store.data_mut().limiter().explain(error))
    }

    pub(crate) fn limiter(&self) -> &Limiter {
        &self.store.data().common.limiter
    }

    /// Whether it has left a response unfinished. Its client waits until the instance is dropped.
    pub(crate) fn owes_a_response(&mut self) -> bool {
        let mut handles = self.store.data_mut().http().table.iter_mut();
        handles.any(|handle| handle.is::<HostResponseOutparam>() || handle.is::<HostOutgoingBody>())
    }
}

/// The host that a request is for.
pub(crate) fn authority<B>(request: &Request<B>) -> Option<&str> {
    match request.uri().authority() {
        Some(authority) => Some(authority.as_str()),
        None => request.headers().get(header::HOST)?.to_str().ok(),
    }
}

async fn handle_p2(
    store: &mut Store<ComponentGuest>,
    proxy: &p2::bindings::Proxy,
    request: Request<Incoming>,
    responder: Responder,
) -> wasmtime::Result<()> {
    let mut http = store.data_mut().http();
    let request = http.new_incoming_request(p2::bindings::http::types::Scheme::Http, request)?;
    let response = http.new_response_outparam_from_callback(move |response| {
        // The client may have left.
        let _ = responder.send(response.map_err(Error::from));
    })?;
    proxy.wasi_http_incoming_handler().call_handle(store, request, response).await
}

async fn handle_p3(
    store: &mut Store<ComponentGuest>,
    service: &p3::bindings::Service,
    request: Request<Incoming>,
    responder: Responder,
) -> wasmtime::Result<()> {
    let authority = authority(&request).and_then(|text| text.parse().ok());
    let (mut request, consumed) = p3::Request::from_http(store.data_mut().http().hooks, request);
    (request.scheme, request.authority) = (Some(Scheme::HTTP), authority);
    let consumed: futures::future::BoxFuture<'static, _> = Box::pin(consumed);
    let (running, guest) = watch::channel(());
    let exchange = async move |accessor: &Accessor<ComponentGuest>| -> wasmtime::Result<()> {
        let response = match service.handle(accessor, request).await? {
            Ok(response) => Ok(accessor.with(|store| response.into_http(store, consumed))?),
            Err(code) => Err(Error::from(code)),
        };
        let watched = move |body| StreamedBody { body, guest }.boxed_unsync();
        // The client may have left.
        let _ = responder.send(response.map(|response| response.map(watched)));
        // The store moves the body, even if the guest has only passed on another stream.
        running.closed().await;
        poll_fn(|cx| accessor.poll_no_interesting_tasks(cx)).await;
        Ok(())
    };
    store.run_concurrent(exchange).await?
}

/// A body of WASI 0.3. By itself, it would look complete if its guest fails halfway.
struct StreamedBody {
    body: WasiBody,
    /// The sender outlives this, unless the guest fails.
    guest: watch::Receiver<()>,
}

impl Body for StreamedBody {
    type Data = Bytes;
    type Error = Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Error>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(cx));
        let is_cut = frame.is_none() && self.guest.has_changed().is_err();
        Poll::Ready(if is_cut { Some(Err(Error::HttpResponseIncomplete)) } else { frame })
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

//! The stages of a request, in their order. Each can end it with a [`Failure`].
//!
//! | function | stages |
//! |---|---|
//! | `identify` | check the host and the incarnation, authenticate, route, parse, impersonate, assign a flow |
//! | `authorize` | authorize, open the session of a request that may last; from here on, streams into pods, proxied and aggregated requests go their own ways |
//! | `execute` | read the body, wait for a permit, decode a large body, dispatch |
//! | `handle` | turn a failure into a `Status`, audit, count, compress |
//!
//! Invariant: no byte of the body is read before the request is authorized.

use super::{Api, span};
use crate::access::{self, Action, Authentication, Caller, Credentials, Identity, Session};
use crate::audit::Trail;
use crate::handlers::aggregation::Backend;
use crate::handlers::forward::Forwarded;
use crate::handlers::streams::{send_log, tunnel};
use crate::handlers::{Call, proxy};
use crate::metrics::{self, InFlight, Labels, Series};
use crate::protocol::flow_control::{Client, CpuPool, Flow, LARGE_BYTES, LargeBodyPermit};
use crate::protocol::gzip;
use crate::protocol::headers::is_websocket;
use crate::protocol::media::{self, Encoding, Form};
use crate::protocol::request::min_rate::MinRate;
use crate::protocol::request::route::route;
use crate::protocol::request::targets::ProxyTarget;
use crate::protocol::request::{DecodedBody, Head, RequestBody, Route, Target, body};
use crate::protocol::response::{Failure, Reply, ResponseBody, reply};
use crate::served::Served;
use bytes::Bytes;
use hyper::body::Body;
use hyper::header::{ACCEPT, IF_NONE_MATCH};
use hyper::http::request::Parts;
use hyper::{Method, Request, Response, Version};
use std::error::Error;
use std::pin::pin;
use std::sync::Arc;
use tracing::{Instrument, Span};

/// A request whose user and route are known.
struct Identified<'a> {
    head: Head,
    caller: Caller,
    served: &'a Served,
    route: Route<'a>,
    /// The aggregated server that answers it, if any.
    backend: Option<Arc<Backend>>,
    action: Action,
    series: Arc<Series>,
    flow: Flow,
}

/// What the response needs of an identified request, whether that succeeds or fails.
#[derive(Default)]
struct Accounting {
    in_flight: Option<InFlight>,
    client: Option<Client>,
    cpu_pool: CpuPool,
}

impl Api {
    /// Handles a request. The response to a watch ends when the watch does. To send the response over HTTP, pass it
    /// through [`abort_on_error`](crate::abort_on_error).
    pub async fn handle<B>(&self, request: Request<B>) -> Response<ResponseBody>
    where
        B: Body<Data = Bytes>,
        B::Error: Into<Box<dyn Error + Send + Sync>>,
    {
        let begun = self.clock().now();
        let accepts_gzip = gzip::wanted(request.method(), request.headers());
        let accept = request.headers().get(ACCEPT).cloned();
        let (parts, body) = request.into_parts();
        let span = span::request(&parts.method, self.from);
        let audit = self.inner.providers.audit.as_ref();
        let mut trail = audit.map(|audit| audit.receive(&parts, self.from));
        let mut accounting = Accounting::default();

        let reply = {
            // Pinned first: a wrapper would copy the whole future.
            let identified = pin!(self.identify(parts, body, &span, &mut accounting, &mut trail));
            identified.instrument(span.clone()).await
        };

        let Accounting { in_flight, client, cpu_pool } = accounting;
        let mut reply = reply.unwrap_or_else(|failure| {
            // The client gets the reason. It is not logged, because it can quote the request, which may contain
            // secrets.
            let request = in_flight.as_ref().map(|it| &it.0.labels);
            tracing::debug!(parent: &span, code = failure.code(), ?request, "request failed");
            let encoding = media::parse(accept.as_ref()).unwrap_or_default().encoding;
            reply::failure(&failure, self.served().registry(), encoding)
        });
        if let Some(trail) = trail {
            reply = Box::pin(trail.answered(reply)).await;
        }
        if let Some(client) = client {
            reply.extensions_mut().insert(client);
            reply::fair(&mut reply);
        }
        self.name_incarnation(reply.headers_mut());
        span::record_status(&span, reply.status());
        let took = self.clock().now() - begun;
        let in_flight = in_flight.unwrap_or_else(|| self.inner.metrics.begin(Labels::default()));
        in_flight.0.end(reply.status().as_u16(), took);
        match Some(in_flight).filter(|it| it.0.labels.is_long_running()) {
            Some(in_flight) => metrics::held(reply, in_flight),
            None if accepts_gzip => gzip::pack(reply, cpu_pool).await,
            None => reply,
        }
    }

    /// Finds out who asks for what. The further stages run within that user's share of the processors.
    async fn identify(
        &self,
        mut parts: Parts,
        body: impl RequestBody,
        span: &Span,
        accounting: &mut Accounting,
        trail: &mut Option<Trail>,
    ) -> Result<Reply, Failure> {
        self.inner.access.check_host(&parts)?;
        self.check_incarnation(&parts.headers)?;
        let (caller, mut authentication) = self.authenticate(&parts).await?;
        let served = &self.current().await?;
        let backend = self.aggregator().backend(parts.uri.path());
        let route = match backend {
            Some(_) => Route::Nothing,
            None => route(parts.uri.path(), served.registry()),
        };
        let head = self.parse(&mut parts, &route, backend.is_some())?;
        let action = access::action(&head, &route);
        let (caller, impersonation) = access::impersonated(caller, &parts.headers, &action).await?;
        authentication.impersonation = impersonation;
        span::record_user(span, &caller.user);
        let in_flight = self.inner.metrics.begin(metrics::labels(&head, &action, &route));
        let series = Arc::clone(&in_flight.0);
        if series.labels.is_custom {
            self.inner.metrics.prune_if_doubled(served.registry());
        }
        let is_long_running = series.labels.is_long_running();
        let flow =
            self.flow_control().flow(parts.extensions.get(), &caller.user.name, is_long_running);

        span::record_action(span, &action, &route);
        *accounting = Accounting {
            in_flight: Some(in_flight),
            client: flow.client.clone(),
            cpu_pool: flow.cpu_pool.clone(),
        };
        if let Some(trail) = trail {
            trail.known(&caller, &action, is_long_running);
        }

        let request = Identified { head, caller, served, route, backend, action, series, flow };
        let rest = Box::pin(self.authorize(request, authentication, parts, body, trail));
        match &accounting.client {
            Some(client) => client.share().pace(rest).await,
            None => rest.await,
        }
    }

    /// Parses the head of a request, without the headers that do not apply to its route.
    fn parse(
        &self,
        parts: &mut Parts,
        route: &Route<'_>,
        is_aggregated: bool,
    ) -> Result<Head, Failure> {
        if self.aggregator().extends(route) {
            // The tag is that of the local document.
            parts.headers.remove(IF_NONE_MATCH);
        }
        let has_own_types = is_aggregated
            || matches!(route, Route::Proxy(_))
            || access::is_oidc_path(parts.uri.path());
        let accept = has_own_types.then(|| parts.headers.remove(ACCEPT)).flatten();
        let head = Head::parse(parts);
        parts.headers.extend(accept.map(|accept| (ACCEPT, accept)));
        head
    }

    async fn authenticate(&self, parts: &Parts) -> Result<(Caller, Authentication), Failure> {
        let generation = self.inner.notifier.generation();
        let known = match (&self.user, &self.identity) {
            (Some(fixed), _) => Some(Arc::clone(fixed)),
            (None, cache) => cache.as_ref().and_then(|cache| cache.get(self.objects(), parts)),
        };
        let identity = match known {
            Some(identity) => identity,
            None => Box::pin(self.verify(parts)).await?,
        };
        let (user, access) = (Arc::clone(&identity.user), Arc::clone(&self.inner.access));
        let mut caller = Caller::new(user, access, self.inner.objects.clone());
        caller.certificate.clone_from(&identity.validity.certificate);
        Ok((caller, Authentication { identity, impersonation: Vec::new(), generation }))
    }

    async fn verify(&self, parts: &Parts) -> Result<Arc<Identity>, Failure> {
        let access = &self.inner.access;
        let found = match &self.identity {
            Some(cache) => cache.verify(access, self.objects(), parts).await,
            None => Identity::verify(access, Credentials::of(parts)).await,
        };
        // A deleted node can ask for a new certificate, with its join token.
        if found.as_ref().is_err_and(|failure| failure.code() == 401)
            && access::is_signing_path(&parts.method, parts.uri.path())
            && let Some(token) = Credentials::of(parts).token
        {
            return Identity::verify(access, Credentials::token(token)).await;
        }
        found
    }

    /// Authorizes the request and passes it on. Streams and the proxy are boxed, so that the futures of other requests
    /// stay small.
    async fn authorize(
        &self,
        request: Identified<'_>,
        authentication: Authentication,
        mut parts: Parts,
        body: impl RequestBody,
        trail: &mut Option<Trail>,
    ) -> Result<Reply, Failure> {
        let Identified { caller, action, head, .. } = &request;
        let last = caller.original.is_none().then_some(&authentication.identity.grant);
        if !caller.access.allows_now(&caller.user, action, last) {
            Box::pin(caller.may_select(action, &head.fields())).await?;
        }
        trail.iter_mut().for_each(Trail::allowed);
        let session = self.session(&request, authentication, &mut parts);
        let guard = |reply| match session {
            Some(session) => session.guard(reply),
            None => reply,
        };
        if let Some(backend) = request.backend.clone() {
            return Box::pin(self.aggregate(&backend, request, parts, body)).await.map(guard);
        }
        let reply = match &request.route {
            route if request.head.method == Method::GET && self.aggregator().extends(route) => {
                Box::pin(self.extend(request)).await
            }
            Route::Objects(target) if target.is_pod_log() && is_websocket(&parts.headers) => {
                Box::pin(self.stream_log(request, parts)).await
            }
            Route::Objects(target) if target.is_pod_stream() => {
                Box::pin(self.stream(target.clone(), request, parts)).await
            }
            Route::Nothing if tunnel::is_path(&request.head.path) => {
                let (providers, caller) = (&self.inner.providers, (&request.caller, self.from));
                let tunnels = providers.tunnels.as_deref().ok_or(Failure::NoSuchPath)?;
                Box::pin(providers.streams.tunnel(tunnels, caller, &request.head, parts)).await
            }
            Route::Proxy(target) => {
                Box::pin(self.proxy(target.clone(), request, parts, body)).await
            }
            _ => {
                let transfer = Transfer::of(&parts);
                // Headers keep the connection's read buffer alive, up to 128 KiB, and thousands of requests may wait
                // from here on.
                drop(parts);
                self.execute(request, transfer, body, trail).await
            }
        };
        reply.map(guard)
    }

    /// Opens the session of a request that may last. An upgraded connection finds it in the head.
    fn session(
        &self,
        request: &Identified<'_>,
        authentication: Authentication,
        parts: &mut Parts,
    ) -> Option<Session> {
        // Of aggregated servers and of the application's paths, only the response tells.
        if !request.series.labels.is_long_running() && !matches!(request.route, Route::Nothing) {
            return None;
        }
        let Identified { caller, action, head, .. } = request;
        let session =
            Session::open(&self.inner.notifier, authentication, caller, action, head.fields())?;
        parts.extensions.insert(session.clone());
        Some(session)
    }

    /// Handles an ordinary request.
    async fn execute(
        &self,
        request: Identified<'_>,
        transfer: Transfer,
        body: impl RequestBody,
        trail: &mut Option<Trail>,
    ) -> Result<Reply, Failure> {
        let Identified { head, served, route, series, flow, .. } = &request;
        let labels = &series.labels;
        let mut large_body = self.flow_control().large_body_permit(flow);
        let mut body = match body.is_end_stream() {
            true => Bytes::new(),
            false => Box::pin(self.read_body(body, transfer, flow, &mut large_body)).await?,
        };
        trail.iter_mut().for_each(|trail| trail.sent(head, &body));

        large_body.acquire(body.len()).await?;
        // Watches and health checks need no permit.
        if labels.is_about_objects() && !labels.is_long_running() {
            self.flow_control().admit(flow, labels.is_reading()).await?;
        }

        let is_long =
            body.len() >= LARGE_BYTES && flow.client.is_some() && head.method != Method::GET;
        // The options of a deletion are read more than once, and so is a replacement after a conflict.
        let is_object = matches!(route, Route::Objects(_))
            && !matches!(head.method, Method::DELETE | Method::PUT);
        let decoded = DecodedBody::of(&mut body, head, &flow.cpu_pool, is_object).await;

        let served = *served;
        let (call, route) = self.call(request, body, decoded);
        let reply = match is_long {
            true => Box::pin(self.dispatch_on_worker(served, &call)).await,
            // Boxed, so that requests waiting for a permit stay small.
            false => Box::pin(self.dispatch(served, &call, route)).await,
        };

        let reply = reply.map_err(|failure| call.caller.notes.explain(failure, call.warnings()))?;
        Ok(reply::warn(reply, &call.warnings()))
    }

    /// Connects the client with a pod. There is no body to read.
    async fn stream(
        &self,
        target: Target<'_>,
        request: Identified<'_>,
        parts: Parts,
    ) -> Result<Reply, Failure> {
        let served = request.served;
        if let Some(create) = access::entering(&request.action) {
            request.caller.may(&create).await?;
        }
        let (call, _) = self.call(request, Bytes::new(), DecodedBody::default());
        self.inner.providers.streams.answer(served, &call, &target, parts).await
    }

    /// Forwards a request to a pod or Service. It needs no permits, because it may take any time. Its body is not
    /// audited: that is for the pod alone, and may contain a password.
    async fn proxy(
        &self,
        target: ProxyTarget,
        request: Identified<'_>,
        parts: Parts,
        body: impl RequestBody,
    ) -> Result<Reply, Failure> {
        let (served, forwarded) =
            (request.served, self.forwarded(&request.flow, parts, body).await?);
        let (call, _) = self.call(request, Bytes::new(), DecodedBody::default());
        proxy::forward(served, &call, forwarded, &target).await
    }

    /// Forwards a request to an aggregated server, which has permits of its own.
    async fn aggregate(
        &self,
        backend: &Backend,
        request: Identified<'_>,
        parts: Parts,
        body: impl RequestBody,
    ) -> Result<Reply, Failure> {
        let forwarded = self.forwarded(&request.flow, parts, body).await?;
        backend.answer(forwarded, &request.head.path, &request.caller.user).await
    }

    async fn forwarded(
        &self,
        flow: &Flow,
        parts: Parts,
        body: impl RequestBody,
    ) -> Result<Forwarded, Failure> {
        let mut no_permit = LargeBodyPermit::default();
        let body = self.read_body(body, Transfer::of(&parts), flow, &mut no_permit).await?;
        Forwarded::of(parts, body, &self.inner.providers.streams)
    }

    /// Answers with a document of discovery or OpenAPI to which the aggregated groups are added.
    async fn extend(&self, request: Identified<'_>) -> Result<Reply, Failure> {
        let served = request.served;
        let (mut call, route) = self.call(request, Bytes::new(), DecodedBody::default());
        // The local document is needed as plain JSON.
        let form = call.accepted.form;
        call.head.accepts_gzip = false;
        call.head.accepted.encoding = Encoding::Json;
        if form == Form::Document {
            call.head.accepted.form = Form::Object;
        }
        let local = self.dispatch(served, &call, route.clone()).await;
        self.aggregator().extend(&route, form, local, &call.flow.cpu_pool).await
    }

    /// Sends the log of a pod through a WebSocket.
    async fn stream_log(&self, request: Identified<'_>, parts: Parts) -> Result<Reply, Failure> {
        let (served, upgrade) = (request.served, self.inner.providers.streams.upgrade(parts)?);
        let (call, route) = self.call(request, Bytes::new(), DecodedBody::default());
        let log = self.dispatch(served, &call, route).await?;
        match upgrade {
            Some(upgrade) => send_log(upgrade, log, self.clock()),
            None => Ok(log),
        }
    }

    async fn read_body(
        &self,
        body: impl RequestBody,
        transfer: Transfer,
        flow: &Flow,
        permit: &mut LargeBodyPermit,
    ) -> Result<Bytes, Failure> {
        let sender = flow.client.as_ref().filter(|_| !body.is_end_stream());
        let upload = match sender {
            Some(client) if transfer.is_http2 => {
                Some(client.upload(body.size_hint().upper()).ok_or(Failure::Busy)?)
            }
            _ => None,
        };
        let stream = upload.as_ref().map(|(stream, _)| stream);
        let stalled = async {
            match stream {
                Some(stream) => stream.disconnected().await,
                None => std::future::pending().await,
            }
        };
        // Bodies on one HTTP/2 connection arrive interleaved, so each would hold its permit while others are sent.
        let permit = if transfer.is_http2 { &mut LargeBodyPermit::default() } else { permit };
        let (body, rate) = (pin!(body), MinRate::default());
        let read = body::read(rate.count(body), transfer.is_held_back, stream.or(sender), permit);
        let clock = self.clock();
        let read = tokio::select! {
            biased;
            read = rate.enforce(&*clock, read) => read,
            () = stalled => return Err(Failure::Busy),
        };
        read.ok_or_else(|| Failure::bad("timed out while reading the request body"))?
    }

    /// Puts together what the stages have found, for the handler.
    fn call<'a>(
        &self,
        request: Identified<'a>,
        body: Bytes,
        decoded: DecodedBody,
    ) -> (Call, Route<'a>) {
        let Identified { head, caller, route, flow, .. } = request;
        let served_version = match &route {
            Route::Objects(target) => target.served_version.clone(),
            _ => None,
        };
        let request = quorate_resources::Request::default();
        let reach = self.inner.providers.reach.clone();
        (Call { head, body, decoded, caller, flow, reach, request, served_version }, route)
    }
}

/// How a client sends its body.
#[derive(Clone, Copy)]
struct Transfer {
    is_http2: bool,
    /// Whether it waits for `100 Continue`.
    is_held_back: bool,
}

impl Transfer {
    fn of(parts: &Parts) -> Self {
        Self {
            is_http2: parts.version == Version::HTTP_2,
            is_held_back: body::is_held_back(&parts.headers),
        }
    }
}

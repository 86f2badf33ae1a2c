//! The API as a function from requests to responses.

use crate::access::{self, Access, Action, Caller, Credentials, User};
use crate::audit::{Audit, Trail};
use crate::endpoints::health::health;
use crate::endpoints::{components, discovery, logs, node_proxy, paths, usage};
use crate::flow_control::backlog::{Backlog, Client};
use crate::flow_control::cpu_pool::CpuPool;
use crate::flow_control::fair_semaphore::{FairSemaphore, Permit};
use crate::flow_control::large_body::{LARGE_BYTES, LargeBodyPermit};
use crate::flow_control::offload::offload;
use crate::flow_control::workers::Workers;
use crate::metrics::{self, InFlight, Labels, Metrics, MoreMetrics};
use crate::outbound::{self, PodReach};
use crate::request::body;
use crate::request::call::Call;
use crate::request::decoded_body::DecodedBody;
use crate::request::media::{self, Form};
use crate::request::route::{Route, route};
use crate::response::failure::Failure;
use crate::response::gzip;
use crate::response::reply::{self, Reply, ResponseBody};
use crate::served::Served;
use crate::streams::Streams;
use crate::{Paths, PodLogs, PodStreams, verbs};
use bytes::Bytes;
use hyper::body::Body;
use hyper::http::request::Parts;
use hyper::{Method, Request, Response, Version};
use quorate_resources::Objects;
use quorate_seams::SharedClock;
use quorate_seams::sync::RwLock;
use serde_json::json;
use std::fmt;
use std::net::IpAddr;
use std::num::NonZero;
use std::sync::Arc;
use std::time::Duration;

/// The minor version of Kubernetes whose API this is.
const MINOR: &str = "32";

/// The limits of concurrent requests: those that read and, below, those that write. One user gets at most half of
/// each. Watches, logs and connections to pods do not count.
const READING: usize = 256;
const WRITING: usize = 512;
/// How many requests with large bodies are handled at once, at most half of them for one user: a decoded body takes
/// many times its length.
const LONG_WRITES: usize = 8;

/// How long the body of a request may take to arrive.
const BODY: Duration = Duration::from_secs(60);

/// The Kubernetes API for some objects. Cloning is cheap.
#[derive(Clone, Debug)]
pub struct Api {
    inner: Arc<Inner>,
    /// The user of every request, whatever its credentials.
    user: Option<Arc<User>>,
    /// The client's address, if this instance serves a single connection.
    from: Option<IpAddr>,
}

#[derive(Debug)]
struct Inner {
    objects: Objects,
    served: RwLock<Served>,
    providers: Providers,
    access: Arc<Access>,
    metrics: Metrics,
    backlog: Backlog,
    reading: FairSemaphore,
    writing: FairSemaphore,
    long_writes: FairSemaphore,
    /// Permits for work that occupies a processor; see [`CpuPool`].
    cpu_permits: FairSemaphore,
    workers: Arc<Workers>,
}

/// Optional parts of the application: access to the logs and containers of pods, further metrics, an audit log and
/// additional paths.
#[derive(Clone, Debug, Default)]
struct Providers {
    logs: Option<Arc<dyn PodLogs>>,
    streams: Streams,
    reach: PodReach,
    metrics: MoreMetrics,
    audit: Option<Arc<Audit>>,
    paths: Vec<Arc<dyn Paths>>,
}

/// What is known of a request once it is authenticated and routed.
#[derive(Debug)]
struct RequestContext {
    labels: Labels,
    in_flight: InFlight,
    /// `None` for requests from the same process.
    client: Option<Client>,
}

/// An authenticated request whose body has not been read yet.
struct PendingRequest<'a, B> {
    served: &'a Served,
    call: Call,
    route: Route<'a>,
    action: Action,
    labels: Labels,
    head: Parts,
    body: B,
}

impl Api {
    /// The API for all kinds in the objects' registry and, if it has CustomResourceDefinitions, for the kinds
    /// that they define. Every request is allowed, unless [`Api::with_access`] restricts that.
    #[must_use]
    pub fn new(objects: Objects) -> Self {
        let served = RwLock::new(Served::new(&objects));
        let (providers, access) = (Providers::default(), Arc::new(Access::open()));
        let backlog = Backlog::new(Arc::clone(&objects.seams().clock));
        let processors = std::thread::available_parallelism().map_or(1, NonZero::get);
        let inner = Inner {
            objects,
            served,
            providers,
            access,
            metrics: Metrics::default(),
            backlog,
            reading: FairSemaphore::new(READING),
            writing: FairSemaphore::new(WRITING),
            long_writes: FairSemaphore::new(LONG_WRITES),
            // One user can occupy half of the processors with long work.
            cpu_permits: FairSemaphore::new(processors.max(2)),
            workers: Arc::new(Workers::new(processors.max(2))),
        };
        Self { inner: Arc::new(inner), user: None, from: None }
    }

    /// The same API with other parts. All instances that are derived from each other share their limits.
    fn with(self, providers: Providers, access: Arc<Access>) -> Self {
        let Inner { objects, backlog, reading, writing, long_writes, cpu_permits, workers, .. } =
            &*self.inner;
        let inner = Inner {
            objects: objects.clone(),
            served: RwLock::new(self.served()),
            providers,
            access,
            metrics: Metrics::default(),
            backlog: backlog.clone(),
            reading: reading.clone(),
            writing: writing.clone(),
            long_writes: long_writes.clone(),
            cpu_permits: cpu_permits.clone(),
            workers: Arc::clone(workers),
        };
        Self { inner: Arc::new(inner), user: self.user, from: None }
    }

    /// The same API with authentication and authorization.
    #[must_use]
    pub fn with_access(self, access: Access) -> Self {
        let providers = self.inner.providers.clone();
        self.with(providers, Arc::new(access))
    }

    /// The same API, with every request made by this user, whatever its credentials: for clients in the same
    /// process, which need none. Authorization applies as usual.
    #[must_use]
    pub fn on_behalf(&self, user: User) -> Self {
        Self { user: Some(Arc::new(user)), ..self.clone() }
    }

    pub(crate) fn objects(&self) -> &Objects {
        &self.inner.objects
    }

    pub(crate) fn clock(&self) -> SharedClock {
        Arc::clone(&self.inner.objects.seams().clock)
    }

    /// Accounts for memory held on behalf of clients.
    pub(crate) fn backlog(&self) -> &Backlog {
        &self.inner.backlog
    }

    /// Also serves the logs of pods.
    #[must_use]
    pub fn with_logs(self, logs: Arc<dyn PodLogs>) -> Self {
        let providers = Providers { logs: Some(logs), ..self.inner.providers.clone() };
        self.with_providers(providers)
    }

    /// Also serves `exec`, `attach` and `port-forward`.
    #[must_use]
    pub fn with_streams(self, streams: Arc<dyn PodStreams>) -> Self {
        let reach = PodReach::default();
        reach.set(Arc::clone(&streams));
        let providers =
            Providers { streams: Streams::new(streams), reach, ..self.inner.providers.clone() };
        self.with_providers(providers)
    }

    /// Also serves these metrics at `/metrics`. The value is formatted for each request and must be in Prometheus'
    /// text format.
    #[must_use]
    pub fn with_metrics(self, more: Arc<dyn fmt::Display + Send + Sync>) -> Self {
        let providers =
            Providers { metrics: MoreMetrics(Some(more)), ..self.inner.providers.clone() };
        self.with_providers(providers)
    }

    /// Also writes an audit log.
    #[must_use]
    pub fn with_audit(self, audit: Arc<Audit>) -> Self {
        let providers = Providers { audit: Some(audit), ..self.inner.providers.clone() };
        self.with_providers(providers)
    }

    /// Also serves additional paths of the application.
    #[must_use]
    pub fn with_paths(self, paths: Arc<dyn Paths>) -> Self {
        let mut providers = self.inner.providers.clone();
        providers.paths.push(paths);
        self.with_providers(providers)
    }

    /// The same API for the requests of one connection.
    pub(crate) fn called_from(&self, address: Option<IpAddr>) -> Self {
        Self { from: address, ..self.clone() }
    }

    fn with_providers(self, providers: Providers) -> Self {
        let access = Arc::clone(&self.inner.access);
        self.with(providers, access)
    }

    /// Handles a request. The response to a watch ends when the watch does. To send the response over HTTP, pass it
    /// through [`abort_on_error`](crate::abort_on_error).
    pub async fn handle<B>(&self, request: Request<B>) -> Response<ResponseBody>
    where
        B: Body<Data = Bytes>,
        B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        let begun = self.clock().now();
        let packs = gzip::wanted(request.method(), request.headers());
        let mut context = None;
        let (head, body) = request.into_parts();
        let audit = self.inner.providers.audit.as_ref();
        let mut trail = audit.map(|audit| audit.receive(&head, self.from));
        let reply = self.reply(head, body, &mut context, &mut trail).await;
        let mut reply = reply.unwrap_or_else(|failure| {
            // The client gets the reason. It is not logged, because it can quote the request, which may contain
            // secrets.
            let request = context.as_ref().map(|context| &context.labels);
            tracing::debug!(code = failure.code(), ?request, "request failed");
            reply::failure(&failure, self.served().registry())
        });
        if let Some(trail) = trail {
            reply = trail.answered(reply).await;
        }
        let (labels, in_flight, client) = match context {
            Some(RequestContext { labels, in_flight, client }) => (labels, Some(in_flight), client),
            None => (Labels::default(), None, None),
        };
        let cpu_pool = self.cpu_pool(client.as_ref());
        if let Some(client) = client {
            reply.extensions_mut().insert(client);
            reply::fair(&mut reply);
        }
        let took = self.clock().now() - begun;
        let lasts = in_flight.filter(|_| labels.is_long_running());
        self.inner.metrics.end(labels, reply.status().as_u16(), took);
        match lasts {
            Some(in_flight) => metrics::held(reply, in_flight),
            None if packs => gzip::pack(reply, cpu_pool).await,
            None => reply,
        }
    }

    /// Authenticates and authorizes the request before its body is read.
    async fn reply<B>(
        &self,
        head: Parts,
        body: B,
        context: &mut Option<RequestContext>,
        trail: &mut Option<Trail>,
    ) -> Result<Reply, Failure>
    where
        B: Body<Data = Bytes>,
        B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        self.inner.access.check_host(&head)?;
        let caller = self.caller(&head).await?;
        let mut call = Call::read(&head, caller)?;
        let served = self.current().await?;
        let route = route(&call.path, served.registry());
        if let Route::Objects(target) = &route {
            call.served_version.clone_from(&target.served_version);
        }
        let action = access::action(&call, &route);
        let labels = metrics::labels(&call, &action, route.is_served());
        let client = head.extensions.get::<Client>();
        call.client = client.map(|client| client.named(&call.caller.user.name));
        call.cpu_pool = self.cpu_pool(call.client.as_ref());
        let (in_flight, client) = (self.inner.metrics.begin(&labels), call.client.clone());
        *context = Some(RequestContext { labels: labels.clone(), in_flight, client });
        if let Some(trail) = trail {
            trail.known(&call.caller, &action, labels.is_long_running());
        }
        let share = call.client.as_ref().map(|client| client.share().clone());
        let request = PendingRequest { served: &served, call, route, action, labels, head, body };
        let answer = Box::pin(self.answer_authenticated(request, trail));
        match share {
            Some(share) => share.pace(answer).await,
            None => answer.await,
        }
    }

    /// Authorizes an authenticated request and answers it.
    async fn answer_authenticated<B>(
        &self,
        request: PendingRequest<'_, B>,
        trail: &mut Option<Trail>,
    ) -> Result<Reply, Failure>
    where
        B: Body<Data = Bytes>,
        B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        let PendingRequest { served, mut call, route, action, labels, head, body } = request;
        call.caller.may_select(&action, &call.fields()).await?;
        trail.iter_mut().for_each(Trail::allowed);
        call.reach = self.inner.providers.reach.clone();
        if let Route::Objects(target) = &route
            && target.is_pod_stream()
        {
            // Boxed, like the proxy below, so that the futures of other requests stay small.
            return Box::pin(self.inner.providers.streams.answer(served, &call, target, head))
                .await;
        }
        let sends = call.client.as_ref().filter(|_| !body.is_end_stream());
        let mut long = self.large_body_permit(&call, &route);
        let (mut none, is_held_back) =
            (LargeBodyPermit::default(), body::is_held_back(&head.headers));
        // Bodies on one HTTP/2 connection share its flow-control window: one that waits for a permit would block the
        // others.
        let permit = if head.version == Version::HTTP_2 { &mut none } else { &mut long };
        // Headers keep the connection's read buffer alive, up to 128 KiB, and thousands of requests may wait from
        // here on. Only the proxy still needs them.
        let head = matches!(route, Route::Proxy(_)).then_some(head);
        let read = body::read(body, is_held_back, sends, permit);
        let read = quorate_seams::timeout(&*self.clock(), BODY, read).await;
        call.body =
            read.ok_or_else(|| Failure::bad("timed out while reading the request body"))??;
        if let (Route::Proxy(target), Some(head)) = (&route, head) {
            let query = head.uri.query();
            let answer = outbound::forward(served, &call, query, &head.headers, target);
            return Box::pin(answer).await;
        }
        // The body of a proxied request is for its pod alone, and may contain a password.
        trail.iter_mut().for_each(|trail| trail.sent(&call));
        let length = call.body.len();
        long.acquire(length).await?;
        call.permit.set(self.permit(&call, &labels).await?);
        // The options of a deletion are read more than once.
        let is_object = matches!(route, Route::Objects(_)) && call.method != Method::DELETE;
        let decoded = DecodedBody::of(&mut call, is_object).await;
        call.decoded = decoded;
        let is_long = length >= LARGE_BYTES && call.client.is_some() && call.method != Method::GET;
        let reply = match is_long {
            true => self.answer_large(served, &call).await,
            // Boxed, so that requests waiting for a permit stay small.
            false => Box::pin(self.answer(served, &call, route)).await,
        };
        // Released explicitly: a response that is produced while it is sent keeps a clone of this call.
        call.permit.release();
        Ok(reply::warn(reply?, &call.warnings()))
    }

    /// Answers a request with a large body on the threads for long work: decoding and validation cost far more time
    /// than reading.
    async fn answer_large(&self, served: &Served, call: &Call) -> Result<Reply, Failure> {
        let (api, served, cpu_pool) = (self.clone(), served.clone(), call.cpu_pool.clone());
        // Every poll already holds a permit; taking another one would deadlock.
        let call = Call { cpu_pool: cpu_pool.with_permit(), ..call.clone() };
        let answer = async move {
            let route = route(&call.path, served.registry());
            api.answer(&served, &call, route).await
        };
        let answered = offload(&cpu_pool, Box::pin(answer)).await;
        answered.unwrap_or_else(|| {
            Err(Failure::Internal("panic while handling the request".to_owned()))
        })
    }

    /// Waits for the user's permit. Clients in the same process need none, and neither do requests that are not about
    /// objects, such as health checks.
    async fn permit(&self, call: &Call, labels: &Labels) -> Result<Option<Permit>, Failure> {
        if call.client.is_none() || labels.is_long_running() || !labels.is_about_objects() {
            return Ok(None);
        }
        let Inner { reading, writing, .. } = &*self.inner;
        let semaphore = if labels.is_reading() { reading } else { writing };
        let clock = self.clock();
        let permit = semaphore.acquire_in_time(&*clock, &call.caller.user.name).await;
        permit.map(Some).ok_or(Failure::Busy)
    }

    /// Like [`Api::permit`], for requests with large bodies. Proxied requests need no permit, because they may take any
    /// time.
    fn large_body_permit(&self, call: &Call, route: &Route<'_>) -> LargeBodyPermit {
        match &call.client {
            Some(client) if !matches!(route, Route::Proxy(_)) => {
                LargeBodyPermit::new(&self.inner.long_writes, client.user(), self.clock())
            }
            _ => LargeBodyPermit::default(),
        }
    }

    fn cpu_pool(&self, client: Option<&Client>) -> CpuPool {
        let Inner { cpu_permits, workers, .. } = &*self.inner;
        client.map(|client| CpuPool::new(cpu_permits, client.user(), workers)).unwrap_or_default()
    }

    async fn caller(&self, head: &Parts) -> Result<Caller, Failure> {
        let access = Arc::clone(&self.inner.access);
        let user = match &self.user {
            Some(user) => User::clone(user),
            None => access.identify(&Credentials::of(head)).await?,
        };
        let caller = Caller::new(user, access, self.inner.objects.clone());
        access::impersonated(caller, &head.headers).await
    }

    async fn answer(
        &self,
        served: &Served,
        call: &Call,
        route: Route<'_>,
    ) -> Result<Reply, Failure> {
        if access::is_signing_request(call) {
            return access::sign(call).await;
        }
        match route {
            Route::Objects(target) if target.is_pod_log() => {
                logs::log(self.inner.providers.logs.clone(), served, call, &target).await
            }
            Route::Objects(target) => {
                access::may_request_token(call, &target).await?;
                verbs::objects(served, call, &target).await
            }
            Route::Review(target) => verbs::review(call, &target).await,
            Route::Usage(target) => usage::usage(served, call, &target).await,
            Route::Components(name) => components::answer(served, call, name.as_deref()).await,
            Route::Node(target) => node_proxy::answer(served, call, &target).await,
            Route::Nothing => paths::answer(&self.inner.providers.paths, call).await,
            _ if call.method != Method::GET => Err(Failure::NoSuchVerb),
            Route::Metrics => {
                let Inner { metrics, providers, backlog, reading, writing, long_writes, .. } =
                    &*self.inner;
                let levels =
                    [("reads", reading), ("writes", writing), ("long-writes", long_writes)];
                metrics::page(metrics, &providers.metrics, backlog, levels, served, &call.cpu_pool)
                    .await
            }
            Route::Health(path, check) => health(served, call, path, check.as_deref()).await,
            other => document(served, call, other),
        }
    }

    fn served(&self) -> Served {
        self.inner.served.read().clone()
    }

    /// The kinds that are served now, updated if CustomResourceDefinitions have changed since the last request.
    async fn current(&self) -> Result<Served, Failure> {
        let served = self.served();
        let Some(renewed) = served.renewed(&self.inner.objects).await? else { return Ok(served) };
        let mut place = self.inner.served.write();
        place.clone_from(&renewed);
        Ok(renewed)
    }
}

/// Responses that are the same for all users.
fn document(served: &Served, call: &Call, route: Route<'_>) -> Result<Reply, Failure> {
    let registry = served.registry();
    let value = |value| Ok(reply::value(200, &value, call.accepted.encoding));
    match (route, call.accepted.form) {
        (Route::Version, _) => value(version()),
        (Route::Core, Form::Groups(version)) => Ok(discovery::aggregated(registry, true, version)),
        (Route::Groups, Form::Groups(version)) => {
            Ok(discovery::aggregated(registry, false, version))
        }
        (Route::Core, _) => value(discovery::core()),
        (Route::Groups, _) => value(discovery::groups(registry)),
        (Route::Group(group), _) => {
            discovery::group(registry, &group).ok_or(Failure::NoSuchPath).and_then(value)
        }
        (Route::GroupVersion(group, version), _) => {
            let found = discovery::resources(registry, &group, &version);
            found.ok_or(Failure::NoSuchPath).and_then(value)
        }
        (Route::OpenApiV2, Form::Document) => {
            Ok(reply::bytes(media::DOCUMENT[1], served.documents().v2_protobuf()))
        }
        (Route::OpenApiV2, _) => Ok(reply::bytes("application/json", served.documents().v2())),
        (Route::OpenApiIndex, _) => value(served.documents().index()),
        (Route::OpenApi(group, version), _) => {
            let found = served.documents().of(&group, &version).ok_or(Failure::NoSuchPath)?;
            Ok(reply::bytes("application/json", found))
        }
        _ => Err(Failure::NoSuchPath),
    }
}

fn version() -> serde_json::Value {
    json!({
        "major": "1", "minor": MINOR,
        "gitVersion": format!("v1.{MINOR}.0+quorate-{}", env!("CARGO_PKG_VERSION")),
        "gitCommit": "", "gitTreeState": "clean", "buildDate": "2026-01-01T00:00:00Z",
        "goVersion": "", "compiler": "rustc",
        "platform": format!("{}/{}", std::env::consts::OS, std::env::consts::ARCH),
    })
}

//! The server: all services on one port, and the HTTP endpoints on the same port or on another.

use crate::calls::CallsLayer;
use crate::context::{Context, ServerOptions, Shared};
use crate::http;
use crate::http::gateway;
use crate::proto::election_server::election_server::ElectionServer;
use crate::proto::health_server::health_server::HealthServer;
use crate::proto::lock_server::lock_server::LockServer;
use crate::proto::servers::auth_server::AuthServer;
use crate::proto::servers::cluster_server::ClusterServer;
use crate::proto::servers::kv_server::KvServer;
use crate::proto::servers::lease_server::LeaseServer;
use crate::proto::servers::maintenance_server::MaintenanceServer;
use crate::services::auth::AuthService;
use crate::services::cluster::ClusterService;
use crate::services::concurrency::{ElectionService, LockService};
use crate::services::direct::Direct;
use crate::services::health::HealthService;
use crate::services::kv::KvService;
use crate::services::lease::LeaseService;
use crate::services::maintenance::MaintenanceService;
use crate::services::reflection;
use crate::services::watch::WatchServer;
use axum::Router;
use axum::response::{IntoResponse, Response};
use futures::Stream;
use quorate_http::Http2Limits;
use quorate_member::Member;
use quorate_member::net::{ListenError, ServerTls, Serving, Socket, Sockets, Url, serve};
use quorate_seams::{SharedClock, Task, spawn};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::sync::watch;
use tonic::codegen::http::{Request, StatusCode, header};
use tonic::service::Routes;
use tower_layer::Layer;

/// Size that a message may have beyond the largest request (etcd's rule).
const ENVELOPE_BYTES: usize = 512 * 1024;

/// Bound sockets that do not serve clients yet.
#[derive(Debug)]
pub struct Listener {
    sockets: Sockets,
    addr: SocketAddr,
}

impl Listener {
    /// Binds an address; port 0 picks any free port.
    ///
    /// # Errors
    /// Any error of the operating system, for example `AddrInUse` if another process uses the port.
    pub async fn bind(addr: SocketAddr) -> io::Result<Self> {
        let bound = Self::bind_urls(&[Url::plain(addr.to_string())], None).await;
        bound.map_err(|error| error.source)
    }

    /// Binds several URLs, with TLS for encrypted ones.
    ///
    /// # Errors
    /// Any error of the operating system, or an encrypted URL without a certificate.
    #[quorate_macros::boxed]
    pub async fn bind_urls(urls: &[Url], tls: Option<ServerTls>) -> Result<Self, ListenError> {
        Sockets::bind(urls, tls).await.map(Self::of)
    }

    pub(crate) fn of(sockets: Sockets) -> Self {
        let addr = sockets.addr().unwrap_or_else(|| SocketAddr::from(([0, 0, 0, 0], 0)));
        Self { sockets: sockets.for_old_clients(), addr }
    }

    /// The first bound TCP address.
    #[must_use]
    pub fn local_addr(&self) -> SocketAddr {
        self.addr
    }

    /// The URLs, with the actual ports in place of port 0.
    #[must_use]
    pub fn urls(&self) -> &[Url] {
        self.sockets.urls()
    }

    /// Starts to serve a member. Must run inside a tokio runtime.
    #[must_use]
    pub fn serve(self, member: &Member, clock: SharedClock, options: ServerOptions) -> Server {
        let context = Shared::new(member, clock, options);
        let mut server = Server::new(None, &context);
        server.serve_clients(self, None, &context);
        server
    }
}

fn serving(context: &Context) -> Serving {
    let mut serving = Serving::with_limits(Http2Limits::ETCD_SERVER);
    serving.max_streams = context.options.max_streams;
    serving.keep_alive = context.options.keep_alive;
    serving
}

fn key_values(context: &Context) -> KvServer<KvService> {
    let largest = context.options.max_request_bytes.saturating_add(ENVELOPE_BYTES);
    KvServer::new(KvService(Arc::clone(context))).max_decoding_message_size(largest)
}

/// All gRPC services; Lock and Election call the others.
fn services(context: &Context) -> Routes {
    let shared = || Arc::clone(context);
    let grpc = Routes::new(key_values(context))
        .add_service(WatchServer(shared()))
        .add_service(LeaseServer::new(LeaseService(shared())))
        .add_service(AuthServer::new(AuthService(shared())))
        .add_service(ClusterServer::new(ClusterService(shared())))
        .add_service(MaintenanceServer::new(MaintenanceService(shared())))
        .add_service(HealthServer::new(HealthService(shared())))
        .prepare();
    let (lock, election) = (LockService(grpc.clone()), ElectionService(grpc.clone()));
    let grpc = grpc.add_service(LockServer::new(lock)).add_service(ElectionServer::new(election));
    match reflection::services() {
        Some(reflected) => grpc.add_service(reflected.0).add_service(reflected.1),
        None => grpc,
    }
}

/// The gateway to these services, and the plain HTTP endpoints.
fn http_routes(context: &Context, calls: &CallsLayer, grpc: &Routes) -> Router {
    let gateway =
        gateway::router(&calls.layer(grpc.clone()), &context.descriptors, &context.options);
    let pages = axum::middleware::from_fn_with_state(Arc::clone(context), http::check_pages);
    http::routes(context).merge(gateway).layer(pages)
}

fn finished(router: Router) -> Routes {
    Routes::from(router.fallback(unknown)).prepare()
}

/// The response for unknown paths: a gRPC status for gRPC clients, the text of Go's HTTP server for
/// others.
async fn unknown(request: Request<axum::body::Body>) -> Response {
    let kind = request.headers().get(header::CONTENT_TYPE);
    if kind.is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc")) {
        let service = request.uri().path().trim_start_matches('/').split('/').next();
        let told = format!("unknown service {}", service.unwrap_or_default());
        return tonic::Status::unimplemented(told).into_http::<axum::body::Body>();
    }
    (StatusCode::NOT_FOUND, "404 page not found\n").into_response()
}

/// A running server; dropping it closes the port and every connection.
#[derive(Debug)]
pub struct Server {
    tasks: Vec<Task<()>>,
    alive: watch::Sender<()>,
}

impl Server {
    /// Starts to serve metrics and health checks, but no clients yet.
    pub(crate) fn new(metrics: Option<Listener>, context: &Context) -> Self {
        let mut server = Self { tasks: Vec::new(), alive: watch::Sender::new(()) };
        if let Some(metrics) = metrics {
            let plain = Routes::from(http::routes(context)).prepare();
            let sockets = server.accept(metrics, context);
            server.tasks.push(spawn(serve(sockets, plain, serving(context))));
        }
        server
    }

    /// Starts to serve clients; with a listener for HTTP, the first one serves only gRPC.
    pub(crate) fn serve_clients(
        &mut self,
        clients: Listener,
        http: Option<Listener>,
        context: &Context,
    ) {
        let calls = CallsLayer::new(Arc::clone(&context.call_metrics), Arc::clone(&context.rules));
        let grpc = services(context);
        let plain = http_routes(context, &calls, &grpc);
        let mut others = grpc.into_axum_router();
        match http {
            Some(http) => {
                let sockets = self.accept(http, context);
                self.tasks.push(spawn(serve(sockets, finished(plain), serving(context))));
            }
            None => others = others.merge(plain),
        }
        let everything = calls.layer(Direct {
            kv: key_values(context),
            watch: WatchServer(Arc::clone(context)),
            lease: LeaseServer::new(LeaseService(Arc::clone(context))),
            others: finished(others),
        });
        let sockets = self.accept(clients, context);
        self.tasks.push(spawn(serve(sockets, everything, serving(context))));
        let (context, rules) = (Arc::clone(context), Arc::clone(&context.rules));
        self.tasks.push(spawn(async move {
            tokio::join!(rules.watch_leader(), context.backlog.run(&*context.clock));
        }));
    }

    fn accept(
        &self,
        listener: Listener,
        context: &Context,
    ) -> impl Stream<Item = io::Result<Socket>> + use<> {
        listener.sockets.accept(SharedClock::clone(&context.clock), self.alive.subscribe())
    }

    /// Closes the port, then every connection, and returns when all are closed.
    pub async fn stop(self) {
        for task in self.tasks {
            task.stop().await;
        }
        // Each connection holds a receiver until it is closed.
        self.alive.send_replace(());
        self.alive.closed().await;
    }
}

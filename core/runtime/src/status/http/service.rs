//! The type [`MonitorService`], with the probes and the metrics.

use super::page::{Access, Page, Token};
use crate::Result;
use crate::status::{Monitor, Phase};
use bytes::Bytes;
use futures::future::BoxFuture;
use http::header::{ALLOW, CACHE_CONTROL, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use http::request::Parts;
use http::{HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::Full;
use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};

pub(super) type Reply = Response<Full<Bytes>>;

/// A tower service that shows a [`Monitor`]'s probes, its metrics or its page. It changes nothing.
///
/// ```
/// # use quorate_runtime::status::Monitor;
/// # fn routes(monitor: &Monitor, token: &str) -> quorate_runtime::Result<axum::Router> {
/// let routes = axum::Router::new()
///     .route_service("/livez", monitor.probes())
///     .route_service("/readyz", monitor.probes())
///     .route_service("/metrics", monitor.metrics())
///     .route_service("/cluster", monitor.page(token)?);
/// # Ok(routes) }
/// ```
#[derive(Clone, Debug)]
pub struct MonitorService {
    monitor: Monitor,
    kind: Kind,
}

#[derive(Clone, Debug)]
enum Kind {
    Probes,
    Metrics,
    Page(Arc<Page>),
}

/// # Services
impl Monitor {
    /// Answers paths that end in `/livez` or `/readyz` with 200, or with 503 and the reason.
    ///
    /// The instance is *live* unless it has failed or stopped, or the application's runtime has run no task for 30 seconds,
    /// whatever the others do. A live instance is *ready* from its start until its stop begins, unless no leader has answered for longer than an election takes.
    #[must_use]
    pub fn probes(&self) -> MonitorService {
        MonitorService { monitor: self.clone(), kind: Kind::Probes }
    }

    /// Answers any path with [`Instance::metrics`](crate::Instance::metrics).
    #[must_use]
    pub fn metrics(&self) -> MonitorService {
        MonitorService { monitor: self.clone(), kind: Kind::Metrics }
    }

    /// Answers any path with a page that shows the status, and the query `?status` with its JSON. Both show data only to those
    /// who send `Authorization: Bearer` with this token, for which the page asks.
    ///
    /// # Errors
    /// The token has fewer than 16 characters, or others than visible ASCII.
    pub fn page(&self, token: &str) -> Result<MonitorService> {
        Ok(self.page_for(Access::Token(Token::new(token).checked()?)))
    }

    /// As [`page`](Self::page), without a token. Mount it behind your own authentication.
    #[must_use]
    pub fn page_behind_authentication(&self) -> MonitorService {
        self.page_for(Access::Authenticated)
    }

    pub(super) fn page_for(&self, access: Access) -> MonitorService {
        MonitorService { monitor: self.clone(), kind: Kind::Page(Arc::new(Page::new(access))) }
    }
}

impl<B> tower_service::Service<Request<B>> for MonitorService {
    type Response = Response<Full<Bytes>>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        let service = self.clone();
        let (head, _) = request.into_parts();
        Box::pin(async move { Ok(service.answer(&head).await) })
    }
}

impl MonitorService {
    pub(super) async fn answer(&self, request: &Parts) -> Reply {
        if !matches!(request.method, Method::GET | Method::HEAD) {
            let mut reply = text(StatusCode::METHOD_NOT_ALLOWED, "this only shows: use GET");
            reply.headers_mut().insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
            return reply;
        }
        match &self.kind {
            Kind::Probes => probe(&self.monitor, request.uri.path()),
            Kind::Metrics => match self.monitor.metrics_text().await {
                Ok(page) => reply(StatusCode::OK, "text/plain; version=0.0.4; charset=utf-8", page),
                Err(error) => text(StatusCode::SERVICE_UNAVAILABLE, &error.to_string()),
            },
            Kind::Page(page) => page.answer(&self.monitor, request).await,
        }
    }
}

fn probe(monitor: &Monitor, path: &str) -> Reply {
    let asks_readiness = path.ends_with("/readyz");
    if !asks_readiness && !path.ends_with("/livez") {
        return text(StatusCode::NOT_FOUND, "the probes are /livez and /readyz");
    }
    let subject = monitor.subject();
    let is_dead = matches!(subject.phase, Phase::Failed | Phase::Stopped) || subject.is_stalled();
    match subject.unreadiness() {
        Some(fault) if asks_readiness || is_dead => text(StatusCode::SERVICE_UNAVAILABLE, fault),
        _ => text(StatusCode::OK, "ok"),
    }
}

pub(super) fn text(status: StatusCode, line: &str) -> Reply {
    reply(status, "text/plain; charset=utf-8", format!("{line}\n"))
}

pub(super) fn reply(status: StatusCode, media_type: &'static str, body: impl Into<Bytes>) -> Reply {
    let mut reply = Response::new(Full::new(body.into()));
    *reply.status_mut() = status;
    let headers = [
        (CONTENT_TYPE, media_type),
        (CACHE_CONTROL, "no-store"),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    reply
        .headers_mut()
        .extend(headers.map(|(name, value)| (name, HeaderValue::from_static(value))));
    reply
}

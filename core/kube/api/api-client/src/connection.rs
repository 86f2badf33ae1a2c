//! One connection to one server.

use crate::route::{Dialling, race};
use crate::server::{NEEDS_TLS, Server, is_loopback};
use crate::upload::Upload;
use crate::{Call, CertificateFault, ClientOptions, Route};
use futures::FutureExt;
use hyper::body::Incoming;
use hyper::header::{
    ACCEPT, AUTHORIZATION, CONNECTION, CONTENT_TYPE, HOST, HeaderName, HeaderValue, UPGRADE,
    USER_AGENT,
};
use hyper::{Request, Response};
use quorate_http::{Io, Monitored, allowance};
use quorate_seams::{SharedClock, timeout};
use quorate_types::{ContextError, Revision};
use rustls::ClientConfig;
use std::io;
use std::sync::Arc;
use std::time::Duration;

pub(crate) type Connection = quorate_http::Connection<Upload>;
pub(crate) type Sender = quorate_http::Sender<Upload>;

/// The time limit for a TCP connection. TLS has as long again, and more if that was slow.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// See [`crate::Channel::incarnation`].
pub(crate) const INCARNATION: HeaderName = HeaderName::from_static("quorate-incarnation");

/// Opens connections.
pub(crate) struct Connector {
    pub(crate) tls: Option<Arc<ClientConfig>>,
    pub(crate) has_token: bool,
    /// What replaces TCP, unless it is empty.
    pub(crate) routes: Vec<Route>,
    pub(crate) clock: SharedClock,
}

impl Connector {
    pub(crate) async fn open(&self, server: &Server) -> io::Result<Connection> {
        if self.routes.is_empty() {
            return self.handshake(server, self.dial(server).boxed()).await;
        }
        if self.has_token && !server.secure {
            return Err(io::Error::other(NEEDS_TLS));
        }
        let mut attempts = Vec::new();
        for route in &self.routes {
            attempts.push((route.head_start, self.handshake(server, (route.dial)()).boxed()));
        }
        race(&*self.clock, attempts).await.map(|(_, connection)| connection).map_err(of_all_routes)
    }

    async fn dial(&self, server: &Server) -> io::Result<Box<dyn Io>> {
        let stream =
            self.within(CONNECT_TIMEOUT, quorate_http::dial(&server.host, server.port)).await?;
        // Since the options were checked, servers may have been added, and names may lead elsewhere.
        if self.has_token && !server.secure && !is_loopback(stream.peer_addr()?) {
            return Err(io::Error::other(NEEDS_TLS));
        }
        Ok(Box::new(Monitored::new(stream).with_short_queue()))
    }

    async fn handshake(&self, server: &Server, dial: Dialling<'_>) -> io::Result<Connection> {
        let began = self.clock.now();
        let stream = dial.await?;
        let untrusted =
            || io::Error::other("https needs a trusted certificate: set ClientOptions::trust");
        let tls = server.secure.then(|| self.tls.clone().ok_or_else(untrusted)).transpose()?;
        let opened = Connection::open(stream, tls.map(|config| (config, server.host.as_str())));
        self.within(CONNECT_TIMEOUT + allowance(self.clock.now() - began), opened).await
    }

    async fn within<T>(
        &self,
        limit: Duration,
        step: impl Future<Output = io::Result<T>>,
    ) -> io::Result<T> {
        let late =
            || io::Error::new(io::ErrorKind::TimedOut, format!("no connection within {limit:.0?}"));
        timeout(&*self.clock, limit, step).await.ok_or_else(late)?
    }
}

/// One error with the texts of all routes. If a certificate was refused on one of them, that is its source.
fn of_all_routes(errors: Vec<io::Error>) -> io::Error {
    let texts: Vec<String> = errors.iter().map(io::Error::to_string).collect();
    let all = ContextError::new(texts.join("; "));
    io::Error::other(match errors.into_iter().find(|error| CertificateFault::of(error).is_some()) {
        Some(refused) => all.with_source(refused),
        None => all,
    })
}

/// Sends a request, and waits for the head of the response.
pub(crate) async fn send(
    sender: &mut Sender,
    server: &Server,
    call: &Call,
    mut request: Request<Upload>,
) -> hyper::Result<Response<Incoming>> {
    // Paths are built from escaped parts. One that is invalid nevertheless becomes `/`.
    match sender {
        Sender::Http2(sender) => {
            *request.uri_mut() = format!("{server}{}", call.path).parse().unwrap_or_default();
            sender.send_request(request).await
        }
        Sender::Http1(sender) => {
            *request.uri_mut() = call.path.parse().unwrap_or_default();
            if let Ok(host) = HeaderValue::try_from(server.authority()) {
                request.headers_mut().insert(HOST, host);
            }
            sender.send_request(request).await
        }
    }
}

/// A request without its URI, with the headers that identify its sender.
pub(crate) fn request(
    call: &Call,
    body: Upload,
    options: &ClientOptions,
    incarnation: Revision,
) -> Request<Upload> {
    let mut request = Request::new(body);
    *request.method_mut() = call.method.clone();
    let headers = request.headers_mut();
    headers.insert(ACCEPT, HeaderValue::from_static("application/json"));
    headers.insert(USER_AGENT, options.name.clone());
    if let Some(token) = &options.token {
        headers.insert(AUTHORIZATION, token.clone());
    }
    if incarnation > Revision::NONE {
        headers.insert(INCARNATION, incarnation.0.into());
    }
    if let Some(protocol) = call.protocol {
        headers.insert(CONNECTION, HeaderValue::from_static("upgrade"));
        headers.insert(UPGRADE, HeaderValue::from_static(protocol));
    }
    if !call.body.is_empty() {
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    }
    request
}

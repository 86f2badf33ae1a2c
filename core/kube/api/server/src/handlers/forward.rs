//! Passes a request on to another server, and its response back, as a reverse proxy does.
//!
//! Invariants: the other server gets neither the client's credentials nor headers that claim an identity; a connection
//! becomes a tunnel only if both sides have agreed to an upgrade; a page in a response cannot act as one of this server,
//! because browsers treat it as a page without an origin; a response changes nothing that a client remembers about this
//! server.

use crate::handlers::streams::{Streams, Upgrade};
use crate::outbound::gate::Outbound;
use crate::protocol::flow_control::StreamPermit;
use crate::protocol::response::{BodyError, Failure, Reply};
use crate::protocol::subprotocol_token::read_token;
use bytes::Bytes;
use futures::FutureExt;
use futures::stream::{BoxStream, StreamExt, TryStreamExt};
use http_body_util::{BodyDataStream, BodyExt, Empty, Full, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::header::{
    ACCEPT_ENCODING, AUTHORIZATION, CONNECTION, CONTENT_LENGTH, CONTENT_SECURITY_POLICY, COOKIE,
    EXPECT, HOST, HeaderMap, HeaderName, HeaderValue, PROXY_AUTHORIZATION, TRAILER, UPGRADE,
};
use hyper::http::request::Parts;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use quorate_http::Connection;
use quorate_http::proxy_headers::{HOP_BY_HOP, connection_options, joined_cookies};
use quorate_seams::Task;
use rustls::ClientConfig;
use std::io;
use std::sync::Arc;

/// Headers about a body as it has arrived. It may be rewritten, and loses its trailers.
const FRAMING: [HeaderName; 2] = [CONTENT_LENGTH, TRAILER];
/// Headers of a request that are meant for this server.
const OWN: [HeaderName; 6] =
    [ACCEPT_ENCODING, AUTHORIZATION, COOKIE, EXPECT, HOST, PROXY_AUTHORIZATION];
/// How the names of headers begin that say who the user is.
const IDENTITY: [&str; 2] = ["impersonate-", "x-remote-"];
/// Headers of a response that would apply to everything on this server, and so to the pages of other namespaces.
const ORIGIN_WIDE: [&str; 7] = [
    "alt-svc",
    "clear-site-data",
    "nel",
    "report-to",
    "service-worker-allowed",
    "set-cookie",
    "strict-transport-security",
];
/// Allows a page to run scripts, but gives it no origin.
const SANDBOX: &str = "sandbox allow-forms allow-scripts";

/// A request to pass on.
#[derive(Debug, Default)]
pub(crate) struct Forwarded {
    pub(crate) method: Method,
    pub(crate) query: Option<String>,
    pub(crate) headers: HeaderMap,
    /// They are not among the headers, and only pods get them.
    pub(super) cookies: Option<HeaderValue>,
    body: Bytes,
    upgrade: Option<Upgrade>,
}

/// The response of the other server, of which only the head has arrived.
#[derive(Debug)]
pub(crate) struct Upstream {
    pub(crate) response: Response<Incoming>,
    /// Dropping it closes the connection.
    connection: (Task<hyper::Result<()>>, Option<StreamPermit>),
    upgrade: Option<Upgrade>,
}

impl Forwarded {
    /// The request of a client.
    pub(crate) fn of(parts: Parts, body: Bytes, streams: &Streams) -> Result<Self, Failure> {
        let (method, query) = (parts.method.clone(), parts.uri.query().map(str::to_owned));
        let mut headers = parts.headers.clone();
        let protocol = headers.get(UPGRADE).cloned();
        let cookies = joined_cookies(&headers);
        // A token may be among the subprotocols of a WebSocket.
        read_token(&mut headers);
        let mut headers = end_to_end(&headers, |name| {
            OWN.contains(name) || IDENTITY.iter().any(|prefix| name.as_str().starts_with(prefix))
        });
        let upgrade = streams.upgrade(parts)?;
        if let Some(protocol) = protocol.filter(|_| upgrade.is_some()) {
            switch(&mut headers, protocol);
        }
        Ok(Self { method, query, headers, cookies, body, upgrade })
    }

    /// A request of this server itself, without a body.
    pub(crate) fn own(method: Method) -> Self {
        Self { method, ..Self::default() }
    }

    pub(crate) fn is_upgrade(&self) -> bool {
        self.upgrade.is_some()
    }

    /// Sends it on a new connection to a host, and waits for the head of the response.
    pub(crate) async fn send(
        self,
        outbound: Outbound,
        tls: Option<Arc<ClientConfig>>,
        host: &str,
        path: &str,
    ) -> io::Result<Upstream> {
        let Self { method, query, mut headers, body, upgrade, .. } = self;
        let (stream, permit) = outbound.into_parts();
        let mut connection = Connection::open(stream, tls.map(|tls| (tls, host))).await?;
        let target = query.map_or_else(|| path.to_owned(), |query| format!("{path}?{query}"));
        headers.insert(HOST, HeaderValue::from_str(host).map_err(io::Error::other)?);
        let mut request = Request::new(Full::new(body));
        *request.method_mut() = method;
        *request.uri_mut() = target.parse().map_err(io::Error::other)?;
        *request.headers_mut() = headers;
        let response = connection.send(request).await.map_err(io::Error::other)?;
        if response.status() == StatusCode::SWITCHING_PROTOCOLS && upgrade.is_none() {
            return Err(io::Error::other("the server switched protocols without being asked to"));
        }
        Ok(Upstream { response, connection: (connection.task, permit), upgrade })
    }
}

impl Upstream {
    /// The body as it arrives. The connection is open for as long as the stream exists.
    pub(crate) fn into_body(self) -> BoxStream<'static, io::Result<Bytes>> {
        let Self { response, connection, .. } = self;
        let pieces = BodyDataStream::new(response.into_body()).map_err(move |error| {
            let _open = &connection;
            io::Error::other(error)
        });
        pieces.boxed()
    }

    /// The response for the client, with each piece of the body passed through a function.
    pub(crate) fn into_reply(
        mut self,
        mut rewrite: impl FnMut(Bytes) -> Bytes + Send + 'static,
    ) -> Reply {
        let (status, given) = (self.response.status(), self.response.headers());
        let mut headers = end_to_end(given, |name| ORIGIN_WIDE.contains(&name.as_str()));
        headers.insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(SANDBOX));
        let upgrade = self.upgrade.take().filter(|_| status == StatusCode::SWITCHING_PROTOCOLS);
        let mut reply = match upgrade {
            Some(client) => {
                if let Some(protocol) = given.get(UPGRADE) {
                    switch(&mut headers, protocol.clone());
                }
                self.tunnel(client);
                Response::new(Empty::new().boxed_unsync())
            }
            None => {
                let body_error = BodyError::default();
                let pieces = body_error.record(self.into_body());
                let frames = pieces.map(move |piece| Ok(Frame::data(rewrite(piece))));
                let mut reply = Response::new(StreamBody::new(frames).boxed_unsync());
                reply.extensions_mut().insert(body_error);
                reply
            }
        };
        *reply.status_mut() = status;
        *reply.headers_mut() = headers;
        reply
    }

    /// Copies bytes in both directions, once the client's connection is upgraded too.
    fn tunnel(self, client: Upgrade) {
        let Self { response, connection, .. } = self;
        let server = hyper::upgrade::on(response);
        client.then(move |mut client| {
            async move {
                let _open = connection;
                let copied = async {
                    let mut server = TokioIo::new(server.await.map_err(io::Error::other)?);
                    tokio::io::copy_bidirectional(&mut client, &mut server).await
                };
                if let Err(error) = copied.await {
                    tracing::debug!(%error, "a forwarded connection ended");
                }
            }
            .boxed()
        });
    }
}

/// The headers without those that concern one connection, and without some more.
fn end_to_end(headers: &HeaderMap, is_left_out: impl Fn(&HeaderName) -> bool) -> HeaderMap {
    let named: Vec<HeaderName> = connection_options(headers).chain(FRAMING).collect();
    let kept = headers.iter().filter(|(name, _)| {
        !(HOP_BY_HOP.contains(name) || named.contains(name) || is_left_out(name))
    });
    kept.map(|(name, value)| (name.clone(), value.clone())).collect()
}

fn switch(headers: &mut HeaderMap, protocol: HeaderValue) {
    headers.insert(CONNECTION, HeaderValue::from_static("Upgrade"));
    headers.insert(UPGRADE, protocol);
}

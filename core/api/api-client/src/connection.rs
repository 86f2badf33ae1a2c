//! One connection to one server.

use crate::Call;
use crate::server::{NEEDS_TLS, Server, is_loopback};
use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::header::{
    ACCEPT, AUTHORIZATION, CONNECTION, CONTENT_TYPE, HOST, HeaderName, HeaderValue, UPGRADE,
    USER_AGENT,
};
use hyper::{Request, Response};
use quorate_types::Revision;
use rustls::ClientConfig;
use std::io;
use std::sync::Arc;

pub(crate) type Connection = quorate_http::Connection<Full<Bytes>>;
pub(crate) type Sender = quorate_http::Sender<Full<Bytes>>;

/// See [`crate::Channel::incarnation`].
pub(crate) const INCARNATION: HeaderName = HeaderName::from_static("quorate-incarnation");

/// The headers with which every request identifies its sender.
pub(crate) struct Sent<'a> {
    pub(crate) name: &'a HeaderValue,
    pub(crate) token: Option<&'a HeaderValue>,
    pub(crate) incarnation: Revision,
}

pub(crate) async fn open(
    server: &Server,
    tls: Option<Arc<ClientConfig>>,
    has_token: bool,
) -> io::Result<Connection> {
    let stream = quorate_http::dial(&server.host, server.port).await?;
    // Since the options were checked, servers may have been added, and names may lead elsewhere.
    if has_token && !server.secure && !is_loopback(stream.peer_addr()?) {
        return Err(io::Error::other(NEEDS_TLS));
    }
    let untrusted =
        || io::Error::other("https needs a trusted certificate: set ClientOptions::trust");
    let tls = server.secure.then(|| tls.ok_or_else(untrusted)).transpose()?;
    Connection::open(stream, tls.map(|config| (config, server.host.as_str()))).await
}

/// Sends a request, and waits for the head of the response.
pub(crate) async fn send(
    sender: &mut Sender,
    server: &Server,
    call: &Call,
    sent: &Sent<'_>,
) -> hyper::Result<Response<Incoming>> {
    match sender {
        Sender::Http2(sender) => {
            let uri = format!("{server}{}", call.path);
            sender.send_request(request(&uri, call, sent)).await
        }
        Sender::Http1(sender) => {
            let mut request = request(&call.path, call, sent);
            if let Ok(host) = HeaderValue::try_from(server.authority()) {
                request.headers_mut().insert(HOST, host);
            }
            sender.send_request(request).await
        }
    }
}

fn request(uri: &str, call: &Call, sent: &Sent<'_>) -> Request<Full<Bytes>> {
    let mut request = Request::new(Full::new(call.body.clone()));
    *request.method_mut() = call.method.clone();
    // Paths are built from escaped parts. One that is invalid nevertheless becomes `/`.
    *request.uri_mut() = uri.parse().unwrap_or_default();
    let headers = request.headers_mut();
    headers.insert(ACCEPT, HeaderValue::from_static("application/json"));
    headers.insert(USER_AGENT, sent.name.clone());
    if let Some(token) = sent.token {
        headers.insert(AUTHORIZATION, token.clone());
    }
    if sent.incarnation > Revision::NONE {
        headers.insert(INCARNATION, sent.incarnation.0.into());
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

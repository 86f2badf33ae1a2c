//! A minimal HTTP client. It opens one connection per request, because blobs are few and large.

use super::proxy::{Origin, Proxies, Proxy};
use crate::Trust;
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::{Body as _, Incoming};
use hyper::header::{
    ACCEPT_ENCODING, AUTHORIZATION, AsHeaderName, HOST, HeaderName, LOCATION, PROXY_AUTHORIZATION,
    USER_AGENT,
};
use hyper::{HeaderMap, Method, Request, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use quorate_http::{Connection, Io, resolve_location};
use quorate_seams::{SharedClock, timeout};
use quorate_types::io_context;
use std::collections::HashMap;
use std::fmt;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

/// Time limit for connecting, with the tunnel of a proxy and the TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a server may send nothing, before its response and within it.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum number of redirects.
const MAX_REDIRECTS: usize = 10;

#[derive(Clone, Default)]
pub(super) struct HttpRequest {
    pub(super) method: Method,
    pub(super) url: Uri,
    pub(super) headers: Vec<(HeaderName, String)>,
    /// The header `Authorization` for each server. After a redirect, none gets that of another.
    pub(super) authorizations: HashMap<Origin, String>,
    /// It is not sent to another server either.
    pub(super) body: Bytes,
}

impl HttpRequest {
    pub(super) fn get(url: Uri) -> Self {
        Self { url, ..Self::default() }
    }
}

/// The response of a server, whose body is still to be read.
pub(super) struct HttpResponse {
    /// Where redirects have led.
    pub(super) url: Uri,
    pub(super) status: u16,
    pub(super) headers: HeaderMap,
    body: Incoming,
    clock: SharedClock,
    _connection: Connection<Full<Bytes>>,
}

impl HttpResponse {
    pub(super) fn header(&self, name: impl AsHeaderName) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// Of the unread body, if the server has announced it.
    pub(super) fn length(&self) -> Option<u64> {
        self.body.size_hint().exact()
    }

    pub(super) async fn chunk(&mut self) -> io::Result<Option<Bytes>> {
        let frame = timeout(&*self.clock, IDLE_TIMEOUT, self.body.frame()).await;
        let frame = frame.ok_or_else(silent)?.transpose().map_err(broken)?;
        Ok(frame.map(|frame| frame.into_data().unwrap_or_default()))
    }

    /// A body of at most `limit` bytes.
    pub(super) async fn bytes(mut self, limit: u64) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        while self.length().unwrap_or(0).saturating_add(bytes.len() as u64) <= limit {
            let Some(data) = self.chunk().await? else { return Ok(bytes) };
            bytes.extend_from_slice(&data);
        }
        Err(crate::failure::over_limit(limit))
    }
}

/// Sends requests.
pub(super) struct Client {
    pub(super) clock: SharedClock,
    /// The servers that the operator allows without TLS.
    pub(super) insecure: Vec<Origin>,
    /// A file of certificate authorities that replaces the system's. Read for each connection,
    /// because it may change.
    authorities: Option<PathBuf>,
    proxies: Proxies,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("authorities", &self.authorities).finish_non_exhaustive()
    }
}

impl Client {
    pub(super) fn new(clock: SharedClock, authorities: Option<PathBuf>, proxies: Proxies) -> Self {
        Self { clock, insecure: Vec::new(), authorities, proxies }
    }

    /// Whether a server may send the node to a URL. One with TLS must not reach what listens without
    /// it in the node's network, and only a local one what listens on its loopback.
    pub(super) fn may_follow(&self, from: &Uri, to: &Uri) -> bool {
        let is_http = matches!(to.scheme_str(), Some("http" | "https"));
        let (Ok(from), Ok(to)) = (Origin::of(from), Origin::of(to)) else { return false };
        let stays_plain = !from.secure && (from.is_local() || !to.is_local());
        is_http && (to.secure || stays_plain || self.insecure.contains(&to))
    }

    /// Sends a request, and follows redirects.
    pub(super) async fn send(&self, mut request: HttpRequest) -> io::Result<HttpResponse> {
        for _ in 0..=MAX_REDIRECTS {
            let answer = Box::pin(self.round_trip(&request)).await?;
            let next = match (answer.status, answer.headers.get(LOCATION)) {
                (301..=303 | 307 | 308, Some(location)) => {
                    resolve_location(&request.url, location.as_bytes())?
                }
                _ => return Ok(answer),
            };
            let server = Origin::of(&next)?;
            if !self.may_follow(&request.url, &next) {
                return Err(io::Error::other(format!("refused a redirect: {}", lacks_tls(&next))));
            }
            if !request.body.is_empty() && server != Origin::of(&request.url)? {
                return Err(io::Error::other("refused to redirect a login to another server"));
            }
            request.url = next;
        }
        Err(io::Error::other("too many redirects"))
    }

    async fn round_trip(&self, request: &HttpRequest) -> io::Result<HttpResponse> {
        let url = request.url.clone();
        let server = Origin::of(&url)?;
        let proxy = self.proxies.to(&server)?;
        let connecting = async {
            let late = || Err(io::Error::new(io::ErrorKind::TimedOut, "timed out connecting"));
            let connect = self.connect(&server, proxy.as_ref());
            timeout(&*self.clock, CONNECT_TIMEOUT, connect).await.unwrap_or_else(late)
        };
        let stream = connecting.await.map_err(with_remedy).map_err(|error| match &proxy {
            Some(Proxy { origin, variable, .. }) => {
                let through = format!("through the proxy {} of {variable}", origin.authority());
                io_context(through, error)
            }
            None if is_not_tls(&error) => io::Error::other(lacks_tls(&url)),
            None => error,
        })?;
        let mut request = encode(request, &server)?;
        if let Some(proxy) = proxy.filter(|_| !server.secure) {
            // Without a tunnel, the request itself tells the proxy where to go.
            *request.uri_mut() = url.clone();
            authorize(&mut request, &proxy)?;
        }
        let mut connection = Connection::http1(stream).await.map_err(broken)?;
        let answer = timeout(&*self.clock, IDLE_TIMEOUT, connection.send(request)).await;
        let (head, body) = answer.ok_or_else(silent)?.map_err(broken)?.into_parts();
        let (status, clock) = (head.status.as_u16(), self.clock.clone());
        Ok(HttpResponse {
            url,
            status,
            headers: head.headers,
            body,
            clock,
            _connection: connection,
        })
    }

    /// A stream that takes requests for a server.
    async fn connect(&self, server: &Origin, proxy: Option<&Proxy>) -> io::Result<Box<dyn Io>> {
        let first = proxy.map_or(server, |proxy| &proxy.origin);
        let stream = quorate_http::dial(&first.host, first.port).await?;
        let stream = self.secure(first, Box::new(stream)).await?;
        match proxy.filter(|_| server.secure) {
            Some(proxy) => self.secure(server, tunnel(stream, server, proxy).await?).await,
            None => Ok(stream),
        }
    }

    /// Starts TLS if the other end expects it.
    async fn secure(&self, to: &Origin, stream: Box<dyn Io>) -> io::Result<Box<dyn Io>> {
        if !to.secure {
            return Ok(stream);
        }
        let trust = match &self.authorities {
            Some(path) => Trust::of_file(path)?,
            None => Trust::of_system()?,
        };
        Ok(Box::new(trust.handshake(&to.host, stream).await?))
    }
}

/// Asks a proxy for a tunnel to a server.
async fn tunnel(stream: Box<dyn Io>, server: &Origin, proxy: &Proxy) -> io::Result<Box<dyn Io>> {
    let request = Request::connect(server.authority()).header(HOST, server.authority());
    let mut request = request.body(Full::default()).map_err(io::Error::other)?;
    authorize(&mut request, proxy)?;
    let mut connection = Connection::http1(stream).await.map_err(io::Error::other)?;
    let answer = connection.send(request).await.map_err(io::Error::other)?;
    let status = answer.status();
    if !status.is_success() {
        let advice = match status {
            StatusCode::PROXY_AUTHENTICATION_REQUIRED => "give its URL a valid user:password@",
            _ => "if the registry is reached directly, add it to NO_PROXY",
        };
        return Err(io::Error::other(format!("it responded with {status}; {advice}")));
    }
    let upgraded = hyper::upgrade::on(answer).await.map_err(io::Error::other)?;
    Ok(Box::new(TokioIo::new(upgraded)))
}

fn authorize(request: &mut Request<Full<Bytes>>, proxy: &Proxy) -> io::Result<()> {
    if let Some(value) = &proxy.authorization {
        request.headers_mut().insert(PROXY_AUTHORIZATION, value.parse().map_err(io::Error::other)?);
    }
    Ok(())
}

fn encode(request: &HttpRequest, server: &Origin) -> io::Result<Request<Full<Bytes>>> {
    let HttpRequest { method, url, headers, authorizations, body } = request;
    let path = url.path_and_query().map_or_else(|| "/".to_owned(), ToString::to_string);
    let mut encoded = Request::builder().method(method).uri(path).header(HOST, host(url));
    encoded = encoded.header(USER_AGENT, "quorate").header(ACCEPT_ENCODING, "identity");
    for (name, value) in headers {
        encoded = encoded.header(name, value);
    }
    if let Some(value) = authorizations.get(server) {
        encoded = encoded.header(AUTHORIZATION, value);
    }
    encoded.body(Full::new(body.clone())).map_err(io::Error::other)
}

/// The host of a URL, with the port if it has one.
pub(super) fn host(url: &Uri) -> &str {
    url.authority().and_then(|it| it.as_str().rsplit('@').next()).unwrap_or_default()
}

/// Says how to allow a server without TLS.
pub(super) fn lacks_tls(url: &Uri) -> String {
    let host = host(url);
    format!("{host} has no TLS; for containers, --registry-mirror {host}=http://{host} allows that")
}

fn is_not_tls(error: &io::Error) -> bool {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref::<rustls::Error>());
    matches!(cause, Some(rustls::Error::InvalidMessage(rustls::InvalidMessage::InvalidContentType)))
}

/// Says how to trust a private authority.
fn with_remedy(error: io::Error) -> io::Error {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref::<rustls::Error>());
    if !matches!(
        cause,
        Some(rustls::Error::InvalidCertificate(rustls::CertificateError::UnknownIssuer))
    ) {
        return error;
    }
    let remedy = "add the CA that has signed the certificate to /etc/ssl/certs of the node's machine, or to the \
                  file that SSL_CERT_FILE names";
    io::Error::new(error.kind(), format!("{error}: {remedy}"))
}

fn silent() -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, "timed out waiting for data")
}

fn broken(error: hyper::Error) -> io::Error {
    let kind =
        if error.is_parse() { io::ErrorKind::InvalidData } else { io::ErrorKind::UnexpectedEof };
    io::Error::new(kind, error)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_seams::{SystemClock, Task, spawn};
    use rustls::ServerConfig;
    use rustls::pki_types::PrivateKeyDer;
    use std::path::Path;
    use std::sync::Arc;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpListener, TcpStream};
    use tokio_rustls::TlsAcceptor;

    impl Client {
        fn direct(authorities: Option<PathBuf>) -> Self {
            Self::new(SystemClock::shared(), authorities, Proxies::read(|_| None))
        }

        async fn get(&self, url: Uri, limit: u64) -> io::Result<Vec<u8>> {
            self.send(HttpRequest::get(url)).await?.bytes(limit).await
        }
    }

    #[test]
    fn a_redirect_leaves_tls_only_for_an_allowed_server() {
        let mut client = Client::direct(None);
        client.insecure.push(Origin::of(&Uri::from_static("http://allowed.test")).unwrap());
        for (from, to, expected) in [
            ("https://a.test", "https://b.test", true),
            ("https://a.test", "http://b.test", false),
            ("https://a.test", "http://localhost:5001", false),
            ("https://a.test", "http://allowed.test:80", true),
            ("https://a.test", "http://allowed.test:81", false),
            ("http://allowed.test", "http://b.test", true),
            ("http://allowed.test", "ftp://b.test", false),
            ("http://allowed.test", "http://localhost:5001", false),
            ("http://localhost:5000", "http://localhost:5001", true),
        ] {
            let may = client.may_follow(&Uri::from_static(from), &Uri::from_static(to));
            assert_eq!(may, expected, "{from} {to}");
        }
    }

    #[tokio::test]
    async fn an_oversized_response_is_rejected_without_reading_it() {
        let listener = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
        let url = format!("http://{}/", listener.local_addr().unwrap()).parse().unwrap();
        let _announcing = spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            let _ = stream.read(&mut [0; 4096]).await;
            let head = b"HTTP/1.1 200 OK\r\ncontent-length: 1000\r\n\r\n";
            stream.write_all(head).await.unwrap();
            // Sends nothing more while the client is connected.
            let _ = stream.read_to_end(&mut Vec::new()).await;
        });
        let refused = Client::direct(None).get(url, 999).await.unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::FileTooLarge);
    }

    /// A server with a self-signed certificate for this host, which it writes to `pem`. It responds
    /// to every connection with two letters. Returns its port.
    async fn greeter(host: &str, pem: &Path) -> (u16, Task<()>) {
        let made = rcgen::generate_simple_self_signed([host.to_owned()]).unwrap();
        std::fs::write(pem, made.cert.pem()).unwrap();
        let key = PrivateKeyDer::Pkcs8(made.signing_key.serialize_der().into());
        let provider = quorate_tls::provider().unwrap();
        let config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![made.cert.der().clone()], key)
            .unwrap();
        let listener = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
        (listener.local_addr().unwrap().port(), spawn(greet(listener, Arc::new(config).into())))
    }

    async fn greet(listener: TcpListener, tls: TlsAcceptor) {
        while let Ok((stream, _)) = listener.accept().await {
            // A client that does not trust the certificate disconnects.
            let Ok(mut stream) = tls.accept(stream).await else { continue };
            let _ = stream.read(&mut [0; 4096]).await;
            let _ = stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nhi").await;
            let _ = stream.shutdown().await;
        }
    }

    #[tokio::test]
    async fn server_certificates_are_verified() {
        let dir = tempfile::tempdir().unwrap();
        let authorities = dir.path().join("authorities.pem");
        let (port, _greeting) = greeter("localhost", &authorities).await;
        let get = async |host: &str, authorities: &PathBuf| {
            let url = format!("https://{host}:{port}/").parse().unwrap();
            Client::direct(Some(authorities.clone())).get(url, 10).await
        };
        assert_eq!(get("localhost", &authorities).await.unwrap(), b"hi");
        assert!(get("127.0.0.1", &authorities).await.is_err(), "it is not called that");
        let other = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        let others = dir.path().join("others.pem");
        std::fs::write(&others, other.cert.pem()).unwrap();
        assert!(get("localhost", &others).await.is_err(), "nobody vouches for it");
        let key = rcgen::KeyPair::generate().unwrap();
        let mut stranger = rcgen::CertificateParams::default();
        stranger.distinguished_name.push(rcgen::DnType::CommonName, "stranger");
        std::fs::write(&others, stranger.self_signed(&key).unwrap().pem()).unwrap();
        let refusal = get("localhost", &others).await.unwrap_err().to_string();
        assert!(refusal.contains("UnknownIssuer: add the CA"), "{refusal}");
    }

    /// A proxy that requires the login `u:p`, and knows one server: `registry.test`, at this port.
    async fn forward(listener: TcpListener, port: u16) {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut head = Vec::new();
            while !head.ends_with(b"\r\n\r\n") {
                head.push(stream.read_u8().await.unwrap());
            }
            let head = String::from_utf8(head).unwrap();
            if !head.contains("proxy-authorization: Basic dTpw\r\n") {
                stream.write_all(b"HTTP/1.1 407 No\r\ncontent-length: 0\r\n\r\n").await.unwrap();
            } else if head.starts_with("GET http://registry.test/ ") {
                stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nho").await.unwrap();
            } else if head.starts_with("CONNECT registry.test:443 ") {
                let mut server = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
                stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
                let _ = tokio::io::copy_bidirectional(&mut stream, &mut server).await;
            }
        }
    }

    #[tokio::test]
    async fn a_registry_is_reached_through_a_proxy_with_a_login() {
        let dir = tempfile::tempdir().unwrap();
        let authorities = dir.path().join("authorities.pem");
        let (port, _greeting) = greeter("registry.test", &authorities).await;
        let proxy = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
        let at = proxy.local_addr().unwrap();
        let _forwarding = spawn(forward(proxy, port));
        let get = async |login: &str, url: &'static str| {
            let value =
                |name: &str| name.starts_with("HTTP").then(|| format!("http://{login}@{at}"));
            let (authorities, proxies) = (Some(authorities.clone()), Proxies::read(value));
            let client = Client::new(SystemClock::shared(), authorities, proxies);
            client.get(Uri::from_static(url), 10).await
        };
        assert_eq!(get("u:p", "https://registry.test/").await.unwrap(), b"hi");
        assert_eq!(get("u:p", "http://registry.test/").await.unwrap(), b"ho");
        let refused = get("u:wrong", "https://registry.test/").await.unwrap_err().to_string();
        assert!(refused.contains("HTTPS_PROXY") && refused.contains("407"), "{refused}");
        assert!(!refused.contains("wrong"), "{refused}");
    }
}

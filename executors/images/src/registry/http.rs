//! A minimal HTTP client. It opens one connection per request, because programs are few and large.

use super::proxy::{Origin, Proxies, Proxy};
use crate::Trust;
use bytes::Bytes;
use http_body_util::{BodyExt, Empty};
use hyper::body::Body as _;
use hyper::header::{
    AUTHORIZATION, HOST, HeaderName, LOCATION, PROXY_AUTHORIZATION, USER_AGENT, WWW_AUTHENTICATE,
};
use hyper::{HeaderMap, Request, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use quorate_http::{Connection, Io};
use quorate_metrics::Progress;
use quorate_seams::{SharedClock, timeout};
use std::fmt;
use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::time::Duration;
use tokio::net::TcpStream;

/// Time limit for connecting, with the tunnel of a proxy and the TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a server may send nothing, before its response and within it.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum number of redirects.
const MAX_REDIRECTS: usize = 5;

type Headers = Vec<(HeaderName, String)>;

/// The response of a server.
pub(super) struct HttpResponse {
    pub(super) status: u16,
    /// The `WWW-Authenticate` headers.
    pub(super) challenges: Vec<String>,
    pub(super) body: Vec<u8>,
    location: Option<String>,
}

/// Sends requests.
pub(super) struct Client {
    clock: SharedClock,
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
        Self { clock, authorities, proxies }
    }

    /// Gets a resource of at most `limit` bytes and follows redirects. Credentials are not sent to
    /// other servers, and those cannot ask for any.
    pub(super) async fn get(
        &self,
        url: Uri,
        headers: Headers,
        limit: u64,
    ) -> io::Result<HttpResponse> {
        self.get_into(url, headers, limit, None).await
    }

    /// The same, but with a `sink` the resource is written there, and no body is kept in memory.
    pub(super) async fn get_into(
        &self,
        mut url: Uri,
        mut headers: Headers,
        limit: u64,
        sink: Option<&File>,
    ) -> io::Result<HttpResponse> {
        let mut is_elsewhere = false;
        for _ in 0..=MAX_REDIRECTS {
            let mut answer = self.ask(&url, &headers, limit, sink).await?;
            if is_elsewhere {
                answer.challenges.clear();
            }
            let Some(next) = answer.location.as_deref().filter(|_| is_redirect(answer.status))
            else {
                return Ok(answer);
            };
            let next = beside(&url, next)?;
            if next.authority() != url.authority() || next.scheme() != url.scheme() {
                headers.retain(|(name, _)| *name != AUTHORIZATION);
                is_elsewhere = true;
            }
            url = next;
        }
        Err(io::Error::other("too many redirects"))
    }

    async fn ask(
        &self,
        url: &Uri,
        headers: &Headers,
        limit: u64,
        sink: Option<&File>,
    ) -> io::Result<HttpResponse> {
        let server = Origin::of(url)?;
        let proxy = self.proxies.to(&server)?;
        let connecting = async {
            let late = || Err(io::Error::new(io::ErrorKind::TimedOut, "timed out connecting"));
            let connect = self.connect(&server, proxy.as_ref());
            timeout(&*self.clock, CONNECT_TIMEOUT, connect).await.unwrap_or_else(late)
        };
        let stream = connecting.await.map_err(|error| match &proxy {
            Some(Proxy { origin, variable, .. }) => {
                let through = format!("through the proxy {} of {variable}", origin.authority());
                io::Error::new(error.kind(), format!("{through}: {error}"))
            }
            None => error,
        })?;
        let mut request = request(url, headers)?;
        if let Some(proxy) = proxy.filter(|_| !server.secure) {
            // Without a tunnel, the request itself tells the proxy where to go.
            *request.uri_mut() = url.clone();
            authorize(&mut request, &proxy)?;
        }
        self.round_trip(stream, request, limit, sink).await
    }

    /// A stream that takes requests for a server.
    async fn connect(&self, server: &Origin, proxy: Option<&Proxy>) -> io::Result<Box<dyn Io>> {
        let first = proxy.map_or(server, |proxy| &proxy.origin);
        let stream = TcpStream::connect((first.host.as_str(), first.port)).await?;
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
        Ok(Box::new(trust.handshake_over(&to.host, stream).await?))
    }

    async fn round_trip(
        &self,
        stream: impl Io,
        request: Request<Empty<Bytes>>,
        limit: u64,
        sink: Option<&File>,
    ) -> io::Result<HttpResponse> {
        let silent = || io::Error::new(io::ErrorKind::TimedOut, "timed out waiting for data");
        let pulling = Progress::new(format!("pulling {}", request.uri().path()));
        let mut connection = Connection::http1(stream).await.map_err(io::Error::other)?;
        let answer = timeout(&*self.clock, IDLE_TIMEOUT, connection.send(request)).await;
        let answer = answer.ok_or_else(silent)?.map_err(io::Error::other)?;
        let (head, mut body) = answer.into_parts();
        let total = body.size_hint().exact().unwrap_or(0);
        if total > limit {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        pulling.set_total(total);
        let capacity = if sink.is_some() { 0 } else { usize::try_from(total).unwrap_or(0) };
        let (mut bytes, mut length) = (Vec::with_capacity(capacity), 0);
        while let Some(frame) =
            timeout(&*self.clock, IDLE_TIMEOUT, body.frame()).await.ok_or_else(silent)?
        {
            let frame = frame.map_err(io::Error::other)?;
            let data = frame.data_ref().map_or(&[][..], |data| &data[..]);
            match sink {
                Some(mut file) if head.status == StatusCode::OK => {
                    io::Write::write_all(&mut file, data)?;
                }
                Some(_) => break,
                None => bytes.extend_from_slice(data),
            }
            length += data.len() as u64;
            pulling.add(data.len() as u64);
            if length > limit {
                return Err(io::ErrorKind::FileTooLarge.into());
            }
        }
        Ok(HttpResponse {
            status: head.status.as_u16(),
            challenges: texts(&head.headers, &WWW_AUTHENTICATE).collect(),
            location: texts(&head.headers, &LOCATION).next(),
            body: bytes,
        })
    }
}

/// Asks a proxy for a tunnel to a server.
async fn tunnel(stream: Box<dyn Io>, server: &Origin, proxy: &Proxy) -> io::Result<Box<dyn Io>> {
    let request = Request::connect(server.authority()).header(HOST, server.authority());
    let mut request = request.body(Empty::new()).map_err(io::Error::other)?;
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

fn authorize(request: &mut Request<Empty<Bytes>>, proxy: &Proxy) -> io::Result<()> {
    if let Some(value) = &proxy.authorization {
        request.headers_mut().insert(PROXY_AUTHORIZATION, value.parse().map_err(io::Error::other)?);
    }
    Ok(())
}

fn texts(headers: &HeaderMap, name: &HeaderName) -> impl Iterator<Item = String> {
    headers.get_all(name).iter().filter_map(|value| value.to_str().ok().map(str::to_owned))
}

fn request(url: &Uri, headers: &Headers) -> io::Result<Request<Empty<Bytes>>> {
    let path = url.path_and_query().map_or("/", |path| path.as_str());
    let authority = url.authority().map(ToString::to_string).unwrap_or_default();
    let mut request = Request::get(path).header(HOST, authority).header(USER_AGENT, "quorate");
    for (name, value) in headers {
        request = request.header(name, value);
    }
    request.body(Empty::new()).map_err(io::Error::other)
}

fn is_redirect(status: u16) -> bool {
    matches!(status, 301 | 302 | 303 | 307 | 308)
}

/// Resolves the location of a redirect. Never leads from HTTPS to HTTP.
fn beside(url: &Uri, location: &str) -> io::Result<Uri> {
    let whole = if location.starts_with('/') {
        let scheme = url.scheme_str().unwrap_or("https");
        let authority = url.authority().map(ToString::to_string).unwrap_or_default();
        format!("{scheme}://{authority}{location}")
    } else {
        location.to_owned()
    };
    let next: Uri = whole.parse().map_err(io::Error::other)?;
    let safe = next.scheme_str() == Some("https") || url.scheme_str() == Some("http");
    safe.then_some(next).ok_or_else(|| io::Error::other("refused a redirect to a URL without TLS"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_seams::SystemClock;
    use quorate_seams::spawn;
    use rustls::ServerConfig;
    use rustls::pki_types::{CertificateDer, PrivateKeyDer};
    use std::sync::Arc;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;
    use tokio_rustls::TlsAcceptor;

    #[test]
    fn a_redirect_never_leaves_tls() {
        let at = |text: &'static str| Uri::from_static(text);
        let (secure, plain) = (at("https://a/v2/x"), at("http://127.0.0.1:5000/v2/x"));
        assert_eq!(beside(&secure, "/y?z").unwrap(), at("https://a/y?z"));
        assert_eq!(beside(&secure, "https://b/y").unwrap(), at("https://b/y"));
        assert_eq!(beside(&plain, "/y").unwrap(), at("http://127.0.0.1:5000/y"));
        assert!(beside(&secure, "http://b/y").is_err());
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
        let client = Client::new(SystemClock::shared(), None, Proxies::read(|_| None));
        let refused = client.get(url, Vec::new(), 999).await.err().unwrap();
        assert_eq!(refused.kind(), io::ErrorKind::FileTooLarge);
    }

    /// Responds to every connection over TLS with two letters.
    async fn greet(
        listener: TcpListener,
        cert: CertificateDer<'static>,
        key: PrivateKeyDer<'static>,
    ) {
        let provider = quorate_tls::provider();
        let config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![cert], key)
            .unwrap();
        let tls = TlsAcceptor::from(Arc::new(config));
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
        let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        let authorities = dir.path().join("authorities.pem");
        std::fs::write(&authorities, made.cert.pem()).unwrap();
        let listener = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let key = PrivateKeyDer::Pkcs8(made.signing_key.serialize_der().into());
        let _greeting = spawn(greet(listener, made.cert.der().clone(), key));
        let get = async |host: &str, authorities: &PathBuf| {
            let url = format!("https://{host}:{port}/").parse().unwrap();
            let client = Client::new(
                SystemClock::shared(),
                Some(authorities.clone()),
                Proxies::read(|_| None),
            );
            client.get(url, Vec::new(), 10).await.map(|answer| answer.body)
        };
        assert_eq!(get("localhost", &authorities).await.unwrap(), b"hi");
        assert!(get("127.0.0.1", &authorities).await.is_err(), "it is not called that");
        let other = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        let others = dir.path().join("others.pem");
        std::fs::write(&others, other.cert.pem()).unwrap();
        assert!(get("localhost", &others).await.is_err(), "nobody vouches for it");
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
        let made = rcgen::generate_simple_self_signed(["registry.test".to_owned()]).unwrap();
        let authorities = dir.path().join("authorities.pem");
        std::fs::write(&authorities, made.cert.pem()).unwrap();
        let registry = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
        let proxy = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
        let (port, at) = (registry.local_addr().unwrap().port(), proxy.local_addr().unwrap());
        let key = PrivateKeyDer::Pkcs8(made.signing_key.serialize_der().into());
        let _servers =
            (spawn(greet(registry, made.cert.der().clone(), key)), spawn(forward(proxy, port)));
        let get = async |login: &str, url: &'static str| {
            let value =
                |name: &str| name.starts_with("HTTP").then(|| format!("http://{login}@{at}"));
            let (authorities, proxies) = (Some(authorities.clone()), Proxies::read(value));
            let client = Client::new(SystemClock::shared(), authorities, proxies);
            client.get(Uri::from_static(url), Vec::new(), 10).await.map(|answer| answer.body)
        };
        assert_eq!(get("u:p", "https://registry.test/").await.unwrap(), b"hi");
        assert_eq!(get("u:p", "http://registry.test/").await.unwrap(), b"ho");
        let refused = get("u:wrong", "https://registry.test/").await.unwrap_err().to_string();
        assert!(refused.contains("HTTPS_PROXY") && refused.contains("407"), "{refused}");
        assert!(!refused.contains("wrong"), "{refused}");
    }
}

//! A minimal HTTP client. It opens one connection per request, because programs are few and large.

use crate::Trust;
use bytes::Bytes;
use http_body_util::{BodyExt, Empty};
use hyper::body::Body as _;
use hyper::header::{AUTHORIZATION, HOST, HeaderName, LOCATION, USER_AGENT, WWW_AUTHENTICATE};
use hyper::{HeaderMap, Request, Uri};
use quorate_http::{Connection, Io};
use quorate_metrics::Progress;
use quorate_seams::{SharedClock, timeout};
use std::fmt;
use std::io;
use std::path::PathBuf;
use std::time::Duration;
use tokio::net::TcpStream;

/// Time limit for connecting and for the TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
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
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("authorities", &self.authorities).finish_non_exhaustive()
    }
}

impl Client {
    pub(super) fn new(clock: SharedClock, authorities: Option<PathBuf>) -> Self {
        Self { clock, authorities }
    }

    /// Gets a resource of at most `limit` bytes and follows redirects. Credentials are not sent to
    /// other servers.
    pub(super) async fn get(
        &self,
        mut url: Uri,
        mut headers: Headers,
        limit: u64,
    ) -> io::Result<HttpResponse> {
        for _ in 0..=MAX_REDIRECTS {
            let answer = self.ask(&url, &headers, limit).await?;
            let Some(next) = answer.location.as_deref().filter(|_| is_redirect(answer.status))
            else {
                return Ok(answer);
            };
            let next = beside(&url, next)?;
            if next.authority() != url.authority() || next.scheme() != url.scheme() {
                headers.retain(|(name, _)| *name != AUTHORIZATION);
            }
            url = next;
        }
        Err(io::Error::other("too many redirects"))
    }

    async fn ask(&self, url: &Uri, headers: &Headers, limit: u64) -> io::Result<HttpResponse> {
        let host = url.host().ok_or_else(|| io::Error::other("the URL has no host"))?;
        let host = host.trim_matches(['[', ']']);
        let secure = url.scheme_str() == Some("https");
        let port = url.port_u16().unwrap_or(if secure { 443 } else { 80 });
        let late = || io::Error::new(io::ErrorKind::TimedOut, "timed out connecting");
        let connect = TcpStream::connect((host, port));
        let stream = timeout(&*self.clock, CONNECT_TIMEOUT, connect).await.ok_or_else(late)??;
        let request = request(url, headers)?;
        if !secure {
            return self.talk(stream, request, limit).await;
        }
        let trust = match &self.authorities {
            Some(path) => Trust::of_file(path)?,
            None => Trust::of_system()?,
        };
        let shaken = timeout(&*self.clock, CONNECT_TIMEOUT, trust.shake(host, stream)).await;
        self.talk(shaken.ok_or_else(late)??, request, limit).await
    }

    async fn talk(
        &self,
        stream: impl Io,
        request: Request<Empty<Bytes>>,
        limit: u64,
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
        let mut bytes = Vec::with_capacity(usize::try_from(total).unwrap_or(0));
        while let Some(frame) =
            timeout(&*self.clock, IDLE_TIMEOUT, body.frame()).await.ok_or_else(silent)?
        {
            let frame = frame.map_err(io::Error::other)?;
            let data = frame.data_ref().map_or(&[][..], |data| &data[..]);
            bytes.extend_from_slice(data);
            pulling.add(data.len() as u64);
            if u64::try_from(bytes.len()).is_ok_and(|length| length > limit) {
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
        let client = Client::new(SystemClock::shared(), None);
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
            let client = Client::new(SystemClock::shared(), Some(authorities.clone()));
            client.get(url, Vec::new(), 10).await.map(|answer| answer.body)
        };
        assert_eq!(get("localhost", &authorities).await.unwrap(), b"hi");
        assert!(get("127.0.0.1", &authorities).await.is_err(), "it is not called that");
        let other = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        let others = dir.path().join("others.pem");
        std::fs::write(&others, other.cert.pem()).unwrap();
        assert!(get("localhost", &others).await.is_err(), "nobody vouches for it");
    }
}

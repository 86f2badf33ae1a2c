//! Runs one attempt of a probe.

use super::{Connector, Probe, ProbeAction, exec, grpc, tls};
use http_body_util::{BodyExt, Empty};
use hyper::header::{ACCEPT, CONNECTION, HOST, HeaderName, HeaderValue, LOCATION, USER_AGENT};
use hyper::{Request, Uri};
use quorate_executor::{SharedExecutor, TaskId};
use quorate_http::{Connection, Io, escape_url, resolve_location};
use quorate_seams::{SharedClock, timeout};
use quorate_tls::{HTTP1, HTTP2};
use quorate_types::{ContextError, ErrorContext};
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;
use tokio::net::TcpStream;

/// Maximum number of redirects, as with a kubelet.
const MAX_REDIRECTS: usize = 10;
/// How much of a body has to arrive, as with a kubelet.
const MAX_BODY_BYTES: usize = 10 << 10;

/// The answer to an attempt. A success may come with a warning.
pub type Answer = Result<Option<String>, ContextError>;

/// The container that a probe checks.
#[derive(Clone, Debug)]
pub struct Subject {
    /// The pod's address.
    pub ip: IpAddr,
    /// The run of the container.
    pub task: TaskId,
    /// The executor that runs it.
    pub executor: Option<SharedExecutor>,
}

/// Runs one attempt of a probe, within its timeout. It connects through the gate of a pod.
///
/// # Errors
/// Why the probe failed: the connection was refused, the HTTP status was outside 200 to 399, the command
/// exited with a code other than 0, the gRPC service is not serving, or time ran out.
pub(super) async fn check(
    gate: &dyn Connector,
    probe: &Probe,
    subject: &Subject,
    clock: &SharedClock,
) -> Answer {
    timeout(&**clock, probe.timeout, execute(gate, &probe.action, subject, Some(probe.timeout)))
        .await
        .unwrap_or_else(|| Err(format!("no answer within {:?}", probe.timeout).into()))
}

/// Executes a probe's action. The caller has to limit the wait: `kill_after` only ends a command.
pub async fn execute(
    gate: &dyn Connector,
    action: &ProbeAction,
    subject: &Subject,
    kill_after: Option<Duration>,
) -> Answer {
    let ip = subject.ip;
    match action {
        ProbeAction::TcpSocket { host, port } => {
            connect(gate, host.as_deref(), ip, *port).await.map(|_| None)
        }
        ProbeAction::HttpGet { host, port, path, headers, tls } => {
            let host = host.as_deref();
            let mut page = Page { port: *port, path: path.clone(), tls: *tls };
            for _ in 0..MAX_REDIRECTS {
                let Some(to) = page.get(gate, host, ip, headers).await? else { return Ok(None) };
                let Some(next) = page.redirected(&to, &authority_host(host, ip)) else {
                    return Ok(Some(format!("the redirect to {to:?} is not followed")));
                };
                page = next;
            }
            Err(format!(
                "GET {}:{port}{path}: stopped after {MAX_REDIRECTS} redirects",
                authority_host(host, ip)
            )
            .into())
        }
        ProbeAction::Grpc { port, service, tls } => {
            let stream = connect(gate, None, ip, *port).await?;
            let authority = format!("{}:{port}", authority_host(None, ip));
            if *tls {
                let stream = tls::wrap(stream, None, ip, HTTP2).await?;
                return grpc::serving(stream, &authority, service).await.map(|()| None);
            }
            grpc::serving(stream, &authority, service).await.map(|()| None)
        }
        ProbeAction::Exec { command } => {
            exec::succeed(subject, command, kill_after).await.map(|()| None)
        }
    }
}

fn authority_host(host: Option<&str>, pod_ip: IpAddr) -> String {
    match (host, pod_ip) {
        (Some(host), _) if host.parse::<Ipv6Addr>().is_ok() => format!("[{host}]"),
        (Some(host), _) => host.to_owned(),
        (None, IpAddr::V6(address)) => format!("[{address}]"),
        (None, IpAddr::V4(address)) => address.to_string(),
    }
}

async fn connect(
    gate: &dyn Connector,
    host: Option<&str>,
    pod_ip: IpAddr,
    port: u16,
) -> Result<TcpStream, ContextError> {
    let connected = gate.connect(pod_ip, host, port).await;
    let target = authority_host(host, pod_ip);
    connected.with_context(|| format!("connect to {target}:{port}"))
}

/// The target of an HTTP probe.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Page {
    port: u16,
    /// Includes the query.
    path: String,
    tls: bool,
}

impl Page {
    /// Sends the request. Returns the location of a redirect, if the server responds with one.
    async fn get(
        &self,
        gate: &dyn Connector,
        host: Option<&str>,
        ip: IpAddr,
        headers: &[(String, String)],
    ) -> Result<Option<String>, ContextError> {
        let Self { port, path, tls } = self;
        let stream = connect(gate, host, ip, *port).await?;
        let authority = format!("{}:{port}", authority_host(host, ip));
        if *tls {
            let stream = tls::wrap(stream, host, ip, HTTP1).await?;
            return http_get(stream, path, &authority, headers).await;
        }
        http_get(stream, path, &authority, headers).await
    }

    /// The target of a redirect; `None` if it is on another host, which is not probed.
    fn redirected(&self, to: &str, host: &str) -> Option<Self> {
        let scheme = if self.tls { "https" } else { "http" };
        let asked: Uri =
            format!("{scheme}://{host}:{}{}", self.port, escape_url(self.path.as_bytes()))
                .parse()
                .ok()?;
        let uri = resolve_location(&asked, to.as_bytes()).ok()?;
        let tls = uri.scheme_str() == Some("https");
        let port = uri.port_u16().unwrap_or(if tls { 443 } else { 80 });
        let path = uri.path_and_query().map_or_else(|| "/".to_owned(), ToString::to_string);
        (uri.host() == Some(host)).then_some(Self { port, path, tls })
    }
}

/// Sends a GET request. Returns the location of a redirect, if the server responds with one.
async fn http_get(
    stream: impl Io,
    path: &str,
    authority: &str,
    headers: &[(String, String)],
) -> Result<Option<String>, ContextError> {
    let context = || format!("GET {authority}{path}");
    let request = request(path, authority, headers).with_context(context)?;
    let mut connection = Connection::http1(stream).await.with_context(context)?;
    let response = connection.send(request).await.with_context(context)?;
    let status = response.status();
    if !(200..400).contains(&status.as_u16()) {
        return Err(format!("status {}", status.as_u16())).with_context(context);
    }
    // The other 3xx statuses have no location to follow.
    let sends_on = matches!(status.as_u16(), 301 | 302 | 303 | 307 | 308);
    let to = response.headers().get(LOCATION).filter(|_| sends_on);
    if let Some(to) = to {
        return Ok(Some(String::from_utf8_lossy(to.as_bytes()).into_owned()));
    }
    let (mut body, mut received) = (response.into_body(), 0);
    while received < MAX_BODY_BYTES
        && let Some(frame) = body.frame().await
    {
        received += frame.with_context(context)?.data_ref().map_or(0, bytes::Bytes::len);
    }
    Ok(None)
}

fn request(
    path: &str,
    authority: &str,
    headers: &[(String, String)],
) -> Result<Request<Empty<bytes::Bytes>>, hyper::http::Error> {
    let mut request = Request::get(escape_url(path.as_bytes())).body(Empty::new())?;
    let all = request.headers_mut();
    for (name, value) in headers {
        all.try_append(
            HeaderName::try_from(name.as_str())?,
            HeaderValue::try_from(value.as_str())?,
        )?;
    }
    let defaults = [
        (HOST, authority),
        (USER_AGENT, "kube-probe/quorate"),
        (ACCEPT, "*/*"),
        (CONNECTION, "close"),
    ];
    for (name, default) in defaults {
        match all.get(&name).map(HeaderValue::is_empty) {
            Some(false) => {}
            Some(true) if name != HOST => drop(all.remove(name)),
            _ => drop(all.try_insert(name, HeaderValue::try_from(default)?)?),
        }
    }
    Ok(request)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    #[test]
    fn headers_are_those_of_a_kubelet() {
        let own = [("Cookie", "a"), ("cookie", "b"), ("User-Agent", ""), ("Host", "")];
        let request =
            request("/", "pod", &own.map(|(name, value)| (name.into(), value.into()))).unwrap();
        let lines =
            request.headers().iter().map(|(name, it)| format!("{name}: {}", it.to_str().unwrap()));
        let mut lines: Vec<_> = lines.collect();
        lines.sort();
        assert_eq!(
            lines,
            ["accept: */*", "connection: close", "cookie: a", "cookie: b", "host: pod"]
        );
    }

    #[tokio::test]
    async fn the_beginning_of_a_body_has_to_arrive() {
        for (sent, succeeds) in [(3, false), (MAX_BODY_BYTES, true)] {
            let (near, mut far) = tokio::io::duplex(1 << 16);
            let answer = async move {
                assert!(far.read(&mut [0; 1000]).await.unwrap() > 0);
                let response =
                    format!("HTTP/1.1 200 OK\r\ncontent-length: 99999\r\n\r\n{}", ".".repeat(sent));
                far.write_all(response.as_bytes()).await.unwrap();
            };
            assert_eq!(tokio::join!(http_get(near, "/", "pod", &[]), answer).0.is_ok(), succeeds);
        }
    }

    #[test]
    fn a_path_is_escaped() {
        assert_eq!(request("/a b/ä%20?c=d", "pod", &[]).unwrap().uri(), "/a%20b/%C3%A4%20?c=d");
    }

    #[test]
    fn too_many_headers_fail_the_probe() {
        let headers: Vec<_> = (0..40_000).map(|at| (format!("h{at}"), String::new())).collect();
        assert!(request("/", "pod", &headers).is_err());
    }

    #[test]
    fn a_probe_follows_redirects_within_its_host() {
        let page = |port, path: &str, tls| Page { port, path: path.to_owned(), tls };
        let asked = page(8080, "/app/live?full=1", false);
        for (to, wanted) in [
            ("/ready?x=/", Some(page(8080, "/ready?x=/", false))),
            ("../admin/#top", Some(page(8080, "/admin/", false))),
            ("?full=2", Some(page(8080, "/app/live?full=2", false))),
            ("ready", Some(page(8080, "/app/ready", false))),
            ("ready?for=http://a", Some(page(8080, "/app/ready?for=http://a", false))),
            ("http://10.0.0.7:81/a?b", Some(page(81, "/a?b", false))),
            ("https://10.0.0.7", Some(page(443, "/", true))),
            ("//10.0.0.7/a", Some(page(80, "/a", false))),
            ("http://login.example.test/", None),
            ("http://[", None),
        ] {
            assert_eq!(asked.redirected(to, "10.0.0.7"), wanted, "{to}");
        }
    }
}

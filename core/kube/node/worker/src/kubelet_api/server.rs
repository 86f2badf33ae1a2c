//! The node's server, which answers requests of the cluster's API servers about its pods, like a kubelet.
//!
//! The node generates a certificate at every start, and publishes its fingerprint in the node's object; servers
//! recognize the node by it. The node in turn answers servers of its cluster, and shows its metrics to those whom
//! they permit it: see [`Authenticator`].
//!
//! Invariant: besides the pages of a permitted scraper, a connection carries one request,
//! and everything that belongs to that ends with the connection.

use crate::kubelet_api::limits::{Limits, PendingConnection, StreamPermit};
use crate::kubelet_api::request::{EXTENSION, NODE, Request as PodRequest, parameter};
use crate::kubelet_api::tunnel::{self, Accept, Port};
use crate::kubelet_api::{Authenticator, CERTIFICATE, PROTOCOL, session};
use bytes::Bytes;
use futures::future::{BoxFuture, OptionFuture};
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::header::{AUTHORIZATION, CONNECTION, CONTENT_TYPE, HeaderValue, UPGRADE};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::upgrade::OnUpgrade;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use quorate_agent::{Agent, NodePage};
use quorate_api_client::{Channel, Fingerprint};
use quorate_executor::ExecSession;
use quorate_http::{Io, Monitored};
use quorate_seams::sync::Mutex;
use quorate_seams::{Seams, SharedClock, Task, TaskSet, spawn, timeout};
use rustls::pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use std::convert::Infallible;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::AsFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt, Interest, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

/// The limit of the request header, which contains the command of `exec`.
const MAX_HEADER_BYTES: usize = 128 << 10;
/// The same for a client that will be refused in any case. HTTP's library accepts no less.
const MAX_REFUSED_HEADER_BYTES: usize = 8 << 10;
/// The time limit of the TLS handshake, and after it of the request header. In a tunnel, they may wait behind bulk.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(25);
/// How long a scraper's connection waits for the next scrape, which then needs no handshake.
const IDLE_TIMEOUT: Duration = Duration::from_secs(90);

/// A listening socket, with the certificate for its connections.
#[derive(Debug)]
pub struct NodeServer {
    listener: TcpListener,
    address: SocketAddr,
    shown: Arc<SingleCertAndKey>,
    certificate: Fingerprint,
}

impl NodeServer {
    /// Uses a socket that listens already.
    pub fn new(listener: TcpListener) -> io::Result<Self> {
        let address = listener.local_addr()?;
        let made = rcgen::generate_simple_self_signed([address.ip().to_string()]);
        let made = made.map_err(io::Error::other)?;
        let certificate = Fingerprint::of(made.cert.der());
        let key = PrivatePkcs8KeyDer::from(made.signing_key.serialize_der());
        let (chain, key) = (vec![made.cert.der().clone()], PrivateKeyDer::from(key));
        let provider = quorate_tls::provider().map_err(io::Error::other)?;
        let shown = CertifiedKey::from_der(chain, key, &provider);
        let shown = Arc::new(SingleCertAndKey::from(shown.map_err(io::Error::other)?));
        Ok(Self { address, listener, shown, certificate })
    }

    /// The port on which it listens.
    pub fn port(&self) -> u16 {
        self.address.port()
    }

    /// The annotation of the node's object by which API servers recognize its certificate.
    pub(crate) fn annotation(&self) -> (String, String) {
        (CERTIFICATE.to_owned(), self.certificate.to_string())
    }

    /// Answers requests about the agent's pods until the task is dropped.
    pub fn serve(
        self,
        agent: Arc<Agent>,
        authenticator: Authenticator,
        clock: SharedClock,
    ) -> Task<()> {
        let limits = Limits::of_process();
        spawn(self.accept(Arc::new(Handler { agent, authenticator, clock, limits })))
    }

    /// The same, and also through tunnels that the node keeps open to all servers of this channel.
    pub(crate) fn serve_with_tunnels(
        self,
        agent: Arc<Agent>,
        authenticator: Authenticator,
        servers: Channel,
        seams: Seams,
    ) -> Task<()> {
        let (limits, clock) = (Limits::of_process(), seams.clock.clone());
        let handler = Arc::new(Handler { agent: agent.clone(), authenticator, clock, limits });
        let accept = self.through_tunnels(handler.clone());
        spawn(async move {
            tokio::join!(self.accept(handler), tunnel::keep_open(servers, &agent, accept, seams));
        })
    }

    /// Treats a stream like a connection from anybody.
    fn through_tunnels(&self, handler: Arc<Handler>) -> Accept {
        let shown = self.shown.clone();
        Arc::new(move |port, stream| match port {
            Port::Kubelet => {
                let pending = handler.limits.unauthenticated.add(Ipv4Addr::UNSPECIFIED.into());
                handler.clone().serve(stream, |_| None, shown.clone(), pending).boxed()
            }
            Port::Network => {
                handler.agent.accept_relayed(stream);
                async {}.boxed()
            }
        })
    }

    async fn accept(self, handler: Arc<Handler>) {
        let connections = TaskSet::new();
        loop {
            match quorate_http::descriptors::accept(&self.listener).await {
                Ok((stream, from)) => {
                    let (handler, shown) = (Arc::clone(&handler), Arc::clone(&self.shown));
                    let pending = handler.limits.unauthenticated.add(from.ip());
                    // Without it, the echo of a key may wait for a round trip.
                    let _ = stream.set_nodelay(true);
                    connections.spawn(handler.serve(
                        Monitored::new(stream),
                        |it| Some(it.get_ref()),
                        shown,
                        pending,
                    ));
                    // A displaced connection is closed before more are accepted.
                    tokio::task::yield_now().await;
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a server's connection");
                    handler.clock.sleep(Duration::from_millis(50)).await;
                }
            }
        }
    }
}

/// Answers the requests of the cluster's servers.
struct Handler {
    agent: Arc<Agent>,
    authenticator: Authenticator,
    clock: SharedClock,
    limits: Limits,
}

type Reply = Response<Full<Bytes>>;
/// What happens on a connection after its upgrade.
type Session = BoxFuture<'static, ()>;

impl Handler {
    /// Serves a stream, whose `socket` is watched for errors if it has one.
    async fn serve<S: Io>(
        self: Arc<Self>,
        stream: S,
        socket: fn(&S) -> Option<&TcpStream>,
        shown: Arc<SingleCertAndKey>,
        pending: PendingConnection,
    ) {
        let served = async {
            let tls = self.authenticator.tls(shown).map_err(io::Error::other)?;
            self.connection(stream, socket, tls, &pending).await
        };
        tokio::select! {
            served = served => if let Err(error) = served {
                tracing::warn!(%error, "cannot serve a connection");
            },
            () = pending.displaced() => tracing::debug!("closed a connection that has not authenticated"),
        }
    }

    async fn connection<S: Io>(
        &self,
        stream: S,
        socket: fn(&S) -> Option<&TcpStream>,
        tls: TlsAcceptor,
        pending: &PendingConnection,
    ) -> io::Result<()> {
        let Some(Ok(stream)) = timeout(&*self.clock, HANDSHAKE_TIMEOUT, tls.accept(stream)).await
        else {
            tracing::debug!("TLS handshake failed or timed out");
            return Ok(());
        };
        let (socket, tls) = (socket(stream.get_ref().0), stream.get_ref().1);
        let shown = tls.peer_certificates().and_then(<[_]>::first);
        let is_server = shown.is_some_and(|shown| self.authenticator.trust.is_api_server(shown));
        let errors = socket.filter(|_| is_server).map(watch_errors).transpose()?;
        let admitted: Mutex<Option<(StreamPermit, Option<Session>)>> = Mutex::default();
        let has_asked = AtomicBool::new(false);
        let service = service_fn(|mut request: Request<Incoming>| {
            let admitted = &admitted;
            has_asked.store(true, Ordering::Relaxed);
            async move {
                if let Some(page) =
                    NodePage::at(request.uri().path()).filter(|_| request.method() == Method::GET)
                {
                    let page = self.page(&request, page, is_server).await;
                    return Ok(page.unwrap_or_else(|(status, text)| reply(status, text)));
                }
                let (wanted, permit) = match self.admit(&request, is_server, pending) {
                    Ok(found) => found,
                    Err((status, text)) => return Ok::<_, Infallible>(reply(status, text)),
                };
                let done = self.dispatch(wanted, hyper::upgrade::on(&mut request)).await;
                let (reply, session) = done.unwrap_or_else(|error| {
                    (reply(StatusCode::BAD_REQUEST, error.to_string()), None)
                });
                *admitted.lock() = Some((permit, session));
                Ok(reply)
            }
        });
        let connection = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(IDLE_TIMEOUT)
            .max_buf_size(if is_server { MAX_HEADER_BYTES } else { MAX_REFUSED_HEADER_BYTES })
            .serve_connection(TokioIo::new(stream), service)
            .with_upgrades();
        let mut connection = Box::pin(connection);
        let ended = match timeout(&*self.clock, HANDSHAKE_TIMEOUT, &mut connection).await {
            Some(ended) => ended,
            None if has_asked.load(Ordering::Relaxed) => connection.await,
            None => return Ok(()),
        };
        if let Err(error) = ended {
            tracing::debug!(%error, "a server's connection ended");
        }
        let admitted = admitted.lock().take();
        if let Some((_permit, Some(session))) = admitted {
            let lost = OptionFuture::from(errors.as_ref().map(|it| it.ready(Interest::ERROR)));
            tokio::select! {
                () = session => {}
                Some(_) = lost => tracing::debug!("a server's connection is lost"),
            }
        }
        Ok(())
    }

    /// Another node may have published the address and the fingerprint of this one.
    fn check_node(&self, query: &str) -> Result<(), (StatusCode, String)> {
        match parameter(query, NODE).is_some_and(|node| node != self.agent.node_name()) {
            true => Err((
                StatusCode::MISDIRECTED_REQUEST,
                "its address is that of another node".to_owned(),
            )),
            false => Ok(()),
        }
    }

    async fn page(
        &self,
        request: &Request<Incoming>,
        page: NodePage,
        is_server: bool,
    ) -> Result<Reply, (StatusCode, String)> {
        if !is_server {
            let header = request
                .headers()
                .get(AUTHORIZATION)
                .and_then(|it| it.to_str().ok()?.trim().split_once(' '));
            let bearer = header.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"));
            let Some(((_, token), reviews)) = bearer.zip(self.authenticator.reviews.as_ref())
            else {
                return Err((StatusCode::UNAUTHORIZED, "a bearer token is required".to_owned()));
            };
            reviews.check(token.trim(), self.agent.node_name(), page, &*self.clock).await?;
        }
        self.check_node(request.uri().query().unwrap_or_default())?;
        let mut reply = reply(StatusCode::OK, self.agent.page(page).await);
        reply.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(page.media_type()));
        // A token is checked for each request, but a certificate only once.
        if !is_server {
            reply.headers_mut().remove(CONNECTION);
        }
        Ok(reply)
    }

    /// Authenticates and parses a request, and finds room for it.
    fn admit(
        &self,
        request: &Request<Incoming>,
        is_server: bool,
        pending: &PendingConnection,
    ) -> Result<(PodRequest, StreamPermit), (StatusCode, String)> {
        if !is_server {
            let text = "only servers of this node's cluster have access";
            return Err((StatusCode::UNAUTHORIZED, text.to_owned()));
        }
        let (path, query) = (request.uri().path(), request.uri().query().unwrap_or_default());
        let wanted = PodRequest::parse(path, query).filter(|_| request.method() == Method::GET);
        let wanted = wanted.ok_or_else(|| (StatusCode::NOT_FOUND, "unknown path".to_owned()))?;
        self.check_node(query)?;
        let is_extension = parameter(query, EXTENSION) == Some("true");
        let streams = if is_extension { &self.limits.extensions } else { &self.limits.users };
        let permit = streams.acquire(wanted.namespace());
        let permit = permit.map_err(|error| (StatusCode::TOO_MANY_REQUESTS, error.to_string()))?;
        pending.leave();
        Ok((wanted, permit))
    }

    async fn dispatch(
        &self,
        wanted: PodRequest,
        upgrade: OnUpgrade,
    ) -> Result<(Reply, Option<Session>), quorate_agent::Error> {
        let agent = &self.agent;
        let session = match wanted {
            PodRequest::Logs(pod, container, options) => {
                let output = agent.log_bytes(&pod, Some(&container), options).await?;
                return Ok((reply(StatusCode::OK, output), None));
            }
            PodRequest::Stream(pod, container, options) => {
                pass_on(agent.stream_logs(&pod, &container, options).await?, upgrade).boxed()
            }
            PodRequest::Follow(pod, container, options) => {
                pass_on(agent.follow_run_logs(&pod, &container, options)?, upgrade).boxed()
            }
            PodRequest::Connect(pod, port) => {
                let mut port = agent.connect(&pod, port).await?;
                Box::pin(async move {
                    let Ok(server) = upgrade.await else { return };
                    // Either side may close the connection at any time.
                    let _ = copy_bidirectional(&mut TokioIo::new(server), &mut port).await;
                })
            }
            PodRequest::Exec(pod, container, exec) => {
                serve_session(agent.exec(&pod, &container, &exec).await?, upgrade).boxed()
            }
            PodRequest::Attach(pod, container, input) => {
                serve_session(agent.attach(&pod, &container, input).await?, upgrade).boxed()
            }
        };
        Ok((switched(), Some(session)))
    }
}

async fn serve_session(session: ExecSession, upgrade: OnUpgrade) {
    if let Ok(server) = upgrade.await {
        session::serve(TokioIo::new(server), session).await;
    }
}

/// A second handle of a socket, which reports that the server is gone. A session would not notice that while it waits
/// for a pod that neither reads nor writes.
fn watch_errors(socket: &TcpStream) -> io::Result<TcpStream> {
    TcpStream::from_std(socket.as_fd().try_clone_to_owned()?.into())
}

/// Sends output until it ends or the server disconnects.
async fn pass_on(mut output: BoxStream<'static, io::Result<Bytes>>, upgrade: OnUpgrade) {
    let Ok(mut server) = upgrade.await.map(TokioIo::new) else { return };
    let mut nothing = [0; 1];
    loop {
        let piece = tokio::select! {
            piece = output.next() => piece,
            // Servers send nothing here, so this is the end of the connection.
            _ = server.read(&mut nothing) => return,
        };
        let piece = match piece {
            None => break,
            Some(Ok(piece)) => piece,
            Some(Err(error)) => {
                tracing::warn!(%error, "reading a container's output failed");
                // The connection is closed without a proper TLS shutdown, by which the server notices the failure.
                let _ = server.flush().await;
                return;
            }
        };
        if server.write_all(&piece).await.is_err() || server.flush().await.is_err() {
            return;
        }
    }
    // This fails only if the server has disconnected.
    let _ = server.shutdown().await;
}

/// Switches protocols: from now on the connection carries frames, or the raw data of a port.
fn switched() -> Reply {
    let mut reply = reply(StatusCode::SWITCHING_PROTOCOLS, Bytes::new());
    let headers = reply.headers_mut();
    headers.insert(CONNECTION, HeaderValue::from_static("upgrade"));
    headers.insert(UPGRADE, HeaderValue::from_static(PROTOCOL));
    reply
}

/// A response after which the connection is closed.
fn reply(status: StatusCode, text: impl Into<Bytes>) -> Reply {
    let mut reply = Response::new(Full::new(text.into()));
    *reply.status_mut() = status;
    reply.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    reply
}

#[cfg(test)]
mod tests;

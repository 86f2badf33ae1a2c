//! Sends requests to one of several servers, with failover.

use crate::connection::{self, Connection, Connector, INCARNATION, Sender};
use crate::route::race;
use crate::server::Server;
use crate::upload::Upload;
use crate::{Call, CertificateFault, ClientIdentity, ClientOptions, OptionsError, Route, Trust};
use futures::FutureExt;
use http_body_util::{BodyExt, Collected, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http2;
use hyper::upgrade::Upgraded;
use hyper::{Response, StatusCode};
use hyper_util::rt::TokioIo;
use quorate_http::allowance;
use quorate_resources::incarnation::Fence;
use quorate_seams::{Monotonic, SharedClock, Task, timeout};
use quorate_types::Revision;
use rustls::ClientConfig;
use std::fmt;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;
use thiserror::Error;
use tokio::sync::{Mutex, watch};

/// Most requests on one connection, watches included. Servers allow a little more than twice as many.
const MAX_STREAMS: usize = 100;
/// How long a server has to accept a connection before the next one is tried beside it.
const HEAD_START: Duration = Duration::from_secs(2);
/// The time limit for the text with which a server refuses an upgrade.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest text with which a server refuses an upgrade. A longer one is left out.
const MAX_REFUSAL_BYTES: usize = 64 << 10;

/// A request to which no server has responded.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{server}: {reason}")]
pub struct Unanswered {
    /// The server that was tried last.
    pub server: String,
    /// Why there was no response.
    pub reason: String,
    /// Whether the request may have been executed nevertheless.
    pub sent: bool,
}

/// Sends requests to one of several servers: the same one for as long as it responds. Cheap to clone.
///
/// If a server does not respond, or reports that it is unavailable, the channel fails over to the
/// next one, and everything in progress on the old one ends. A request that only reads is then sent
/// to the next server at once. A write is not, unless it certainly did not reach a server.
#[derive(Clone)]
pub struct Channel {
    shared: Arc<Shared>,
}

struct Shared {
    options: ClientOptions,
    connector: Connector,
    state: Mutex<State>,
    /// The URLs of the configured servers, and of those that were learned.
    urls: watch::Sender<Vec<String>>,
    fence: Arc<Fence>,
    /// The result of the latest attempt to connect. It is not in `state`, which is locked during an attempt.
    certificate_fault: quorate_seams::sync::Mutex<Option<CertificateFault>>,
}

/// The current server, and the connections to it.
#[derive(Default)]
struct State {
    /// The configured servers, then those that were learned.
    servers: Vec<Server>,
    at: usize,
    /// Increases with each failover: a request that failed on the former server must not cause another one.
    generation: u64,
    pool: Vec<PooledConnection>,
    /// When connecting last timed out. Requests that were waiting then fail with it.
    timed_out: Option<(Monotonic, Unanswered)>,
}

/// A connection that many requests share.
struct PooledConnection {
    sender: http2::SendRequest<Upload>,
    round_trip: Duration,
    /// Held by every request in progress on the connection.
    load: Arc<()>,
    /// How often the client's certificate had changed when the connection was opened.
    identity: u64,
    _runs: Task<hyper::Result<()>>,
}

/// One request's share of a connection.
struct Slot {
    server: Server,
    generation: u64,
    sender: Sender,
    round_trip: Duration,
    guard: ConnectionGuard,
}

/// Keeps a slot occupied, or a connection open that serves a single request.
#[derive(Debug)]
pub(crate) struct ConnectionGuard {
    _load: Option<Arc<()>>,
    _runs: Option<Task<hyper::Result<()>>>,
}

/// A response whose body has not been read yet.
pub(crate) struct Answer {
    pub(crate) response: Response<Incoming>,
    /// Must be kept until the body has been read.
    pub(crate) guard: ConnectionGuard,
}

impl fmt::Debug for Channel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Channel").field("options", &self.shared.options).finish_non_exhaustive()
    }
}

impl Channel {
    /// A channel that connects when the first request is sent.
    ///
    /// # Errors
    /// The trusted authority cannot be used.
    pub fn new(options: ClientOptions, clock: SharedClock) -> Result<Self, OptionsError> {
        Self::with_routes(options, clock, Vec::new())
    }

    /// A channel that takes these routes instead of dialling, if there are any. It uses the first on which the TLS
    /// handshake succeeds.
    ///
    /// # Errors
    /// The trusted authority cannot be used.
    pub fn with_routes(
        options: ClientOptions,
        clock: SharedClock,
        routes: Vec<Route>,
    ) -> Result<Self, OptionsError> {
        let mut tls = options.trust.as_ref().map(Trust::config).transpose()?;
        if let (Some(tls), Some(identity)) = (&mut tls, &options.identity) {
            identity.apply(tls);
        }
        let (tls, has_token) = (tls.map(Arc::new), options.token.is_some());
        Ok(Self::of(options, Connector { tls, has_token, routes, clock }, Arc::default()))
    }

    fn of(options: ClientOptions, connector: Connector, fence: Arc<Fence>) -> Self {
        let state = Mutex::new(State { servers: options.servers.clone(), ..State::default() });
        let urls = watch::Sender::new(options.servers.iter().map(Server::to_string).collect());
        let certificate_fault = quorate_seams::sync::Mutex::new(None);
        Self {
            shared: Arc::new(Shared { options, connector, state, urls, fence, certificate_fault }),
        }
    }

    /// A channel with the same credentials that dials just one server, and speaks HTTP/1.1 for [`Self::upgrade`].
    ///
    /// # Errors
    /// The URL is invalid.
    pub fn for_upgrades(&self, url: &str) -> Result<Self, OptionsError> {
        let Shared { options, connector, fence, .. } = &*self.shared;
        let options = ClientOptions { servers: vec![Server::parse(url)?], ..options.clone() };
        let tls = connector.tls.as_deref().cloned().map(|mut tls: ClientConfig| {
            tls.alpn_protocols = vec![quorate_tls::HTTP1.to_vec()];
            Arc::new(tls)
        });
        let (has_token, clock) = (connector.has_token, connector.clock.clone());
        Ok(Self::of(
            options,
            Connector { tls, has_token, routes: Vec::new(), clock },
            fence.clone(),
        ))
    }

    /// The URLs of the configured servers and of the further ones.
    #[must_use]
    pub fn servers(&self) -> watch::Receiver<Vec<String>> {
        self.shared.urls.subscribe()
    }

    /// Sets further servers of the same cluster, which are tried after the configured ones. They replace those of an
    /// earlier call. The current server stays in use.
    ///
    /// # Errors
    /// A URL is invalid.
    pub async fn set_further_servers<S: AsRef<str>>(&self, urls: &[S]) -> Result<(), OptionsError> {
        let further = urls.iter().map(|url| Server::parse(url.as_ref()));
        let further = further.collect::<Result<Vec<_>, _>>()?;
        let all = self.shared.options.servers.iter().chain(&further);
        self.shared.urls.send_replace(all.map(Server::to_string).collect());
        let mut state = self.shared.state.lock().await;
        let (current, mut servers) =
            (state.servers[state.at].clone(), self.shared.options.servers.clone());
        for server in further.into_iter().chain([current.clone()]) {
            if !servers.contains(&server) {
                servers.push(server);
            }
        }
        state.at = servers.iter().position(|server| *server == current).unwrap_or_default();
        state.servers = servers;
        Ok(())
    }

    /// The latest incarnation of the cluster that has responded: each restore begins one. Servers of earlier ones refuse
    /// the requests of this channel.
    #[must_use]
    pub fn incarnation(&self) -> &Fence {
        &self.shared.fence
    }

    /// Why the latest attempt to connect has refused the certificate of a server; `None` if it has succeeded, or has
    /// failed for another reason. Ask this after an [`Unanswered`], instead of reading its text.
    #[must_use]
    pub fn certificate_fault(&self) -> Option<CertificateFault> {
        *self.shared.certificate_fault.lock()
    }

    pub(crate) fn clock(&self) -> &SharedClock {
        &self.shared.connector.clock
    }

    /// Sends a request, and reads the whole response, for as long as that makes progress.
    ///
    /// # Errors
    /// No server responds in time.
    #[quorate_macros::boxed]
    pub async fn ask(&self, call: &Call) -> Result<(StatusCode, Vec<u8>), Unanswered> {
        let (mut download, mut body) = (self.download(call).await?, Vec::new());
        loop {
            match download.next().await {
                Ok(Some(piece)) => body.extend_from_slice(&piece),
                Ok(None) => return Ok((download.status(), body)),
                Err(error) => return Err(self.failed(error.to_string()).await),
            }
        }
    }

    /// Upgrades a connection to another protocol. Only servers that speak HTTP/1.1 support that.
    ///
    /// # Errors
    /// No server responds, or it refuses; the reason is then the text of its response.
    pub async fn upgrade(
        &self,
        call: &Call,
        protocol: &'static str,
    ) -> Result<TokioIo<Upgraded>, Unanswered> {
        match self.try_upgrade(call, protocol).await? {
            Ok(upgraded) => Ok(upgraded),
            Err((_, reason)) => Err(self.failed(reason).await),
        }
    }

    /// Like [`Self::upgrade`], but if the server refuses, returns the status and the text of its response.
    ///
    /// # Errors
    /// No server responds.
    #[quorate_macros::boxed]
    pub async fn try_upgrade(
        &self,
        call: &Call,
        protocol: &'static str,
    ) -> Result<Result<TokioIo<Upgraded>, (StatusCode, String)>, Unanswered> {
        let call = Call { protocol: Some(protocol), ..call.clone() };
        let Answer { response, guard: _guard } = self.send(&call).await?;
        let status = response.status();
        if status == StatusCode::SWITCHING_PROTOCOLS {
            return match hyper::upgrade::on(response).await {
                Ok(upgraded) => Ok(Ok(TokioIo::new(upgraded))),
                Err(error) => Err(self.failed(error.to_string()).await),
            };
        }
        let body = Limited::new(response.into_body(), MAX_REFUSAL_BYTES).collect();
        let body = timeout(&**self.clock(), REFUSAL_TIMEOUT, body).await;
        let body = body.and_then(Result::ok).map(Collected::to_bytes).unwrap_or_default();
        Ok(Err((status, String::from_utf8_lossy(&body).into_owned())))
    }

    /// Sends a request; returns as soon as the response starts.
    pub(crate) async fn send(&self, call: &Call) -> Result<Answer, Unanswered> {
        let mut outcome = self.once(self.checkout().await?, call).await;
        for tried in 1.. {
            let elsewhere = match &outcome {
                Ok(answer) => is_unavailable(answer) && call.reads(),
                Err(lost) => !lost.sent || call.reads(),
            };
            if !elsewhere || tried >= self.shared.state.lock().await.servers.len() {
                break;
            }
            outcome = self.once(self.checkout().await?, call).await;
        }
        outcome
    }

    async fn once(&self, slot: Slot, call: &Call) -> Result<Answer, Unanswered> {
        let Slot { server, generation, mut sender, round_trip, guard } = slot;
        let incarnation = self.shared.fence.latest();
        let (body, limit) =
            (Upload::new(call.body.clone()), call.timeout.saturating_add(allowance(round_trip)));
        let request = connection::request(call, body.clone(), &self.shared.options, incarnation);
        let asked = connection::send(&mut sender, &server, call, request);
        let lost = |reason: String, sent| Unanswered { server: server.to_string(), reason, sent };
        let outcome = match body.response(&**self.clock(), limit, asked).await {
            Some(Ok(response)) => {
                let named = response.headers().get(INCARNATION);
                let named = named.and_then(|it| it.to_str().ok()?.parse().ok()).map(Revision);
                let is_current = named.is_none_or(|named| self.shared.fence.accept(named));
                let answer = Answer { response, guard };
                match is_current || is_unavailable(&answer) {
                    true => Ok(answer),
                    false => Err(lost("the cluster was restored meanwhile".to_owned(), true)),
                }
            }
            Some(Err(error)) if error.is_parse() && !server.secure => {
                Err(lost(format!("{error}: if the server has TLS, its URL needs https://"), true))
            }
            // A canceled request was never sent.
            Some(Err(error)) => Err(lost(error.to_string(), !error.is_canceled())),
            None => Err(lost(format!("no response within {:?}", call.timeout), true)),
        };
        if outcome.as_ref().map_or(true, is_unavailable) {
            self.fail_over(generation).await;
        }
        outcome
    }

    /// A slot on a pooled connection, or on a new one to the server that accepts first.
    async fn checkout(&self) -> Result<Slot, Unanswered> {
        let identity = self.shared.options.identity.as_ref().map_or(0, ClientIdentity::changes);
        let arrived = self.clock().now();
        let mut state = self.shared.state.lock().await;
        if let Some(slot) = state.pooled(identity) {
            return Ok(slot);
        }
        if let Some((_, failed)) = state.timed_out.as_ref().filter(|(at, _)| *at > arrived) {
            return Err(failed.clone());
        }
        let (mut servers, mut attempts) = (state.servers.clone(), Vec::new());
        servers.rotate_left(state.at);
        for server in &servers {
            attempts.push((HEAD_START, self.shared.connector.open(server).boxed()));
        }
        let errors = match race(&**self.clock(), attempts).await {
            Ok((skipped, connection)) => {
                *self.shared.certificate_fault.lock() = None;
                (0..skipped).for_each(|_| state.next());
                return Ok(state.insert(connection, identity));
            }
            Err(errors) => errors,
        };
        // A server whose certificate is refused tells more than those that are gone.
        let told = errors.iter().rposition(|error| error.kind() == ErrorKind::InvalidData);
        let told = told.unwrap_or(errors.len() - 1);
        *self.shared.certificate_fault.lock() = CertificateFault::of(&errors[told]);
        let (server, reason) = (servers[told].to_string(), errors[told].to_string());
        let failed = Unanswered { server, reason, sent: false };
        if errors.iter().any(|error| error.kind() == ErrorKind::TimedOut) {
            state.timed_out = Some((self.clock().now(), failed.clone()));
        }
        Err(failed)
    }

    /// Fails over to the next server, unless another request has already done so.
    async fn fail_over(&self, generation: u64) {
        let mut state = self.shared.state.lock().await;
        if state.generation == generation {
            let server = &state.servers[state.at];
            tracing::debug!(%server, "failing over to the next server");
            state.next();
        }
    }

    /// The error of a request that the current server has received.
    async fn failed(&self, reason: String) -> Unanswered {
        let state = self.shared.state.lock().await;
        Unanswered { server: state.servers[state.at].to_string(), reason, sent: true }
    }
}

impl State {
    /// Switches to the next server. Requests in progress on the current one end.
    fn next(&mut self) {
        self.at = (self.at + 1) % self.servers.len();
        self.generation += 1;
        self.pool.clear();
    }

    /// A slot on a shared connection. Closed connections leave the pool, and those with a former
    /// certificate as soon as they are idle.
    fn pooled(&mut self, identity: u64) -> Option<Slot> {
        let is_usable = |open: &PooledConnection| {
            open.identity == identity || Arc::strong_count(&open.load) > 1
        };
        self.pool.retain(|open| !open.sender.is_closed() && is_usable(open));
        let has_room = |open: &&PooledConnection| {
            open.identity == identity && Arc::strong_count(&open.load) <= MAX_STREAMS
        };
        let open = self.pool.iter().find(has_room)?;
        let guard = ConnectionGuard { _load: Some(Arc::clone(&open.load)), _runs: None };
        Some(self.slot(Sender::Http2(open.sender.clone()), open.round_trip, guard))
    }

    fn insert(&mut self, connection: Connection, identity: u64) -> Slot {
        let Connection { sender, task: runs, round_trip, .. } = connection;
        let guard = match &sender {
            Sender::Http1(_) => ConnectionGuard { _load: None, _runs: Some(runs) },
            Sender::Http2(sender) => {
                let load = Arc::default();
                let guard = ConnectionGuard { _load: Some(Arc::clone(&load)), _runs: None };
                self.pool.push(PooledConnection {
                    sender: sender.clone(),
                    round_trip,
                    load,
                    identity,
                    _runs: runs,
                });
                guard
            }
        };
        self.slot(sender, round_trip, guard)
    }

    fn slot(&self, sender: Sender, round_trip: Duration, guard: ConnectionGuard) -> Slot {
        let server = self.servers[self.at].clone();
        Slot { server, generation: self.generation, sender, round_trip, guard }
    }
}

/// Whether a server reports that it, or one behind it, is unavailable for now.
fn is_unavailable(answer: &Answer) -> bool {
    let status = answer.response.status();
    matches!(
        status,
        StatusCode::BAD_GATEWAY | StatusCode::SERVICE_UNAVAILABLE | StatusCode::GATEWAY_TIMEOUT
    )
}

//! The client: one connection per lane to each member, opened on first use and reopened after it
//! broke.

use crate::identity::Identity;
use crate::net::{Dialer, Liveness, Url};
use crate::proto::peer_client::PeerClient;
use crate::proto::{Frame, Request};
use crate::tls::ClientTls;
use crate::traffic::{Meter, Traffic};
use crate::{BULK_PING_TIMEOUT, MAX_MESSAGE_BYTES};
use bytes::Bytes;
use futures::future::{BoxFuture, Either, select};
use futures::stream::BoxStream;
use futures::{FutureExt, Stream, StreamExt};
use quorate_http::Http2Limits;
use quorate_macros::async_impl;
use quorate_raft::{
    CallError, ClusterMember, Lane, Method, Peer, PeerTraffic, Transport, decode_description,
};
use quorate_seams::sync::Mutex;
use quorate_seams::unstable::Spawner;
use quorate_seams::{SharedClock, timeout};
use quorate_types::{ClusterId, MemberId};
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::error::Error as _;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::runtime::Id;
use tokio::sync::watch;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Status};

/// Reason why a stream ended when this member stopped.
const DISCONNECTED: &str = "this member has stopped";

/// Settings for detecting dead connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeepAlive {
    /// Time without traffic after which the other end is pinged.
    pub interval: Duration,
    /// Time that it has to reply; also the time limit for opening a connection. Where the ping may
    /// wait behind bulk, TCP has twice this time to deliver anything at all.
    pub timeout: Duration,
}

/// Calls other members over gRPC.
#[derive(Debug)]
pub struct GrpcTransport {
    identity: Identity,
    clock: SharedClock,
    keep_alive: KeepAlive,
    tls: Option<Arc<ClientTls>>,
    /// These take precedence over the address passed with a call.
    addresses: Mutex<BTreeMap<MemberId, String>>,
    links: Mutex<HashMap<LinkKey, Link>>,
    /// A change ends all request streams.
    ended: watch::Sender<()>,
    pub(crate) traffic: Traffic,
}

/// Each runtime has links of its own, so that a busy application holds up no call of the system runtime.
type LinkKey = (MemberId, Lane, Option<Id>);

/// The connection of one lane.
#[derive(Clone, Debug)]
struct Link {
    addr: Arc<str>,
    channel: Channel,
    liveness: Liveness,
}

impl Link {
    fn client(&self) -> PeerClient<Channel> {
        PeerClient::new(self.channel.clone())
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES)
    }
}

impl GrpcTransport {
    /// A transport for calls made by the member `identity`.
    #[must_use]
    pub fn new(identity: Identity, clock: SharedClock, keep_alive: KeepAlive) -> Self {
        Self {
            identity,
            clock,
            keep_alive,
            tls: None,
            addresses: Mutex::default(),
            links: Mutex::default(),
            ended: watch::Sender::new(()),
            traffic: Traffic::default(),
        }
    }

    /// Sets the TLS configuration for members whose addresses are encrypted URLs.
    #[must_use]
    pub fn with_tls(mut self, tls: Option<ClientTls>) -> Self {
        self.tls = tls.map(Arc::new);
        self
    }

    /// Sets fixed addresses for these members; they take precedence over the address passed with a
    /// call.
    #[must_use]
    pub fn with_addresses(mut self, addresses: BTreeMap<MemberId, String>) -> Self {
        self.addresses = Mutex::new(addresses);
        self
    }

    /// Ends every request stream and drops every connection; a connection closes once the calls on
    /// it have ended.
    pub fn disconnect(&self) {
        self.ended.send_replace(());
        self.links.lock().clear();
    }

    /// Completes with the next [`GrpcTransport::disconnect`].
    fn ended(&self) -> BoxFuture<'static, ()> {
        let mut ended = self.ended.subscribe();
        async move { drop(ended.changed().await) }.boxed()
    }

    /// The member with the address to which calls go.
    fn located(&self, to: &Peer) -> Peer {
        Peer { id: to.id, addr: self.address(to), lane: to.lane }
    }

    /// One request, to the address in `to`.
    async fn ask(
        &self,
        link: &Link,
        to: &Peer,
        method: Method,
        body: Bytes,
        limit: Duration,
    ) -> Result<Bytes, CallError> {
        let meter = self.traffic.to(to.id);
        let mut client = link.client();
        let _call = link.liveness.begin_call(body.len());
        let request = self.marked(to, Request { method: method.number(), body: meter.sent(body) });
        let error = match timeout(&*self.clock, limit, client.call(request)).await {
            Some(Ok(reply)) => return Ok(meter.received(reply.into_inner().body)),
            Some(Err(status)) => {
                // The connection has failed. Those for bulk would take longer to notice.
                if to.lane == Lane::Control && status.source().is_some() {
                    self.drop_bulk_links(to.id);
                }
                call_error(to, &status)
            }
            None => CallError::Lost {
                peer: to.to_string(),
                reason: format!("no answer within {limit:.1?}"),
            },
        };
        Err(meter.failed(error))
    }

    fn drop_bulk_links(&self, member: MemberId) {
        let mut links = self.links.lock();
        for (_, link) in
            links.extract_if(|(id, lane, _), _| *id == member && *lane != Lane::Control)
        {
            link.liveness.note_dead_sibling();
        }
    }

    fn link(&self, to: &Peer) -> Result<Link, CallError> {
        let key = (to.id, to.lane, Spawner::current().id());
        let mut links = self.links.lock();
        if let Some(link) = links.get(&key)
            && *link.addr == *to.addr
            && !link.liveness.is_suspect()
        {
            return Ok(link.clone());
        }
        let link = self.connect(to)?;
        links.insert(key, link.clone());
        Ok(link)
    }

    fn connect(&self, to: &Peer) -> Result<Link, CallError> {
        let urls = Url::addresses(&to.addr).map_err(|error| CallError::NotSent {
            peer: to.to_string(),
            reason: error.to_string(),
        })?;
        let dialer = Dialer::new(urls, self.tls.clone(), self.keep_alive.timeout);
        let mut keep_alive = self.keep_alive;
        if to.lane == Lane::Control {
            // Elections wait for this connection to be replaced.
            keep_alive.interval /= 2;
        } else {
            keep_alive.timeout = keep_alive.timeout.max(BULK_PING_TIMEOUT);
        }
        let liveness = Liveness::with_periodic_pings(Arc::clone(&self.clock), keep_alive.interval);
        let dialer = dialer.watched(liveness.clone());
        let channel = endpoint(keep_alive).connect_with_connector_lazy(dialer);
        Ok(Link { addr: to.addr.as_str().into(), channel, liveness })
    }

    fn marked<T>(&self, to: &Peer, message: T) -> tonic::Request<T> {
        let mut request = tonic::Request::new(message);
        self.identity.mark(to.id, request.metadata_mut());
        request
    }
}

/// Settings of a connection. The [`Dialer`] ignores the address.
fn endpoint(keep_alive: KeepAlive) -> Endpoint {
    Endpoint::from_static("http://member")
        .tcp_nodelay(true)
        .http2_keep_alive_interval(keep_alive.interval)
        .keep_alive_timeout(keep_alive.timeout)
        .keep_alive_while_idle(true)
        .initial_stream_window_size(Http2Limits::RAFT_PEER.stream_window)
        .initial_connection_window_size(Http2Limits::RAFT_PEER.connection_window())
        .http2_max_concurrent_reset_streams(Http2Limits::REMEMBERED_RESETS)
        .http2_reset_stream_duration(Http2Limits::RESET_DURATION)
        .http2_max_local_error_reset_streams(None)
}

/// Asks a member for its cluster's id and members, when only its address is known.
///
/// # Errors
/// The member could not be reached, or did not respond in time.
pub async fn describe(
    urls: &[Url],
    tls: Option<ClientTls>,
    keep_alive: KeepAlive,
) -> Result<(ClusterId, Vec<ClusterMember>), String> {
    let dialer = Dialer::new(urls.to_vec(), tls.map(Arc::new), keep_alive.timeout);
    let channel = endpoint(keep_alive)
        .timeout(keep_alive.timeout)
        .connect_with_connector(dialer)
        .await
        .map_err(|error| error.to_string())?;
    let request = Request { method: Method::Describe.number(), body: Bytes::new() };
    let reply = PeerClient::new(channel).call(request).await;
    let body = reply.map_err(|status| status.message().to_owned())?.into_inner().body;
    decode_description(body).map_err(|error| error.to_string())
}

/// The bodies of a request stream, as a type without lifetimes: the compiler cannot prove a call
/// over an erased stream to be `Send`.
struct Frames(BoxStream<'static, Bytes>, Meter);

impl Stream for Frames {
    type Item = Frame;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Frame>> {
        self.0.poll_next_unpin(cx).map(|body| body.map(|body| Frame { body: self.1.sent(body) }))
    }
}

/// Converts a failed call, including whether it may have taken effect. It has not if no connection
/// was established, or if the server marks the call as refused before doing anything. Any other
/// call may have arrived.
fn call_error(to: &Peer, status: &Status) -> CallError {
    let peer = to.to_string();
    let reason = status.message().to_owned();
    let mut source = status.source();
    while let Some(error) = source {
        if error.is::<tonic::ConnectError>() {
            return CallError::NotSent { peer, reason };
        }
        source = error.source();
    }
    match status.code() {
        Code::FailedPrecondition => CallError::Refused { peer, reason },
        _ => CallError::Lost { peer, reason },
    }
}

#[async_impl]
impl Transport for GrpcTransport {
    async fn call(
        &self,
        to: &Peer,
        method: Method,
        body: Bytes,
        limit: Duration,
    ) -> Result<Bytes, CallError> {
        let to = &self.located(to);
        self.ask(&self.link(to)?, to, method, body, limit).await
    }

    async fn append(
        &self,
        to: &Peer,
        requests: BoxStream<'static, Bytes>,
    ) -> Result<BoxStream<'static, Result<Bytes, CallError>>, CallError> {
        let to = &self.located(to);
        let link = self.link(to)?;
        let mut client = link.client();
        let ended = self.ended();
        let meter = self.traffic.to(to.id);
        // Each request has one reply, in order.
        let unanswered = Arc::new(Mutex::new(VecDeque::new()));
        let sent = Arc::clone(&unanswered);
        let requests = requests
            .inspect(move |body| sent.lock().push_back(link.liveness.begin_call(body.len())))
            .boxed();
        let opening = client.append(self.marked(to, Frames(requests, meter.clone())));
        let Either::Left((replies, ended)) = select(pin!(opening), ended).await else {
            let reason = DISCONNECTED.to_owned();
            return Err(CallError::Lost { peer: to.to_string(), reason });
        };
        let replies = replies.map_err(|status| meter.failed(call_error(to, &status)))?.into_inner();
        let to = to.clone();
        Ok(replies
            .take_until(ended)
            .inspect(move |_| drop(unanswered.lock().pop_front()))
            .map(move |reply| match reply {
                Ok(frame) => Ok(meter.received(frame.body)),
                Err(status) => Err(meter.failed(call_error(&to, &status))),
            })
            .boxed())
    }

    async fn snapshot(
        &self,
        to: &Peer,
        frames: BoxStream<'static, Bytes>,
    ) -> Result<Bytes, CallError> {
        let to = &self.located(to);
        let link = self.link(to)?;
        let mut client = link.client();
        let _call = link.liveness.begin_call(Http2Limits::RAFT_PEER.stream_window as usize);
        let meter = self.traffic.to(to.id);
        let sending = client.snapshot(self.marked(to, Frames(frames, meter.clone())));
        match select(pin!(sending), self.ended()).await {
            Either::Left((Ok(reply), _)) => Ok(meter.received(reply.into_inner().body)),
            Either::Left((Err(status), _)) => Err(meter.failed(call_error(to, &status))),
            Either::Right(_) => {
                let reason = DISCONNECTED.to_owned();
                Err(CallError::Lost { peer: to.to_string(), reason })
            }
        }
    }

    fn traffic(&self, with: MemberId) -> Option<PeerTraffic> {
        Some(self.traffic.to(with).read())
    }

    fn address(&self, to: &Peer) -> String {
        let addresses = self.addresses.lock();
        addresses.get(&to.id).unwrap_or(&to.addr).clone()
    }

    async fn relocate(&self, to: &Peer, limit: Duration) -> Result<(), CallError> {
        self.ask(&self.connect(to)?, to, Method::Hello, Bytes::new(), limit).await?;
        let mut addresses = self.addresses.lock();
        addresses.insert(to.id, to.addr.clone());
        Ok(())
    }
}

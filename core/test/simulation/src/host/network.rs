//! Calls between instances, other than Raft's.
//!
//! As on a TCP connection, a cut link holds messages back, and they arrive if it is restored in time. So a request may
//! be served long after its caller has given up or died.

use crate::cluster::Cluster;
use bytes::Bytes;
use futures::{StreamExt, stream};
use quorate_embedded::remote::{CallError, CallErrorKind, Network, Replies, Services};
use quorate_seams::Host;
use quorate_sim_hosts::Flow;
use quorate_sim_hosts::pipe::{Received, Receiver, Sender, Traffic, pipe};
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// How long a real port keeps a silent connection.
const KEEP_ALIVE: Duration = Duration::from_secs(15);
const RETRANSMIT_INTERVAL: Duration = Duration::from_secs(1);
/// No packet is ever sent to it.
const SUBNET: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 0);

/// How many replies of an application's call may be in transit or unread.
const WINDOW: usize = 64;

/// A reply holds its place in the window until it is read.
type Reply = Result<(Bytes, OwnedSemaphorePermit), CallErrorKind>;

pub(crate) fn address(host: Host) -> String {
    format!("{}:7400", Ipv4Addr::from_bits(SUBNET.to_bits() + host.0))
}

/// An address of no host leads to the harness, where nothing listens.
pub(super) fn host_at(address: &str) -> Host {
    let socket = address.parse::<SocketAddrV4>().ok();
    let number = socket.and_then(|socket| socket.ip().to_bits().checked_sub(SUBNET.to_bits()));
    number.map_or(Host::HARNESS, Host)
}

#[derive(Debug)]
pub(super) struct SimNetwork {
    pub(super) cluster: Arc<Cluster>,
    pub(super) host: Host,
    pub(super) services: Services,
}

impl Network for SimNetwork {
    fn call(&self, address: &str, service: &str, request: Bytes) -> Replies {
        self.send(
            address,
            Request { service: service.to_owned(), bytes: request, is_of_application: false },
        )
    }

    fn call_for_application(&self, address: &str, service: &str, request: Bytes) -> Replies {
        self.send(
            address,
            Request { service: service.to_owned(), bytes: request, is_of_application: true },
        )
    }

    fn services(&self) -> &Services {
        &self.services
    }
}

impl SimNetwork {
    fn send(&self, address: &str, request: Request) -> Replies {
        let cluster = self.cluster.clone();
        let flow = Flow::new(self.host, host_at(address), None);
        let address = address.to_owned();
        let replies = stream::once(async move {
            let call = Call::send(cluster, flow, request);
            stream::unfold(Some(call), |call| async { call?.next().await })
        });
        let describe = move |kind| match kind {
            CallErrorKind::Unreachable => CallError::new(
                kind,
                address.clone(),
                io::Error::from(io::ErrorKind::ConnectionRefused),
            ),
            _ => CallError::new(kind, address.clone(), format!("{kind:?}")),
        };
        replies.flatten().map(move |reply| reply.map(|(bytes, _)| bytes).map_err(&describe)).boxed()
    }
}

struct Request {
    service: String,
    bytes: Bytes,
    is_of_application: bool,
}

/// The caller's end of a call.
struct Call {
    cluster: Arc<Cluster>,
    flow: Flow,
    replies: Receiver<Reply>,
}

impl Call {
    fn send(cluster: Arc<Cluster>, flow: Flow, request: Request) -> Self {
        let (mut responder, replies) = pipe(&cluster.net, flow.back(), Traffic::Replies);
        let is_of_application = request.is_of_application;
        let is_rejected = move |host: &Option<Host>| is_of_application && *host == Some(flow.to);
        let mut rejecting = cluster.rejecting.subscribe();
        if let Some(services) = services_of(&cluster, flow.to)
            && !is_rejected(&rejecting.borrow())
        {
            let (mut sender, requests) = pipe(&cluster.net, flow, Traffic::Requests);
            let bytes = request.bytes.len();
            sender.send(request, bytes);
            drop(cluster.control.spawn_on(flow.to, async move {
                tokio::select! {
                    biased;
                    _ = rejecting.wait_for(is_rejected), if is_of_application => {}
                    () = serve(services, requests.keep_alive(KEEP_ALIVE), responder) => {}
                }
            }));
        } else {
            responder.send(Err(CallErrorKind::Unreachable), 0);
        }
        Self { cluster, flow, replies: replies.keep_alive(KEEP_ALIVE) }
    }

    /// The next reply, and the call if more may follow.
    async fn next(mut self) -> Option<(Reply, Option<Self>)> {
        let clock = &self.cluster.clock;
        let give_up = clock.now() + KEEP_ALIVE;
        match self.replies.receive().await {
            Received::Value(Ok(reply)) => Some((Ok(reply), Some(self))),
            Received::Value(Err(kind)) => Some((Err(kind), None)),
            Received::End => None,
            Received::Broken => {
                // The news of a crash does not cross a cut link either.
                while self.cluster.net.is_cut(self.flow.back()) && clock.now() < give_up {
                    clock.sleep(RETRANSMIT_INTERVAL).await;
                }
                Some((Err(CallErrorKind::Lost), None))
            }
        }
    }
}

fn services_of(cluster: &Cluster, host: Host) -> Option<Services> {
    Some(cluster.states.lock().get(&host)?.process.as_ref()?.services.clone())
}

async fn serve(services: Services, mut requests: Receiver<Request>, mut responder: Sender<Reply>) {
    let Received::Value(request) = requests.receive().await else { return };
    let Some(mut replies) = services.dispatch(&request.service, request.bytes) else {
        responder.send(Err(CallErrorKind::NoService), 0);
        return;
    };
    let window = if request.is_of_application { WINDOW } else { Semaphore::MAX_PERMITS };
    let window = Arc::new(Semaphore::new(window));
    loop {
        let next = async {
            let place = window.clone().acquire_owned().await.ok()?;
            Some((replies.next().await?, place))
        };
        let reply = tokio::select! {
            biased;
            reply = next => reply,
            () = responder.closed() => return,
        };
        let Some(reply) = reply else { return responder.end() };
        let bytes = reply.0.len();
        if !responder.send(Ok(reply), bytes) {
            return;
        }
    }
}

//! A member's connections to the others: gRPC, unless a [`Platform`] provides them.

use crate::{Error, MemberOptions, PeerSockets, Platform};
use quorate_raft::{Inbound, Transport};
use quorate_seams::{SharedClock, Task};
use quorate_transport::{GrpcTransport, Identity, KeepAlive, Listener, Server, Sockets};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// A network on which the member does not serve yet.
pub(crate) enum Bound {
    Grpc(Box<Listener>, Arc<GrpcTransport>),
    Platform(Arc<dyn Platform>),
}

/// A network on which it serves.
#[derive(Debug)]
pub(crate) enum Serving {
    Grpc(Server, Arc<GrpcTransport>),
    Platform(Task<()>),
}

impl Bound {
    pub(crate) async fn bind(options: &MemberOptions, clock: SharedClock) -> Result<Self, Error> {
        if let Some(platform) = &options.platform {
            return Ok(Self::Platform(Arc::clone(platform)));
        }
        let listener = match &options.sockets {
            Some(PeerSockets { shared: Some(port), .. }) => Listener::from(port.clone()),
            Some(sockets) => {
                let tls = sockets.server_tls.clone();
                Listener::from(Sockets::bind_with(&sockets.listen, tls, sockets.reuse_port).await?)
            }
            None => Listener::bind(options.listen)
                .await
                .map_err(|source| Error::Listen { addr: options.listen, source })?,
        };
        let client_tls = options.sockets.as_ref().and_then(|sockets| sockets.client_tls.clone());
        let transport = GrpcTransport::new(identity(options), clock, keep_alive(options));
        let transport = transport.with_tls(client_tls).with_addresses(options.addresses.clone());
        Ok(Self::Grpc(Box::new(listener.counted_by(&transport)), Arc::new(transport)))
    }

    /// Where the member listens, and how it calls others.
    pub(crate) fn ends(&self, options: &MemberOptions) -> (SocketAddr, Arc<dyn Transport>) {
        match self {
            Self::Grpc(listener, transport) => (listener.local_addr(), Arc::clone(transport) as _),
            Self::Platform(platform) => (options.listen, platform.transport(options)),
        }
    }

    pub(crate) fn serve(
        self,
        options: &MemberOptions,
        inbound: Arc<dyn Inbound>,
        clock: SharedClock,
    ) -> Serving {
        match self {
            Self::Grpc(listener, transport) => {
                let server = listener.serve(identity(options), keep_alive(options), inbound, clock);
                Serving::Grpc(server, transport)
            }
            Self::Platform(platform) => Serving::Platform(platform.serve(options, inbound)),
        }
    }
}

impl Serving {
    pub(crate) async fn stop(self) {
        match self {
            Self::Grpc(server, transport) => {
                transport.disconnect();
                server.stop().await;
            }
            Self::Platform(task) => task.stop().await,
        }
    }
}

fn identity(options: &MemberOptions) -> Identity {
    Identity { cluster: options.cluster, member: options.id }
}

fn keep_alive(options: &MemberOptions) -> KeepAlive {
    KeepAlive {
        interval: options.timing.election_min.max(Duration::from_millis(200)),
        // Nothing is measured before the first connection, and failover does not wait for this.
        timeout: options.timing.election_max.max(Duration::from_secs(5)),
    }
}

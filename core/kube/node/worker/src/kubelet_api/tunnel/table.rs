//! The tunnels that a server has, and its way to those of other servers.

use super::connection::Opener;
use super::stream::BUFFER_BYTES;
use super::{OPEN_TIMEOUT, PATH, Port, through};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use quorate_agent::Agent;
use quorate_agent::backend::Relay;
use quorate_api_client::{Call, Channel};
use quorate_http::Io;
use quorate_macros::async_impl;
use quorate_seams::sync::Mutex;
use quorate_seams::{Seams, SharedClock, TaskSet, timeout};
use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock, Weak};
use tokio::io::{AsyncWriteExt, duplex};
use tokio::sync::{Notify, watch};

/// The tunnels that nodes have opened to a server, at most one of each. Clones share them.
#[derive(Clone, Debug)]
pub struct Tunnels(pub(super) Arc<Table>);

#[derive(Debug)]
pub(super) struct Table {
    /// Tells nodes whether two URLs lead to the same server.
    pub(super) id: u64,
    #[cfg(feature = "server")]
    pub(super) relays: Arc<super::requests::Relays>,
    open: watch::Sender<BTreeMap<String, Arc<Tunnel>>>,
    local: Mutex<BTreeMap<String, Weak<Agent>>>,
    peers: OnceLock<Peers>,
    streams: TaskSet,
    clock: SharedClock,
}

#[derive(Debug)]
struct Tunnel {
    opener: Opener,
    from: Option<IpAddr>,
    replaced: Notify,
}

#[derive(Debug)]
struct Peers {
    own: Channel,
    urls: watch::Receiver<BTreeMap<String, String>>,
}

/// The entry of a tunnel, removed on drop unless it has been replaced.
struct Entry<'a>(&'a Table, &'a str, Arc<Tunnel>);

impl Drop for Entry<'_> {
    fn drop(&mut self) {
        let Self(table, node, own) = self;
        table.open.send_if_modified(|open| {
            open.get(*node).is_some_and(|it| Arc::ptr_eq(it, own)) && open.remove(*node).is_some()
        });
    }
}

impl Tunnels {
    /// A server without any.
    #[must_use]
    pub fn new(seams: &Seams) -> Self {
        Self(Arc::new(Table {
            id: seams.random.next_u64(),
            #[cfg(feature = "server")]
            relays: Arc::new(super::requests::Relays::of_process()),
            open: watch::Sender::default(),
            local: Mutex::default(),
            peers: OnceLock::new(),
            streams: TaskSet::new(),
            clock: seams.clock.clone(),
        }))
    }

    /// Uses the tunnels of other servers for nodes that have none here. `own` is a channel to this server with the
    /// certificate that nodes know it by, and `urls` has those of all servers. Only the first call has an effect.
    pub fn set_peers(&self, own: Channel, urls: watch::Receiver<BTreeMap<String, String>>) {
        self.0.peers.get_or_init(|| Peers { own, urls });
    }

    /// Relays packets from and to a node that shares the store with this server, and so has no tunnel.
    pub fn add_local(&self, agent: &Arc<Agent>) {
        self.0.local.lock().insert(agent.node_name().to_owned(), Arc::downgrade(agent));
        agent.set_relay(Arc::new(self.clone()));
    }

    /// Runs the tunnel of an authenticated node, which calls `from` an address, until it ends or the node opens another.
    ///
    /// # Errors
    /// The connection is lost.
    pub async fn serve(
        &self,
        node: &str,
        from: Option<IpAddr>,
        mut io: Box<dyn Io>,
    ) -> io::Result<()> {
        io.write_u64(self.0.id).await?;
        let (opener, running) = Opener::start(io, self.0.clock.clone()).await?;
        let entry =
            Entry(&self.0, node, Arc::new(Tunnel { opener, from, replaced: Notify::new() }));
        self.0.open.send_modify(|open| {
            if let Some(former) = open.insert(node.to_owned(), entry.2.clone()) {
                former.replaced.notify_one();
            }
        });
        tokio::select! {
            ended = running => ended,
            () = entry.2.replaced.notified() => Ok(()),
        }
    }

    pub(crate) fn has(&self, node: &str) -> bool {
        self.0.open.borrow().contains_key(node)
    }

    /// The address from which a node has opened its tunnel.
    pub(crate) fn origin(&self, node: &str) -> Option<IpAddr> {
        Some(self.0.open.borrow().get(node)?.from?.to_canonical())
    }

    /// Waits for a stream, however many tunnels of the node fail meanwhile.
    pub(crate) async fn wait_for_stream(&self, node: &str, port: Port) -> Box<dyn Io> {
        let (mut open, mut tried) = (self.0.open.subscribe(), Weak::new());
        loop {
            let tunnel = open.borrow_and_update().get(node).cloned();
            if let Some(tunnel) = tunnel.filter(|it| Arc::as_ptr(it) != tried.as_ptr()) {
                tried = Arc::downgrade(&tunnel);
                match tunnel.opener.clone().open(port, &self.0.streams, self.0.clock.clone()).await
                {
                    Ok(stream) => return stream,
                    Err(error) => tracing::debug!(node, %error, "waiting for a new tunnel"),
                }
            }
            let _sender_is_ours = open.changed().await;
        }
    }

    /// Opens a stream in this server's tunnel of a node.
    pub(crate) async fn open_here(&self, node: &str, port: Port) -> io::Result<Box<dyn Io>> {
        if !self.has(node) {
            return Err(io::Error::other("it has no tunnel to this server"));
        }
        let opened = timeout(&*self.0.clock, OPEN_TIMEOUT, self.wait_for_stream(node, port)).await;
        opened.ok_or_else(|| io::Error::other("it does not answer through its tunnel"))
    }

    /// Opens a stream through whichever other server has a tunnel of the node.
    pub(crate) async fn open_elsewhere(&self, node: &str, port: Port) -> io::Result<Box<dyn Io>> {
        let call =
            Call::get(format!("{PATH}/forward")).with("node", node).with("port", port.name());
        let mut asked = FuturesUnordered::new();
        if let Some(Peers { own, urls }) = self.0.peers.get() {
            let this = own.servers().borrow().clone();
            for url in urls.borrow().values().filter(|url| !this.contains(url)) {
                asked.extend(own.for_upgrades(url).map(|server| through(server, call.clone())));
            }
        }
        while let Some(answer) = asked.next().await {
            match answer {
                Ok(stream) => return Ok(stream),
                Err(error) => tracing::debug!(node, %error, "another server does not reach a node"),
            }
        }
        Err(io::Error::other("no other server reaches it"))
    }
}

#[async_impl]
impl Relay for Tunnels {
    async fn connect(&self, node: &str) -> io::Result<Box<dyn Io>> {
        let local = self.0.local.lock().get(node).and_then(Weak::upgrade);
        if let Some(agent) = local {
            let (near, far) = duplex(BUFFER_BYTES);
            agent.accept_relayed(Box::new(far));
            return Ok(Box::new(near) as Box<dyn Io>);
        }
        match self.has(node) {
            true => self.open_here(node, Port::Network).await,
            false => self.open_elsewhere(node, Port::Network).await,
        }
    }
}

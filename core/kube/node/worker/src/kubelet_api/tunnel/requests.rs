//! Answers an API server's requests about tunnels, and limits the connections that it relays for nodes.

use super::{Port, Tunnels};
use futures::FutureExt;
use quorate_agent::backend::Relay;
use quorate_http::Io;
use quorate_macros::async_impl;
use quorate_seams::sync::Mutex;
use quorate_server::{NodeTunnels, PathReply, TunnelRequest, TunnelSession};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use tokio::io::copy_bidirectional;
use tokio::sync::Notify;

/// The most relayed connections of a server, however many files it may open. A node gets a sixteenth.
const MAX_RELAYS: usize = 8192;

#[async_impl]
impl NodeTunnels for Tunnels {
    async fn accept(&self, request: TunnelRequest<'_>) -> Result<TunnelSession, PathReply> {
        let refused = |code, text: &str| PathReply::refused(code, text);
        let unreachable = |error: io::Error| refused(404, &error.to_string());
        match request {
            TunnelRequest::Open { node, from, connected } => {
                match connected.split(',').any(|id| id.parse() == Ok(self.0.id)) {
                    true => Err(refused(409, "the node has a tunnel to this server")),
                    false => Ok(tunnel(self.clone(), node.to_owned(), from)),
                }
            }
            TunnelRequest::Relay { from, to } if from != to => {
                let permit = self.0.relays.acquire(from, to);
                let permit = permit.ok_or_else(|| refused(429, "too many relayed connections"))?;
                tokio::select! {
                    stream = self.connect(to) => Ok(joined(stream.map_err(unreachable)?, Some(permit))),
                    () = permit.replaced.clone().notified_owned() => Err(refused(409, "the node has asked again")),
                }
            }
            TunnelRequest::Forward { to, port } => {
                let port = Port::named(port).ok_or_else(|| refused(400, "unknown port"))?;
                Ok(joined(self.open_here(to, port).await.map_err(unreachable)?, None))
            }
            _ => Err(refused(400, "this request is not supported")),
        }
    }
}

fn tunnel(tunnels: Tunnels, node: String, from: Option<std::net::IpAddr>) -> TunnelSession {
    Box::new(move |io| {
        async move {
            let ended = tunnels.serve(&node, from, Box::new(io)).await;
            tracing::debug!(node, ?ended, "the tunnel of a node has ended");
        }
        .boxed()
    })
}

/// Joins the caller's connection with a stream to a node.
fn joined(mut node: Box<dyn Io>, permit: Option<Permit>) -> TunnelSession {
    Box::new(move |mut caller| {
        async move {
            let replaced = permit.as_ref().map(|it| it.replaced.clone()).unwrap_or_default();
            tokio::select! {
                _ = copy_bidirectional(&mut caller, &mut node) => {}
                () = replaced.notified() => {}
            }
        }
        .boxed()
    })
}

/// The relayed connections. A node has one to each other node: a second ends the first, which its NAT may have lost.
#[derive(Debug)]
pub(super) struct Relays {
    limit: usize,
    open: Mutex<BTreeMap<(String, String), Arc<Notify>>>,
}

/// An entry of [`Relays`], removed on drop unless it has been replaced.
struct Permit {
    relays: Arc<Relays>,
    nodes: (String, String),
    replaced: Arc<Notify>,
}

impl Relays {
    pub(super) fn of_process() -> Self {
        Self { limit: (quorate_network::open_files() / 4).min(MAX_RELAYS), open: Mutex::default() }
    }

    fn acquire(self: &Arc<Self>, from: &str, to: &str) -> Option<Permit> {
        let (mut open, nodes) = (self.open.lock(), (from.to_owned(), to.to_owned()));
        if let Some(former) = open.remove(&nodes) {
            former.notify_one();
        }
        let own = open.range((from.to_owned(), String::new())..).take_while(|(it, _)| it.0 == from);
        if open.len() >= self.limit || own.count() >= self.limit / 16 {
            return None;
        }
        let replaced = open.entry(nodes.clone()).or_default().clone();
        Some(Permit { relays: Arc::clone(self), nodes, replaced })
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut open = self.relays.open.lock();
        if open.get(&self.nodes).is_some_and(|it| Arc::ptr_eq(it, &self.replaced)) {
            open.remove(&self.nodes);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_has_its_share_of_relayed_connections_and_one_to_each_other_node() {
        let relays = Arc::new(Relays { limit: 32, open: Mutex::default() });
        let [first, other, again] = ["b", "c", "b"].map(|to| relays.acquire("a", to).unwrap());
        assert!(first.replaced.notified().now_or_never().is_some());
        drop(first);
        assert!(relays.acquire("a", "d").is_none());
        let rest: Vec<_> =
            (0..99).map_while(|from| relays.acquire(&from.to_string(), "a")).collect();
        assert_eq!(rest.len(), 30);
        drop((other, again, rest));
        assert!(relays.open.lock().is_empty());
    }
}

//! Keeps a node's tunnels open: one to each server, however many URLs lead to it.

use super::{Accept, PATH, PROTOCOL, connection, through};
use hyper::StatusCode;
use quorate_agent::Agent;
use quorate_agent::backend::Relay;
use quorate_api_client::{Call, Channel};
use quorate_http::{Io, allowance};
use quorate_macros::async_impl;
use quorate_seams::{Backoff, Seams, Task, spawn, timeout};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::sync::watch;

const RETRY: Backoff = Backoff { base: Duration::from_millis(100), limit: Duration::from_secs(4) };
/// The same for a server that refuses the tunnel, and for a URL that has never worked although others do.
const SLOW_RETRY: Backoff = Backoff { limit: Duration::from_secs(30), ..RETRY };
/// The time limit for the ID of the server, which follows its response.
const ID_TIMEOUT: Duration = Duration::from_secs(15);

/// The open tunnels, by URL.
#[derive(Clone, Debug, Default)]
struct Connected(watch::Sender<BTreeMap<String, Server>>);

#[derive(Clone, Debug)]
struct Server {
    id: u64,
    channel: Channel,
    round_trip: Duration,
}

/// An entry of [`Connected`], removed on drop.
struct Entry<'a>(&'a Connected, &'a str);

impl Drop for Entry<'_> {
    fn drop(&mut self) {
        self.0.0.send_modify(|all| drop(all.remove(self.1)));
    }
}

/// Follows the servers of a channel, and lets the agent use them as relays. Runs for as long as it is polled.
pub(crate) async fn keep_open(servers: Channel, agent: &Agent, accept: Accept, seams: Seams) {
    let (connected, mut urls) = (Connected::default(), servers.servers());
    agent.set_relay(Arc::new(connected.clone()));
    let mut dialers = BTreeMap::<String, Task<()>>::new();
    urls.mark_changed();
    while urls.changed().await.is_ok() {
        let wanted = urls.borrow_and_update().clone();
        dialers.retain(|url, _| wanted.contains(url));
        for url in wanted {
            let Ok(channel) = servers.for_upgrades(&url) else { continue };
            let (connected, accept, seams) = (connected.clone(), accept.clone(), seams.clone());
            dialers
                .entry(url.clone())
                .or_insert_with(|| spawn(Dialer { url, channel, connected, accept, seams }.run()));
        }
    }
}

struct Dialer {
    url: String,
    channel: Channel,
    connected: Connected,
    accept: Accept,
    seams: Seams,
}

impl Dialer {
    async fn run(self) {
        let (clock, url, mut others) =
            (&self.seams.clock, self.url.as_str(), self.connected.0.subscribe());
        let (mut failures, mut has_worked) = (0_u32, false);
        loop {
            let ids: Vec<_> =
                others.borrow_and_update().values().map(|it| it.id.to_string()).collect();
            let (call, began) = (Call::get(PATH).with("connected", &ids.join(",")), clock.now());
            let mut retry = if has_worked || ids.is_empty() { RETRY } else { SLOW_RETRY };
            match self.channel.try_upgrade(&call, PROTOCOL).await {
                Ok(Ok(io)) => {
                    // TCP, TLS and the request have taken one each.
                    let ended = self.serve(Box::new(io), (clock.now() - began) / 3).await;
                    tracing::debug!(url, ?ended, "the tunnel to a server has ended");
                    (has_worked, retry) = (true, RETRY);
                    if clock.now() - began > 2 * RETRY.limit {
                        failures = 0;
                    }
                }
                // Another URL leads to the same server.
                Ok(Err((StatusCode::CONFLICT, _))) => drop(others.changed().await),
                Ok(Err((status, _))) => {
                    tracing::debug!(url, %status, "a server refuses the tunnel");
                    retry = if status.is_client_error() { SLOW_RETRY } else { retry };
                }
                Err(error) => tracing::debug!(%error, "cannot open a tunnel"),
            }
            failures = failures.saturating_add(1);
            clock.sleep(retry.delay(failures, self.seams.random.next_u64())).await;
        }
    }

    async fn serve(&self, mut io: Box<dyn Io>, round_trip: Duration) -> io::Result<()> {
        let clock = &self.seams.clock;
        let id =
            timeout(&**clock, ID_TIMEOUT, io.read_u64()).await.ok_or(io::ErrorKind::TimedOut)??;
        let server = Server { id, channel: self.channel.clone(), round_trip };
        self.connected.0.send_modify(|all| drop(all.insert(self.url.clone(), server)));
        let _entry = Entry(&self.connected, &self.url);
        connection::serve(io, &self.accept, allowance(round_trip), clock).await
    }
}

#[async_impl]
impl Relay for Connected {
    /// Asks the nearest server first.
    async fn connect(&self, node: &str) -> io::Result<Box<dyn Io>> {
        let mut servers: Vec<_> = self.0.borrow().clone().into_iter().collect();
        servers.sort_by_key(|(_, server)| server.round_trip);
        let mut failure = io::Error::other("no server is connected");
        for (url, server) in servers {
            // A channel opens one connection at a time.
            let channel = server.channel.for_upgrades(&url).map_err(io::Error::other)?;
            match through(channel, Call::get(format!("{PATH}/relay")).with("node", node)).await {
                Ok(stream) => return Ok(stream),
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }
}

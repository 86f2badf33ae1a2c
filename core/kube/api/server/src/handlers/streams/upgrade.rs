//! Upgrades the connection of a request to another protocol.

use crate::access::Session;
use crate::protocol::flow_control::ConnectionPermit;
use crate::protocol::headers::listed;
use crate::protocol::response::{Failure, Reply};
use futures::future::{BoxFuture, select};
use http_body_util::{BodyExt, Empty};
use hyper::header::{CONNECTION, HeaderValue, UPGRADE};
use hyper::http::request::Parts;
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper::{HeaderMap, Response, StatusCode};
use hyper_util::rt::TokioIo;
use quorate_seams::{SharedClock, TaskSet, timeout};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

/// An upgraded connection.
pub(crate) type Io = TokioIo<Upgraded>;

/// Time limit for the end of a connection: remaining data is sent, and the client closes.
pub(super) const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a port or a terminal, which need not end by itself, has to take the last input of a client that has left.
pub(super) const LINGER: Duration = Duration::from_secs(1);

/// Where upgraded connections run: among the tasks of their server, with the permit of the connection.
#[derive(Clone, Debug)]
pub(crate) struct UpgradeSpawner {
    tasks: Arc<TaskSet>,
    permit: Option<Arc<ConnectionPermit>>,
}

impl UpgradeSpawner {
    /// In a server's task set. The connection keeps its permit until the upgraded connection has ended.
    pub(crate) fn new(tasks: Arc<TaskSet>, permit: Arc<ConnectionPermit>) -> Self {
        Self { tasks, permit: Some(permit) }
    }

    /// In a task set that ends with the API, for requests from the same process.
    pub(super) fn without_server(tasks: Arc<TaskSet>) -> Self {
        Self { tasks, permit: None }
    }
}

/// The requested protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protocol {
    WebSocket,
    Spdy,
}

/// A request whose connection can be upgraded.
#[derive(Debug)]
pub(crate) struct Upgrade {
    pub(super) protocol: Protocol,
    pub(super) headers: HeaderMap,
    switch: PendingUpgrade,
}

/// The connection of such a request, whatever the protocol.
#[derive(Debug)]
pub(super) struct PendingUpgrade {
    connection: OnUpgrade,
    spawner: UpgradeSpawner,
    session: Option<Session>,
}

impl Upgrade {
    /// Reads the requested protocol.
    pub(super) fn of(mut head: Parts, tasks: &Arc<TaskSet>) -> Result<Self, Failure> {
        let wanted = listed(&head.headers, &UPGRADE);
        let has = |name: &str| wanted.iter().any(|wanted| wanted.eq_ignore_ascii_case(name));
        let protocol = match (has("websocket"), has("SPDY/3.1")) {
            (true, _) => Protocol::WebSocket,
            (_, true) => Protocol::Spdy,
            _ => return Err(Failure::bad("Upgrade request required")),
        };
        let switch = PendingUpgrade::of(&mut head, tasks)?;
        Ok(Self { protocol, headers: head.headers, switch })
    }

    /// See [`PendingUpgrade::then`].
    pub(crate) fn then(self, talk: impl FnOnce(Io) -> BoxFuture<'static, ()> + Send + 'static) {
        self.switch.then(talk);
    }
}

impl PendingUpgrade {
    pub(super) fn of(head: &mut Parts, tasks: &Arc<TaskSet>) -> Result<Self, Failure> {
        // HTTP/2 does not support upgrades. Clients use HTTP/1.1 for them.
        let connection = head.extensions.remove::<OnUpgrade>();
        let connection = connection.ok_or_else(|| Failure::bad("Upgrade request required"))?;
        let spawner = head.extensions.remove::<UpgradeSpawner>();
        let spawner = spawner.unwrap_or_else(|| UpgradeSpawner::without_server(Arc::clone(tasks)));
        let session = head.extensions.remove();
        Ok(Self { connection, spawner, session })
    }

    /// Takes the connection out of the server's limit, because it is subject to another one.
    pub(super) fn uncounted(mut self) -> Self {
        self.spawner.permit = None;
        self
    }

    /// Runs a function with the connection once the response was sent, until the client's access ends.
    pub(super) fn then(self, talk: impl FnOnce(Io) -> BoxFuture<'static, ()> + Send + 'static) {
        let UpgradeSpawner { tasks, permit } = self.spawner;
        let (connection, session) = (self.connection, self.session);
        tasks.spawn(async move {
            let talks = async {
                match connection.await {
                    Ok(connection) => talk(TokioIo::new(connection)).await,
                    Err(error) => tracing::debug!(%error, "connection upgrade failed"),
                }
            };
            tokio::select! {
                () = talks => {}
                () = ended(session) => {}
                () = disconnected(permit.as_deref()) => {
                    tracing::warn!(
                        "closed a connection to a pod to stay within the connection and memory limits"
                    );
                }
            }
        });
    }
}

async fn ended(session: Option<Session>) {
    match session {
        Some(session) => session.ended().await,
        None => std::future::pending().await,
    }
}

async fn disconnected(permit: Option<&ConnectionPermit>) {
    match permit {
        Some(permit) => permit.disconnected().await,
        None => std::future::pending().await,
    }
}

/// The response that switches protocols.
pub(super) fn switched(protocol: &'static str) -> Reply {
    let mut reply = Response::new(Empty::new().boxed_unsync());
    *reply.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    reply.headers_mut().insert(CONNECTION, HeaderValue::from_static("Upgrade"));
    reply.headers_mut().insert(UPGRADE, HeaderValue::from_static(protocol));
    reply
}

/// The client's first protocol that the server supports, or the server's first if the client offers none.
pub(super) fn choose(offered: &[String], ours: &[&'static str]) -> Result<&'static str, Failure> {
    if offered.is_empty() {
        return ours.first().copied().ok_or(Failure::NoSuchPath);
    }
    let known = offered.iter().find_map(|offered| ours.iter().find(|ours| **ours == offered));
    known.copied().ok_or_else(|| {
        let (client, server) = (offered.join(" "), ours.join(" "));
        Failure::bad(format!(
            "unable to negotiate protocol: client supports [{client}], server accepts [{server}]"
        ))
    })
}

/// Runs both directions of a connection beside the work for it. If the client disconnects first, both are dropped, by
/// which the work notices; it then has some time to deliver what the client has sent.
pub(super) async fn together(
    clock: SharedClock,
    (receiving, sending): (impl Future<Output = ()>, impl Future<Output = ()>),
    work: impl Future<Output = ()>,
) {
    let client = pin!(async {
        let mut receiving = pin!(receiving);
        tokio::select! {
            () = &mut receiving => return,
            () = sending => {}
        }
        // Closing the connection while there is unread data would discard what the client has not read yet.
        timeout(&*clock, CLOSE_TIMEOUT, receiving).await;
    });
    let work = pin!(work);
    let ((), rest) = select(client, work).await.factor_first();
    if timeout(&*clock, CLOSE_TIMEOUT, rest).await.is_none() {
        tracing::debug!("timed out waiting for the end of a connection to a pod");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hyper::header::HeaderName;

    #[test]
    fn the_first_supported_protocol_of_the_client_wins() {
        let mut headers = HeaderMap::new();
        let name = HeaderName::from_static("x-stream-protocol-version");
        headers.append(&name, HeaderValue::from_static("v9, b"));
        headers.append(&name, HeaderValue::from_static("a"));
        let offered = listed(&headers, &name);
        assert_eq!(offered, ["v9", "b", "a"]);
        assert_eq!(choose(&offered, &["a", "b"]).unwrap(), "b");
        assert_eq!(choose(&[], &["a", "b"]).unwrap(), "a");
        let refused = choose(&offered, &["c"]).unwrap_err().to_string();
        assert!(refused.contains("client supports [v9 b a], server accepts [c]"), "{refused}");
    }
}

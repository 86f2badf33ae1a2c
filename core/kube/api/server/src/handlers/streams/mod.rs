//! Streams into pods: the subresources `exec`, `attach` and `portforward`.
//!
//! The API does not know nodes; the application provides access to pods ([`PodStreams`]). Requests are authorized like
//! all others, then their connection is upgraded. `command` and `port_forward` transfer the data, independently of the
//! client's protocol: channels in WebSocket messages (`websocket`), or SPDY streams (`spdy`), either plain or within
//! such messages (`link`).
//!
//! Invariants: all buffers are bounded, so that a slow reader slows down the writer; what a client has sent
//! before it disconnects is delivered, and then everything that belongs to the request ends; the exit status of a
//! command is sent after all output.

mod admission;
mod command;
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) mod fuzz;
mod link;
mod log;
mod meter;
mod port_forward;
mod spdy;
mod spdy_client;
mod status;
pub(crate) mod tunnel;
mod upgrade;
mod websocket;

pub(crate) use log::send_log;
pub(crate) use upgrade::{Upgrade, UpgradeSpawner};
pub(crate) use websocket::handshake;

use crate::handlers::Call;
use crate::handlers::endpoints::logs::container;
use crate::protocol::headers::listed;
use crate::protocol::request::Target;
use crate::protocol::response::{Failure, Reply};
use crate::served::Served;
use command::{Command, CommandOptions};
use futures::FutureExt;
use hyper::Method;
use hyper::header::{HeaderName, HeaderValue};
use hyper::http::request::Parts;
use link::Link;
use port_forward::{CHANNELS, Ports, STREAMS, TUNNELLED, channels};
use quorate_resources::ObjectKey;
use quorate_seams::{SharedClock, TaskSet};
use serde_json::Value;
use std::sync::Arc;
use upgrade::{Protocol, choose, switched, together};
use websocket::Dialect;

/// The header in which clients and servers negotiate the protocol of SPDY streams.
const STREAM_PROTOCOL: HeaderName = HeaderName::from_static("x-stream-protocol-version");

/// Runs upgraded connections.
#[derive(Clone, Debug, Default)]
pub(crate) struct Streams {
    /// The tasks of requests from the same process.
    tasks: Arc<TaskSet>,
}

impl Streams {
    /// The upgrade that a request asks for, if its connection can have it.
    pub(crate) fn upgrade(&self, head: Parts) -> Result<Option<Upgrade>, Failure> {
        let Ok(upgrade) = Upgrade::of(head, &self.tasks) else { return Ok(None) };
        websocket::check_origin(&upgrade.headers)?;
        Ok(Some(upgrade))
    }

    /// Handles a request for a stream into a pod.
    pub(crate) async fn answer(
        &self,
        api: &Served,
        call: &Call,
        target: &Target<'_>,
        head: Parts,
    ) -> Result<Reply, Failure> {
        if !matches!(call.method, Method::GET | Method::POST) {
            return Err(Failure::NoSuchVerb);
        }
        let name = target.name.clone().unwrap_or_default();
        let key = ObjectKey { namespace: target.namespace.clone(), name };
        let pod = api.objects(false).get(&target.info.group_kind(), &key).await?;
        admission::admit(api, call, target, &key).await?;
        if !call.reach.is_set() {
            return Err(Failure::NoSuchPath);
        }
        let object = serde_json::to_value(&pod).unwrap_or_default();
        if object.pointer("/spec/nodeName").and_then(Value::as_str).is_none_or(str::is_empty) {
            return Err(Failure::bad(format!("pod {} does not have a host assigned", key.name)));
        }
        let pod = call.to_pod(&pod)?;
        let clock = api.objects(false).seams().clock.clone();
        if target.subresource.as_deref() == Some("portforward") {
            let upgrade = Upgrade::of(head, &self.tasks)?;
            return forward(Ports { pod, clock: clock.clone() }, call, upgrade, clock);
        }
        let wanted = wanted(call, target, &key, &object)?;
        let upgrade = Upgrade::of(head, &self.tasks)?;
        serve_command(Command { pod, wanted, clock }, upgrade)
    }
}

/// Reads the parameters of a request for a command.
fn wanted(
    call: &Call,
    target: &Target<'_>,
    key: &ObjectKey,
    pod: &Value,
) -> Result<CommandOptions, Failure> {
    let runs = target.subresource.as_deref() == Some("exec");
    let command = runs.then(|| call.query.all("command").map(str::to_owned).collect::<Vec<_>>());
    if command.as_ref().is_some_and(Vec::is_empty) {
        return Err(Failure::bad("you must specify at least one command for the container"));
    }
    let tty = call.query.flag("tty")?;
    let (container, stdin) =
        (container(key, pod, call.query.text("container"))?, call.query.flag("stdin")?);
    let lists = ["containers", "initContainers", "ephemeralContainers"].into_iter();
    let mut all = lists.filter_map(|list| pod["spec"][list].as_array()).flatten();
    let closes = all.any(|it| it["name"] == container && it["stdinOnce"] == true);
    let wanted = CommandOptions {
        container,
        command,
        stdin,
        detaches: stdin && !(runs || tty || closes),
        stdout: call.query.flag("stdout")?,
        // A terminal has a single output stream.
        stderr: call.query.flag("stderr")? && !tty,
        tty,
    };
    if !(wanted.stdin || wanted.stdout || wanted.stderr) {
        return Err(Failure::bad("you must specify at least 1 of stdin, stdout, stderr"));
    }
    Ok(wanted)
}

/// Upgrades the connection and runs a command.
fn serve_command(command: Command, upgrade: Upgrade) -> Result<Reply, Failure> {
    let clock = command.clock.clone();
    if upgrade.protocol == Protocol::Spdy {
        let (reply, protocol) = spdy_reply(&upgrade, &spdy_client::NAMES)?;
        upgrade.then(move |io| {
            async move {
                let (connection, halves) = spdy::connect(Link::plain(io), clock.clone());
                let work = spdy_client::serve(connection, protocol, command, clock.clone());
                together(clock, halves, work).await;
            }
            .boxed()
        });
        return Ok(reply);
    }
    let (reply, protocol) = websocket::accept(&upgrade.headers, &Dialect::NAMES)?;
    upgrade.then(move |io| {
        async move {
            let socket = websocket::open(io, Some(command.pod.share().clone())).await;
            let (client, ends) = command::channels();
            let halves = websocket::client(Dialect::of(protocol), socket, client, clock.clone());
            together(clock, halves, command.run(ends)).await;
        }
        .boxed()
    });
    Ok(reply)
}

/// Upgrades the connection and forwards ports.
fn forward(
    ports: Ports,
    call: &Call,
    upgrade: Upgrade,
    clock: SharedClock,
) -> Result<Reply, Failure> {
    let (reply, protocol) = match upgrade.protocol {
        Protocol::Spdy => spdy_reply(&upgrade, &[STREAMS])?,
        Protocol::WebSocket => {
            websocket::accept(&upgrade.headers, &[CHANNELS[0], CHANNELS[1], TUNNELLED])?
        }
    };
    let share = Some(ports.pod.share().clone());
    if CHANNELS.contains(&protocol) {
        let numbers = channels::named(&call.query)?;
        upgrade.then(move |io| {
            async move {
                let socket = websocket::open(io, share).await;
                channels::serve(ports, numbers, Dialect::of(protocol), socket).await;
            }
            .boxed()
        });
        return Ok(reply);
    }
    upgrade.then(move |io| {
        async move {
            let link = match protocol {
                TUNNELLED => Link::tunnelled(websocket::open(io, share).await),
                _ => Link::plain(io),
            };
            let (connection, halves) = spdy::connect(link, clock.clone());
            together(clock, halves, ports.serve(connection)).await;
        }
        .boxed()
    });
    Ok(reply)
}

/// The response to a client that uses SPDY, with the protocol of its streams.
fn spdy_reply(upgrade: &Upgrade, ours: &[&'static str]) -> Result<(Reply, &'static str), Failure> {
    let chosen = choose(&listed(&upgrade.headers, &STREAM_PROTOCOL), ours)?;
    let mut reply = switched("SPDY/3.1");
    reply.headers_mut().insert(STREAM_PROTOCOL, HeaderValue::from_static(chosen));
    Ok((reply, chosen))
}

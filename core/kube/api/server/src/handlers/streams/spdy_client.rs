//! Commands for clients that use SPDY, with one stream per channel. kubectl uses it before version 1.30, and
//! later as a fallback.

use super::command::{self, ClientMessage, Command, CommandOptions, size};
use super::spdy::{Connection, Output, Stream};
use crate::outbound::TerminalSize;
use bytes::Bytes;
use futures::future::join;
use quorate_seams::{SharedClock, timeout};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::future::pending;
use std::time::Duration;
use tokio::sync::{mpsc, watch};

/// The protocols for commands. Version 3 has added terminal sizes, and version 4 the exit status as a `Status` object.
pub(super) const NAMES: [&str; 4] =
    ["v4.channel.k8s.io", "v3.channel.k8s.io", "v2.channel.k8s.io", "channel.k8s.io"];
/// How long to wait for the client's streams.
const STREAM_CREATION_TIMEOUT: Duration = Duration::from_secs(30);

/// The longest line with a terminal size.
const MAX_SIZE: usize = 1024;

/// Runs a command for a client until it ends.
pub(super) async fn serve(
    mut connection: Connection,
    protocol: &str,
    command: Command,
    clock: SharedClock,
) {
    let expected = expected(&command.wanted, NAMES[..2].contains(&protocol));
    let gathered =
        timeout(&*clock, STREAM_CREATION_TIMEOUT, gather(&mut connection, &expected)).await;
    let Some(Some(mut streams)) = gathered else {
        tracing::debug!("timed out waiting for the client to open its SPDY streams");
        return connection.close().await;
    };
    let outputs: BTreeMap<_, _> =
        streams.iter().map(|(name, stream)| (*name, stream.output.clone())).collect();
    let (client, mut ends) = command::channels();
    if let Some(stdin) = streams.remove("stdin") {
        ends.input = stdin.input;
    }
    let sizes = streams.remove("resize").map(|stream| stream.input);
    // Nobody reads further streams, so what the client sends on them must not be kept.
    drop(streams);
    connection.opened.close();
    while connection.opened.try_recv().is_ok() {}
    drop(client.input);
    let sending = async {
        tokio::select! {
            () = send(&outputs, client.messages, protocol == NAMES[0]) => {}
            () = outputs["error"].closed() => {}
        }
    };
    // In this order, so that the command knows whether its input has ended with the client.
    let talking = join(sending, command.run(ends));
    tokio::select! {
        _ = talking => {}
        never = resize(sizes, client.size) => match never {}
    }
    connection.close().await;
}

/// The streams that a client opens for a request.
fn expected(wanted: &CommandOptions, has_sizes: bool) -> Vec<&'static str> {
    let all = [
        ("error", true),
        ("stdin", wanted.stdin),
        ("stdout", wanted.stdout),
        ("stderr", wanted.stderr),
        ("resize", wanted.tty && has_sizes),
    ];
    all.into_iter().filter(|(_, expected)| *expected).map(|(name, _)| name).collect()
}

async fn gather(
    connection: &mut Connection,
    expected: &[&'static str],
) -> Option<BTreeMap<&'static str, Stream>> {
    let mut streams = BTreeMap::new();
    while streams.len() < expected.len() {
        let stream = connection.opened.recv().await?;
        let name = stream.header("streamtype").unwrap_or_default();
        if let Some(name) = expected.iter().find(|expected| **expected == name) {
            streams.insert(*name, stream);
        }
    }
    Some(streams)
}

/// Sends output and status on their streams, then closes them all.
async fn send(
    outputs: &BTreeMap<&'static str, Output>,
    mut messages: mpsc::Receiver<ClientMessage>,
    json_status: bool,
) {
    while let Some(piece) = messages.recv().await {
        let (name, bytes) = match piece {
            ClientMessage::Stdout(bytes) => ("stdout", bytes),
            ClientMessage::Stderr(bytes) => ("stderr", bytes),
            ClientMessage::Status(status) if json_status => ("error", status.to_string().into()),
            ClientMessage::Status(status) => match status["message"].as_str() {
                Some(failure) => ("error", failure.to_owned().into()),
                None => break,
            },
        };
        if let Some(output) = outputs.get(name)
            && !output.send(bytes).await
        {
            return;
        }
    }
    for output in outputs.values() {
        output.finish().await;
    }
}

/// Reads terminal sizes, one per line, until the command ends.
async fn resize(
    sizes: Option<mpsc::Receiver<Bytes>>,
    to: watch::Sender<TerminalSize>,
) -> Infallible {
    let Some(mut sizes) = sizes else { return pending().await };
    let mut text = Vec::new();
    while let Some(bytes) = sizes.recv().await {
        text.extend_from_slice(&bytes);
        while let Some(end) = text.iter().position(|byte| *byte == b'\n') {
            let line: Vec<u8> = text.drain(..=end).collect();
            if let Some(size) = size(&line) {
                to.send_replace(size);
            }
        }
        if text.len() > MAX_SIZE {
            text.clear();
        }
    }
    pending().await
}

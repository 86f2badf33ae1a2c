//! Port forwarding with WebSocket channels: two for each port, one for data and one for errors. Client
//! libraries use this protocol.

use super::{Listener, Ports};
use crate::handlers::streams::upgrade::together;
use crate::handlers::streams::websocket::{
    Dialect, Messages, Outbox, PING, Socket, goodbye, pieces,
};
use crate::protocol::request::Query;
use crate::protocol::response::Failure;
use bytes::Bytes;
use futures::future::join_all;
use futures::sink::SinkExt;
use futures::stream::StreamExt;
use quorate_seams::{SharedClock, timeout};
use tokio::sync::mpsc;
use tokio_tungstenite::tungstenite::Message;

/// The most ports in one request: each takes two channels, whose numbers are single bytes.
const MAX_PORTS: usize = 100;
/// Size of the buffers in each direction.
const CHANNEL_CAPACITY: usize = 4;

/// The ports in the parameters of a request.
pub(in crate::handlers::streams) fn named(query: &Query) -> Result<Vec<u16>, Failure> {
    let refused = |text: &str| Failure::parameter("ports", text, "must be ports from 1 to 65535");
    let texts = query.all("ports").flat_map(|texts| texts.split(','));
    let ports = texts.map(|text| {
        let port = text.trim().parse().ok().filter(|port| *port > 0);
        port.ok_or_else(|| refused(text))
    });
    let ports: Vec<u16> = ports.collect::<Result<_, _>>()?;
    if ports.is_empty() || ports.len() > MAX_PORTS {
        return Err(Failure::bad(format!("parameter ports: must contain 1 to {MAX_PORTS} ports")));
    }
    Ok(ports)
}

/// Serves the ports until the pod has closed all connections, or the client disconnects.
pub(in crate::handlers::streams) async fn serve(
    ports: Ports,
    numbers: Vec<u16>,
    dialect: Dialect,
    socket: Socket,
) {
    let clock = ports.clock.clone();
    let (outbox, messages) = socket;
    let (sender, outgoing) = mpsc::channel(CHANNEL_CAPACITY);
    let (inputs, receivers): (Vec<_>, Vec<_>) =
        numbers.iter().map(|_| mpsc::channel(CHANNEL_CAPACITY)).unzip();
    let connections = numbers.into_iter().zip(receivers).enumerate();
    let connections: Vec<_> = connections
        .map(|(at, (port, input))| connection(&ports, dialect, at, port, input, sender.clone()))
        .collect();
    drop(sender);
    let work = async { drop(join_all(connections).await) };
    together(
        clock.clone(),
        (receive(dialect, messages, inputs), send(outbox, outgoing, clock)),
        work,
    )
    .await;
}

/// Serves one port. The first message on each channel is the port number.
async fn connection(
    ports: &Ports,
    dialect: Dialect,
    at: usize,
    port: u16,
    input: mpsc::Receiver<Bytes>,
    sender: mpsc::Sender<Message>,
) {
    let data = u8::try_from(2 * at).unwrap_or(u8::MAX);
    for channel in [data, data + 1] {
        // An error means that the client has disconnected, which ends everything; the same below.
        let _ = sender.send(dialect.write(channel, &port.to_le_bytes())).await;
    }
    let listener = Listener::Channel(data, dialect, sender.clone());
    if let Err(reason) = ports.forward(ports.pod.another(), port, input, &listener).await {
        let _ = sender.send(dialect.write(data + 1, reason.message().as_bytes())).await;
    }
}

async fn receive(dialect: Dialect, mut messages: Messages, inputs: Vec<mpsc::Sender<Bytes>>) {
    while let Some(Ok(message)) = messages.next().await {
        let Some((channel, bytes)) = dialect.read(message).filter(|(channel, _)| channel % 2 == 0)
        else {
            continue;
        };
        if let Some(input) = inputs.get(usize::from(channel / 2)) {
            for piece in pieces(bytes) {
                // An error means that the port's connection is closed.
                let _ = input.send(piece).await;
            }
        }
    }
}

async fn send(mut outbox: Outbox, mut outgoing: mpsc::Receiver<Message>, clock: SharedClock) {
    loop {
        let message = match timeout(&*clock, PING, outgoing.recv()).await {
            None => Message::Ping(Bytes::new()),
            Some(Some(message)) => message,
            Some(None) => break,
        };
        if outbox.send(message).await.is_err() {
            return;
        }
    }
    // An error means that the client has disconnected already.
    let _ = outbox.send(goodbye()).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_are_named_in_one_parameter_or_several() {
        let ports = |text: &str| named(&Query::parse(text)).map_err(|error| error.to_string());
        assert_eq!(ports("ports=80,443&ports=8080"), Ok(vec![80, 443, 8080]));
        for (text, wanted) in [("", "1 to 100"), ("ports=0", "\"0\""), ("ports=http", "\"http\"")] {
            let error = ports(text).unwrap_err();
            assert!(error.contains(wanted), "{text}: {error}");
        }
    }
}

//! The log of a container through a WebSocket: each message is a piece of it.

use super::upgrade::{CLOSE_TIMEOUT, Upgrade};
use super::websocket::{self, Outbox, PING, pieces};
use crate::abort_on_error;
use crate::protocol::response::{Failure, Reply, SentBody};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures::{FutureExt, SinkExt, StreamExt};
use http_body_util::BodyExt;
use quorate_seams::{SharedClock, timeout};
use std::pin::pin;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Message};

const BINARY: &str = "binary.k8s.io";
const BASE64: &str = "base64.binary.k8s.io";

/// Upgrades the connection, and sends the body of the response that has the log.
pub(crate) fn send_log(upgrade: Upgrade, log: Reply, clock: SharedClock) -> Result<Reply, Failure> {
    let (reply, protocol) = websocket::accept(&upgrade.headers, &[BINARY, BASE64])?;
    let log = abort_on_error(log).into_body();
    upgrade.then(move |io| {
        async move {
            let (outbox, mut incoming) = websocket::open(io, None).await;
            let receiving = async move { while let Some(Ok(_)) = incoming.next().await {} };
            let sending = send(log, outbox, protocol == BASE64, clock.clone());
            let mut receiving = pin!(receiving);
            tokio::select! {
                () = &mut receiving => return,
                () = sending => {}
            }
            // Closing before the client has would discard what it has not read yet.
            timeout(&*clock, CLOSE_TIMEOUT, receiving).await;
        }
        .boxed()
    });
    Ok(reply)
}

async fn send(mut log: SentBody, mut outbox: Outbox, is_text: bool, clock: SharedClock) {
    let last = loop {
        let messages = match timeout(&*clock, PING, log.frame()).await {
            None => vec![Message::Ping(Bytes::new())],
            Some(None) => break websocket::goodbye(),
            Some(Some(Err(_))) => {
                let reason = "the log is incomplete".into();
                break Message::Close(Some(CloseFrame { code: CloseCode::Error, reason }));
            }
            Some(Some(Ok(frame))) => {
                let message = |piece: Bytes| match is_text {
                    true => Message::text(STANDARD.encode(piece)),
                    false => Message::Binary(piece),
                };
                pieces(frame.into_data().unwrap_or_default()).map(message).collect()
            }
        };
        for message in messages {
            if outbox.send(message).await.is_err() {
                return;
            }
        }
    };
    // An error means that the client has disconnected already.
    let _ = outbox.send(last).await;
}

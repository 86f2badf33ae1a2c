//! Connects a client with a command: `exec` and `attach`, independently of the protocol.
//!
//! Invariants: all buffers are bounded, so that a slow reader slows down the writer; the exit status is sent
//! after all output.

use super::status;
use super::upgrade::LINGER;
use super::websocket::pieces;
use crate::outbound::{
    PodAccess, PodCommand, PodInput, PodOutput, PodResize, PodSession, PodStreamError, TerminalSize,
};
use bytes::Bytes;
use futures::sink::SinkExt;
use futures::stream::{BoxStream, StreamExt};
use quorate_seams::{SharedClock, timeout};
use serde::Deserialize;
use serde_json::Value;
use std::convert::Infallible;
use std::future::pending;
use std::time::Duration;
use tokio::sync::{mpsc, watch};

/// Size of the buffers in each direction.
const CHANNEL_CAPACITY: usize = 4;

/// How long to wait for the terminal size of a client before its command starts without one.
const TERMINAL_SIZE_TIMEOUT: Duration = Duration::from_millis(500);

/// The parameters of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct CommandOptions {
    pub(super) container: String,
    /// The command to run; `None` to attach to the main process.
    pub(super) command: Option<Vec<String>>,
    pub(super) stdin: bool,
    pub(super) stdout: bool,
    pub(super) stderr: bool,
    pub(super) tty: bool,
    /// Whether the session ends with its input, because that of the container stays open.
    pub(super) detaches: bool,
}

/// Messages to the client, in order.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum ClientMessage {
    Stdout(Bytes),
    Stderr(Bytes),
    /// The exit status, which is the last message.
    Status(Value),
}

/// The client's side, for the implementation of its protocol.
#[derive(Debug)]
pub(super) struct Client {
    /// Dropping it closes the standard input.
    pub(super) input: Option<mpsc::Sender<Bytes>>,
    /// Only the latest size matters.
    pub(super) size: watch::Sender<TerminalSize>,
    pub(super) messages: mpsc::Receiver<ClientMessage>,
}

/// The command's side.
#[derive(Debug)]
pub(super) struct CommandChannels {
    pub(super) input: mpsc::Receiver<Bytes>,
    pub(super) size: watch::Receiver<TerminalSize>,
    pub(super) messages: mpsc::Sender<ClientMessage>,
}

/// Creates both sides.
pub(super) fn channels() -> (Client, CommandChannels) {
    let (input, inputs) = mpsc::channel(CHANNEL_CAPACITY);
    let (size, sizes) = watch::channel(TerminalSize::default());
    let (sender, messages) = mpsc::channel(CHANNEL_CAPACITY);
    let client = Client { input: Some(input), size, messages };
    (client, CommandChannels { input: inputs, size: sizes, messages: sender })
}

/// A terminal size in the format of clients.
#[derive(Debug, Deserialize)]
struct WrittenSize {
    #[serde(rename = "Width")]
    width: u16,
    #[serde(rename = "Height")]
    height: u16,
}

/// Parses a terminal size; `None` if it is invalid.
pub(super) fn size(text: &[u8]) -> Option<TerminalSize> {
    let WrittenSize { width, height } = serde_json::from_slice(text).ok()?;
    Some(TerminalSize { columns: width, rows: height })
}

/// A command and its container.
#[derive(Debug)]
pub(super) struct Command {
    pub(super) pod: PodAccess,
    pub(super) wanted: CommandOptions,
    pub(super) clock: SharedClock,
}

impl Command {
    /// Transfers input and output until the command has ended.
    pub(super) async fn run(self, ends: CommandChannels) {
        let CommandChannels { input, mut size, messages } = ends;
        let status = match self.open(&mut size).await {
            Ok(session) => {
                let PodSession { input: to, resize, output } = session;
                tokio::select! {
                    status = forward_output(&self.wanted, output, &messages) => status,
                    () = self.forward_input(input, to, &messages) => status::success(),
                    never = forward_size(size, resize) => match never {},
                }
            }
            Err(error) => {
                let runs = self.wanted.command.is_some();
                let doing = if runs { "executing command in" } else { "attaching to" };
                status::failed(&format!("error {doing} container: {error}"))
            }
        };
        // An error means that the client has disconnected.
        let _ = messages.send(ClientMessage::Status(status)).await;
    }

    /// Sends the input to the command. Returns if the client has left or detached, and nothing of it waits to be read.
    async fn forward_input(
        &self,
        mut input: mpsc::Receiver<Bytes>,
        mut to: PodInput,
        client: &mpsc::Sender<ClientMessage>,
    ) {
        let mut has_sent = false;
        while let Some(bytes) = input.recv().await {
            has_sent = to.send(bytes).await.is_ok();
            if !has_sent {
                // The command reads no more input, so the rest is dropped.
                while input.recv().await.is_some() {}
            }
        }
        let is_interactive = self.wanted.tty || self.wanted.command.is_none();
        if !(is_interactive && client.is_closed()) {
            // If the command has closed its input, there is nothing left to close.
            let _ = to.close().await;
        }
        if !self.wanted.detaches {
            client.closed().await;
        }
        match (has_sent, is_interactive) {
            (false, _) => {}
            (true, true) => self.clock.sleep(LINGER).await,
            (true, false) => pending().await,
        }
    }

    async fn open(
        &self,
        size: &mut watch::Receiver<TerminalSize>,
    ) -> Result<PodSession, PodStreamError> {
        let CommandOptions { container, command, stdin, tty, .. } = &self.wanted;
        match command {
            None => self.pod.attach(container, *stdin).await,
            Some(command) => {
                // A command may read the terminal size at its start.
                let first = async { size.changed().await.ok().map(|()| *size.borrow_and_update()) };
                let size = match tty {
                    true => timeout(&*self.clock, TERMINAL_SIZE_TIMEOUT, first).await.flatten(),
                    false => None,
                };
                let (command, stdin, tty) = (command.clone(), *stdin, *tty);
                let command = PodCommand { command, stdin, tty, size };
                self.pod.exec(container, &command).await
            }
        }
    }
}

/// Sends the output to the client until it ends.
async fn forward_output(
    wanted: &CommandOptions,
    mut output: BoxStream<'static, Result<PodOutput, PodStreamError>>,
    messages: &mpsc::Sender<ClientMessage>,
) -> Value {
    while let Some(piece) = output.next().await {
        let (message, bytes): (fn(Bytes) -> ClientMessage, _) = match piece {
            Ok(PodOutput::Stdout(bytes)) if wanted.stdout => (ClientMessage::Stdout, bytes),
            Ok(PodOutput::Stderr(bytes)) if wanted.stderr => (ClientMessage::Stderr, bytes),
            Ok(PodOutput::Stdout(_) | PodOutput::Stderr(_)) => continue,
            Ok(PodOutput::Exited(code)) => return status::exited(code),
            Err(error) => return status::failed(&error.to_string()),
        };
        for piece in pieces(bytes) {
            // Without a client, the output is discarded, so that the command can go on reading.
            let _ = messages.send(message(piece)).await;
        }
    }
    match wanted.command {
        Some(_) => status::failed("the command's output ended without an exit code"),
        None => status::success(),
    }
}

/// Sends terminal sizes to the command until it ends.
async fn forward_size(mut size: watch::Receiver<TerminalSize>, mut to: PodResize) -> Infallible {
    while size.changed().await.is_ok() {
        let size = *size.borrow_and_update();
        // If this fails, only the size of the terminal is wrong.
        let _ = to.send(size).await;
    }
    pending().await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_read_as_clients_write_them() {
        let read = size(br#"{"Width":120,"Height":40}"#);
        assert_eq!(read, Some(TerminalSize { columns: 120, rows: 40 }));
        for nonsense in [&b"{}"[..], b"", br#"{"Width":-1,"Height":70000}"#] {
            assert_eq!(size(nonsense), None);
        }
    }
}

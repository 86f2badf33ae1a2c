//! `kubelet.sock`, at which device plugins call the one method `Register`.
//!
//! Plugins send the path of the socket as the `:authority`, for which the crate h2 resets the stream. With one method
//! there is no need to read headers at all, and this is the little of HTTP/2 that remains.

use super::{Plugins, TIMEOUT, device, messages};
use crate::base::error::BoxError;
use bytes::{Buf, BytesMut};
use prost::Message;
use quorate_seams::{TaskSet, timeout};
use quorate_supervisor::grpc::take_message;
use std::collections::BTreeMap;
use std::os::unix::fs::FileTypeExt;
use std::sync::Arc;
use std::{fs, io};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{UnixListener, UnixStream};

/// Types of frames, and their flags.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const ACK: u8 = 1;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;
/// The default limit of a frame.
const MAX_BYTES: usize = 16 << 10;

messages! {
    RegisterRequest {
        #[prost(string, tag = "1")] version: String,
        #[prost(string, tag = "2")] endpoint: String,
        #[prost(string, tag = "3")] resource_name: String,
    }
}

/// Accepts registrations until the future is dropped.
pub(super) async fn serve(plugins: &Arc<Plugins>) -> io::Result<()> {
    let dir = plugins.root.join("device-plugins");
    // This is how a kubelet tells running plugins to register again.
    for entry in
        dir.read_dir()?.flatten().filter(|it| it.file_type().is_ok_and(|it| it.is_socket()))
    {
        crate::base::error::ignore_not_found(fs::remove_file(entry.path()))?;
    }
    let (listener, connections) = (UnixListener::bind(dir.join("kubelet.sock"))?, TaskSet::new());
    loop {
        let warn = |error: &io::Error| tracing::warn!(%error, "cannot accept a device plugin");
        let Ok((stream, _)) = listener.accept().await.inspect_err(warn) else {
            plugins.node.seams.clock.sleep(TIMEOUT).await;
            continue;
        };
        let plugins = Arc::clone(plugins);
        // It ends with an error when the plugin disconnects.
        connections.spawn(async move {
            drop(timeout(&*plugins.node.seams.clock, TIMEOUT, answer(&plugins, stream)).await);
        });
    }
}

async fn answer(plugins: &Plugins, mut client: UnixStream) -> Result<(), BoxError> {
    client.write_all(&frame(SETTINGS, 0, 0, &[])).await?;
    // The client's preface.
    client.read_exact(&mut [0; 24]).await?;
    let mut requests = BTreeMap::<u32, BytesMut>::new();
    loop {
        let mut head = [0; 9];
        client.read_exact(&mut head).await?;
        let (length, kind, flags, stream) =
            ((&head[..]).get_uint(3), head[3], head[4], (&head[5..]).get_u32());
        let mut payload =
            vec![0; usize::try_from(length).ok().filter(|it| *it <= MAX_BYTES).ok_or("too long")?];
        client.read_exact(&mut payload).await?;
        let reply = match kind {
            SETTINGS if flags & ACK == 0 => frame(SETTINGS, ACK, 0, &[]),
            PING if flags & ACK == 0 => frame(PING, ACK, 0, &payload),
            DATA => {
                let request = requests.entry(stream).or_default();
                request.extend_from_slice(&payload);
                let Some(message) = take_message(request, MAX_BYTES)? else { continue };
                response(stream, register(plugins, &message))
            }
            _ => continue,
        };
        client.write_all(&reply).await?;
    }
}

fn register(plugins: &Plugins, message: &[u8]) -> Result<(), BoxError> {
    let RegisterRequest { version, endpoint, resource_name } = Message::decode(message)?;
    if version != device::VERSION {
        return Err(
            format!("the version {version:?} is not supported, only {}", device::VERSION).into()
        );
    }
    device::register(plugins, &resource_name, &plugins.root.join("device-plugins").join(endpoint))
}

fn response(stream: u32, outcome: Result<(), BoxError>) -> Vec<u8> {
    let head = [field(":status", "200"), field("content-type", "application/grpc")].concat();
    let (body, trailers) = match outcome {
        // An empty message.
        Ok(()) => (frame(DATA, 0, stream, &[0; 5]), field("grpc-status", "0")),
        Err(error) => {
            tracing::warn!(%error, "refused a device plugin");
            (
                Vec::new(),
                [field("grpc-status", "3"), field("grpc-message", &error.to_string())].concat(),
            )
        }
    };
    [
        frame(HEADERS, END_HEADERS, stream, &head),
        body,
        frame(HEADERS, END_HEADERS | END_STREAM, stream, &trailers),
    ]
    .concat()
}

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).unwrap_or_default().to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

/// A header as a literal of HPACK, cut to the length that fits one byte.
fn field(name: &str, value: &str) -> Vec<u8> {
    let literal = |text: &str| {
        let bytes: Vec<u8> =
            text.bytes().filter(|it| (b' '..=b'~').contains(it)).take(126).collect();
        [vec![u8::try_from(bytes.len()).unwrap_or_default()], bytes].concat()
    };
    [vec![0], literal(name), literal(value)].concat()
}

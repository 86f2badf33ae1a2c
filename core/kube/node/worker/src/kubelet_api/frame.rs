//! The frames of `exec` and `attach` on a connection between a server and a node.
//!
//! A frame consists of a letter, the length of its content in four bytes, and the content. The server sends `i`:
//! standard input; `e`: the end of standard input; `s`: the size of the terminal, columns and rows in two bytes each.
//! The node sends `o` and `r`: standard output and standard error; `x`: the exit code in four bytes; `f`: the reason
//! why there will be no exit code. Numbers are big-endian.

use bytes::{Bytes, BytesMut};
use quorate_executor::{ExecEvent, TerminalSize};
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// The limit for the content of a frame; longer content is split.
const MAX_FRAME_BYTES: usize = 64 * 1024;

/// A frame from the server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ServerFrame {
    Input(Bytes),
    EndOfInput,
    Size(TerminalSize),
}

/// A frame from the node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NodeFrame {
    Event(ExecEvent),
    Failed(String),
}

impl ServerFrame {
    pub(crate) async fn write(&self, to: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
        match self {
            Self::Input(bytes) => write(to, b'i', bytes).await,
            Self::EndOfInput => write_one(to, b'e', &[]).await,
            Self::Size(TerminalSize { columns, rows }) => {
                let size = [columns.to_be_bytes(), rows.to_be_bytes()].concat();
                write_one(to, b's', &size).await
            }
        }
    }

    /// Reads the next frame; `None` at the end of the connection.
    pub(crate) async fn read(from: &mut (impl AsyncRead + Unpin)) -> io::Result<Option<Self>> {
        let Some((letter, bytes)) = read(from).await? else { return Ok(None) };
        match (letter, &bytes[..]) {
            (b'i', _) => Ok(Some(Self::Input(bytes))),
            (b'e', _) => Ok(Some(Self::EndOfInput)),
            (b's', &[a, b, c, d]) => {
                let (columns, rows) = (u16::from_be_bytes([a, b]), u16::from_be_bytes([c, d]));
                Ok(Some(Self::Size(TerminalSize { columns, rows })))
            }
            _ => Err(unknown(letter)),
        }
    }
}

impl NodeFrame {
    pub(crate) async fn write(&self, to: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
        match self {
            Self::Event(ExecEvent::Stdout(bytes)) => write(to, b'o', bytes).await,
            Self::Event(ExecEvent::Stderr(bytes)) => write(to, b'r', bytes).await,
            Self::Event(ExecEvent::Exited(code)) => write_one(to, b'x', &code.to_be_bytes()).await,
            Self::Event(_) => Ok(()),
            Self::Failed(reason) => write(to, b'f', reason.as_bytes()).await,
        }
    }

    /// Reads the next frame; `None` at the end of the connection.
    pub(crate) async fn read(from: &mut (impl AsyncRead + Unpin)) -> io::Result<Option<Self>> {
        let Some((letter, bytes)) = read(from).await? else { return Ok(None) };
        Ok(Some(match (letter, &bytes[..]) {
            (b'o', _) => Self::Event(ExecEvent::Stdout(bytes)),
            (b'r', _) => Self::Event(ExecEvent::Stderr(bytes)),
            (b'x', &[a, b, c, d]) => {
                Self::Event(ExecEvent::Exited(i32::from_be_bytes([a, b, c, d])))
            }
            (b'f', _) => Self::Failed(String::from_utf8_lossy(&bytes).into_owned()),
            _ => return Err(unknown(letter)),
        }))
    }
}

fn unknown(letter: u8) -> io::Error {
    let reason = format!("unknown type or wrong length of frame {:?}", char::from(letter));
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

async fn write(to: &mut (impl AsyncWrite + Unpin), letter: u8, bytes: &[u8]) -> io::Result<()> {
    for piece in bytes.chunks(MAX_FRAME_BYTES) {
        write_one(to, letter, piece).await?;
    }
    Ok(())
}

async fn write_one(to: &mut (impl AsyncWrite + Unpin), letter: u8, piece: &[u8]) -> io::Result<()> {
    let length = u32::try_from(piece.len()).map_err(io::Error::other)?;
    let mut frame = Vec::with_capacity(piece.len() + 5);
    frame.push(letter);
    frame.extend_from_slice(&length.to_be_bytes());
    frame.extend_from_slice(piece);
    to.write_all(&frame).await?;
    to.flush().await
}

async fn read(from: &mut (impl AsyncRead + Unpin)) -> io::Result<Option<(u8, Bytes)>> {
    let mut head = [0; 5];
    // A connection that is lost, rather than closed by TLS, is an error even between two frames.
    if from.read(&mut head[..1]).await? == 0 {
        return Ok(None);
    }
    from.read_exact(&mut head[1..]).await?;
    let [letter, length @ ..] = head;
    let length = usize::try_from(u32::from_be_bytes(length)).unwrap_or(usize::MAX);
    if length > MAX_FRAME_BYTES {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "frame too long"));
    }
    let mut bytes = BytesMut::zeroed(length);
    from.read_exact(&mut bytes).await?;
    Ok(Some((letter, bytes.freeze())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn frames_round_trip_and_long_content_is_split() {
        let (mut one, mut other) = tokio::io::duplex(1 << 20);
        let size = TerminalSize { columns: 120, rows: 400 };
        for frame in
            [ServerFrame::Input("in".into()), ServerFrame::EndOfInput, ServerFrame::Size(size)]
        {
            frame.write(&mut one).await.unwrap();
            assert_eq!(ServerFrame::read(&mut other).await.unwrap(), Some(frame));
        }
        let events = [
            NodeFrame::Event(ExecEvent::Stdout("out".into())),
            NodeFrame::Event(ExecEvent::Stderr("\0".into())),
            NodeFrame::Event(ExecEvent::Exited(-1)),
            NodeFrame::Failed("gone".to_owned()),
        ];
        for frame in events {
            frame.write(&mut other).await.unwrap();
            assert_eq!(NodeFrame::read(&mut one).await.unwrap(), Some(frame));
        }
        ServerFrame::Input(vec![7; MAX_FRAME_BYTES + 1].into()).write(&mut one).await.unwrap();
        drop(one);
        let mut lengths = Vec::new();
        while let Some(ServerFrame::Input(piece)) = ServerFrame::read(&mut other).await.unwrap() {
            lengths.push(piece.len());
        }
        assert_eq!(lengths, [MAX_FRAME_BYTES, 1]);
    }

    #[tokio::test]
    async fn malformed_frames_are_errors() {
        for bytes in [&b"?\0\0\0\0"[..], b"s\0\0\0\x01a", b"i\xff\0\0\0", b"i\0\0\0\x02a", b"i\0"] {
            assert!(ServerFrame::read(&mut &*bytes).await.is_err(), "{bytes:?}");
        }
    }
}

//! Encodes and decodes the frames of SPDY/3.1, without I/O.
//!
//! Invariants: control frames are bounded, and data is passed on as it arrives, so that a client can never
//! make the server store more than a frame header and a header block.

use super::SpdyError;
use super::headers::{Deflater, Headers, Inflater};
use bytes::{Buf, Bytes, BytesMut};

/// Longest control frame in bytes.
const MAX_CONTROL: usize = 64 * 1024;

/// Length of the header of every frame.
const HEAD: usize = 8;

/// The version in control frames, which is 3 for SPDY/3.1.
const VERSION: u16 = 3;

/// The flag of the last frame that one side sends on a stream.
const FIN: u8 = 1;

mod kind {
    pub(super) const OPEN: u16 = 1;
    pub(super) const REPLY: u16 = 2;
    pub(super) const RESET: u16 = 3;
    pub(super) const PING: u16 = 6;
    pub(super) const GO_AWAY: u16 = 7;
    pub(super) const HEADERS: u16 = 8;
}

/// A frame, or a part of a data frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Frame {
    /// Opens a stream (`SYN_STREAM`).
    Open { stream: u32, headers: Headers, fin: bool },
    /// Accepts a stream (`SYN_REPLY`).
    Reply { stream: u32 },
    /// Data; `fin` if it is the last.
    Data { stream: u32, bytes: Bytes, fin: bool },
    /// Aborts a stream in both directions.
    Reset { stream: u32, status: u32 },
    /// Has to be returned by the receiver if it is the other side's number.
    Ping(u32),
    /// No further streams will be opened.
    GoAway,
}

/// A data frame of which more bytes will follow.
#[derive(Debug)]
struct Pending {
    stream: u32,
    left: usize,
    fin: bool,
}

/// Decodes frames.
#[derive(Debug)]
pub(crate) struct Decoder {
    buffer: BytesMut,
    pending: Option<Pending>,
    inflater: Inflater,
}

impl Decoder {
    pub(crate) fn new() -> Self {
        Self { buffer: BytesMut::new(), pending: None, inflater: Inflater::new() }
    }

    /// Adds bytes that were received.
    pub(crate) fn push(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
    }

    /// The next frame; `None` until more bytes are received. After an error, decoding cannot continue.
    pub(crate) fn next(&mut self) -> Result<Option<Frame>, SpdyError> {
        loop {
            if let Some(pending) = self.pending.take() {
                return Ok(self.data(pending));
            }
            let Some(head) = self.buffer.first_chunk::<HEAD>() else { return Ok(None) };
            let [a, b, c, d, flags, length @ ..] = *head;
            let fin = flags & FIN != 0;
            let length = u32::from_be_bytes([0, length[0], length[1], length[2]]);
            let length = usize::try_from(length).unwrap_or(usize::MAX);
            if a & 0x80 == 0 {
                self.buffer.advance(HEAD);
                let stream = u32::from_be_bytes([a, b, c, d]);
                self.pending = Some(Pending { stream, left: length, fin });
                continue;
            }
            let version = u16::from_be_bytes([a & 0x7f, b]);
            if version != VERSION {
                return Err(SpdyError::Version(version));
            }
            if length > MAX_CONTROL {
                return Err(SpdyError::TooLong(length));
            }
            if self.buffer.len() < HEAD + length {
                return Ok(None);
            }
            self.buffer.advance(HEAD);
            let content = self.buffer.split_to(length).freeze();
            if let Some(frame) = self.control(u16::from_be_bytes([c, d]), fin, content)? {
                return Ok(Some(frame));
            }
        }
    }

    /// The data received so far. Empty frames matter only if they are the last ones.
    fn data(&mut self, pending: Pending) -> Option<Frame> {
        let Pending { stream, left, fin } = pending;
        let bytes = self.buffer.split_to(left.min(self.buffer.len())).freeze();
        let left = left - bytes.len();
        if left > 0 {
            self.pending = Some(Pending { stream, left, fin });
            if bytes.is_empty() {
                return None;
            }
        }
        Some(Frame::Data { stream, bytes, fin: fin && left == 0 })
    }

    /// Decodes a control frame. Settings and flow control are ignored: Kubernetes' implementations rely on
    /// the flow control of the connection.
    fn control(
        &mut self,
        kind: u16,
        fin: bool,
        mut content: Bytes,
    ) -> Result<Option<Frame>, SpdyError> {
        let mut number = || content.try_get_u32().map_err(|_| SpdyError::Short(kind));
        Ok(match kind {
            kind::OPEN => {
                let stream = number()?;
                let _associated = number()?;
                // Priority and slot.
                content.try_get_u16().map_err(|_| SpdyError::Short(kind))?;
                Some(Frame::Open { stream, headers: self.inflater.read(&content)?, fin })
            }
            kind::REPLY => {
                let stream = number()?;
                self.inflater.read(&content)?;
                Some(Frame::Reply { stream })
            }
            kind::HEADERS => {
                number()?;
                self.inflater.read(&content)?;
                None
            }
            kind::RESET => Some(Frame::Reset { stream: number()?, status: number()? }),
            kind::PING => Some(Frame::Ping(number()?)),
            kind::GO_AWAY => Some(Frame::GoAway),
            _ => None,
        })
    }
}

/// Encodes frames.
#[derive(Debug)]
pub(crate) struct Encoder(Deflater);

impl Encoder {
    pub(crate) fn new() -> Self {
        Self(Deflater::new())
    }

    /// Encodes a frame.
    pub(crate) fn encode(&mut self, frame: &Frame) -> Result<Bytes, SpdyError> {
        match frame {
            Frame::Open { stream, headers, fin } => {
                let mut content = stream.to_be_bytes().to_vec();
                content.extend_from_slice(&[0; 6]);
                content.extend(self.0.write(headers)?);
                control(kind::OPEN, *fin, &content)
            }
            Frame::Reply { stream } => {
                let mut content = stream.to_be_bytes().to_vec();
                content.extend(self.0.write(&Headers::new())?);
                control(kind::REPLY, false, &content)
            }
            Frame::Data { stream, bytes, fin } => framed(stream.to_be_bytes(), *fin, bytes),
            Frame::Reset { stream, status } => {
                let content = [stream.to_be_bytes(), status.to_be_bytes()].concat();
                control(kind::RESET, false, &content)
            }
            Frame::Ping(number) => control(kind::PING, false, &number.to_be_bytes()),
            // The last stream ID does not matter here.
            Frame::GoAway => control(kind::GO_AWAY, false, &[0; 8]),
        }
    }
}

fn control(kind: u16, fin: bool, content: &[u8]) -> Result<Bytes, SpdyError> {
    let ([a, b], [c, d]) = ((VERSION | 0x8000).to_be_bytes(), kind.to_be_bytes());
    framed([a, b, c, d], fin, content)
}

fn framed(begin: [u8; 4], fin: bool, content: &[u8]) -> Result<Bytes, SpdyError> {
    let length = u32::try_from(content.len()).ok().filter(|length| *length < 1 << 24);
    let length = length.ok_or(SpdyError::TooLong(content.len()))?;
    let mut frame = Vec::with_capacity(HEAD + content.len());
    frame.extend_from_slice(&begin);
    frame.extend_from_slice(&((u32::from(fin) << 24) | length).to_be_bytes());
    frame.extend_from_slice(content);
    Ok(frame.into())
}

#[cfg(test)]
mod tests;

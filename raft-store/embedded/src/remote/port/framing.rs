//! The replies in the body of a response: each follows its length, in four bytes, big-endian.

use crate::remote::network::MAX_REPLY_BYTES;
use bytes::{Buf, Bytes, BytesMut};
use std::io;

const HEADER_BYTES: usize = 4;

pub(super) fn encode(reply: &[u8]) -> io::Result<Bytes> {
    let length = u32::try_from(reply.len()).map_err(io::Error::other)?;
    Ok([&length.to_be_bytes(), reply].concat().into())
}

/// Finds the replies in the chunks of a body. Its memory grows with what has arrived, not with what a length claims.
#[derive(Debug, Default)]
pub(super) struct Decoder(BytesMut);

impl Decoder {
    pub(super) fn push(&mut self, chunk: &[u8]) {
        self.0.extend_from_slice(chunk);
    }

    /// The next reply, if all of it has arrived.
    pub(super) fn pop(&mut self) -> io::Result<Option<Bytes>> {
        let Some((header, rest)) = self.0.split_first_chunk() else { return Ok(None) };
        let length = u32::from_be_bytes(*header) as usize;
        if length > MAX_REPLY_BYTES {
            return Err(io::Error::other(format!(
                "a reply has {length} bytes, the limit is {MAX_REPLY_BYTES}"
            )));
        }
        if rest.len() < length {
            return Ok(None);
        }
        self.0.advance(HEADER_BYTES);
        let reply = self.0.split_to(length).freeze();
        if self.0.is_empty() {
            // A quiet watch must not keep the memory of its largest reply.
            self.0 = BytesMut::new();
        }
        Ok(Some(reply))
    }

    /// Checks that the body may end here.
    pub(super) fn finish(&self) -> io::Result<()> {
        if self.0.is_empty() { Ok(()) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replies_are_found_in_chunks_of_any_size() {
        let replies = ["", "one", "", "a longer one"].map(Bytes::from);
        let body = replies.each_ref().map(|reply| encode(reply).unwrap()).concat();
        for size in 1..=body.len() {
            let mut decoder = Decoder::default();
            let mut found = Vec::new();
            for chunk in body.chunks(size) {
                decoder.push(chunk);
                found.extend(std::iter::from_fn(|| decoder.pop().unwrap()));
            }
            assert_eq!(found, replies);
            decoder.finish().unwrap();
        }
    }

    #[test]
    fn truncated_and_oversized_replies_are_errors() {
        let mut decoder = Decoder::default();
        decoder.push(&[0xff; 3]);
        assert_eq!(decoder.pop().unwrap(), None);
        decoder.finish().unwrap_err();
        decoder.push(&[0xff]);
        decoder.pop().unwrap_err();
    }
}

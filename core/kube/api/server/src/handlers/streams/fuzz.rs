//! Fuzzes the decoders of streams: see the functions with the same names in [`crate::fuzz`].

use super::command::size;
use super::spdy::frame::{Decoder, Frame};
use super::websocket::Dialect;
use bytes::Bytes;
use std::collections::BTreeMap;
use tokio_tungstenite::tungstenite::protocol::Message;

/// The decoded control frames in order, the data of each stream and whether it has ended, and whether
/// decoding ended with an error.
type Read = (Vec<Frame>, BTreeMap<u32, (Vec<u8>, bool)>, bool);

fn read(data: &[u8], size: usize) -> Read {
    let (mut decoder, mut frames, mut streams) = (Decoder::new(), Vec::new(), BTreeMap::new());
    for piece in data.chunks(size) {
        decoder.push(piece);
        loop {
            match decoder.next() {
                Ok(Some(Frame::Data { stream, bytes, fin })) => {
                    let (all, ended): &mut (Vec<u8>, bool) = streams.entry(stream).or_default();
                    all.extend_from_slice(&bytes);
                    *ended |= fin;
                }
                Ok(Some(frame)) => frames.push(frame),
                Ok(None) => break,
                Err(_) => return (frames, streams, true),
            }
        }
    }
    (frames, streams, false)
}

pub(crate) fn spdy(data: &[u8]) {
    let whole = read(data, data.len().max(1));
    assert_eq!(read(data, 7), whole);
}

pub(crate) fn websocket(data: &[u8]) {
    // The text may be no valid size.
    let _ = size(data);
    let text = std::str::from_utf8(data).ok().map(|text| Message::text(text.to_owned()));
    let messages = [Some(Message::binary(Bytes::copy_from_slice(data))), text];
    for name in Dialect::NAMES {
        let dialect = Dialect::of(name);
        for message in messages.iter().flatten() {
            let Some((channel, bytes)) = dialect.read(message.clone()) else { continue };
            let again = dialect.read(dialect.write(channel, &bytes));
            assert_eq!(again, Some((channel, bytes)), "{name}");
        }
    }
}

//! Support for gRPC clients whose `:authority` header is not a host name: a whole URL (`etcdctl` up
//! to 3.4), several addresses separated by commas (gRPC's C core, which C++ and Python use, for a
//! target with several addresses), or percent signs. etcd accepts all of these. The HTTP/2
//! libraries used here refuse such a request before the server sees it. So the header is rewritten
//! in the bytes of the connection to a plain name, which nothing reads.
//!
//! Invariants: only the first headers of a connection are rewritten, because all later ones refer
//! to them by index. All other bytes pass unchanged and at once, except for a frame that has not
//! arrived completely. Bytes that cannot be parsed stay unchanged.

/// The first bytes of an HTTP/2 connection.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const FRAME_HEADER: usize = 9;
const HEADERS: u8 = 1;
const PADDED: u8 = 0x08;
const PRIORITY: u8 = 0x20;
/// Larger first headers are passed on without parsing.
const MAX_HEADER_BYTES: usize = 64 * 1024;
/// Index of `:authority` in HPACK's static table.
const AUTHORITY: usize = 1;
/// The new value: a literal of one byte without Huffman coding. No value is shorter, so the HPACK
/// table at this end holds at least the entries that the client expects in it.
const PLAIN: &[u8] = b"\x01h";

/// Rewrites the authority at the beginning of a connection.
#[derive(Debug, Default)]
pub(crate) struct AuthorityRewriter {
    held: Vec<u8>,
    begun: bool,
    done: bool,
}

impl AuthorityRewriter {
    /// Whether all remaining bytes pass unchanged.
    pub(crate) fn is_done(&self) -> bool {
        self.done
    }

    /// Takes received bytes; returns those that can be passed on.
    pub(crate) fn pass(&mut self, bytes: &[u8]) -> Vec<u8> {
        self.held.extend_from_slice(bytes);
        let mut out = Vec::new();
        if !self.begun {
            let known = self.held.len().min(PREFACE.len());
            if self.held[..known] != PREFACE[..known] {
                return self.release(out);
            }
            if known < PREFACE.len() {
                return out;
            }
            out.extend(self.held.drain(..known));
            self.begun = true;
        }
        while let Some(length) = self.frame_length() {
            if length > MAX_HEADER_BYTES {
                return self.release(out);
            }
            if self.held.len() < length {
                return out;
            }
            let frame: Vec<u8> = self.held.drain(..length).collect();
            if frame[3] == HEADERS {
                out.extend(rewrite(&frame).unwrap_or(frame));
                return self.release(out);
            }
            out.extend(frame);
        }
        out
    }

    /// Ends the rewriting; returns everything that was held back.
    pub(crate) fn release(&mut self, mut out: Vec<u8>) -> Vec<u8> {
        self.done = true;
        out.append(&mut self.held);
        out
    }

    fn frame_length(&self) -> Option<usize> {
        let head = self.held.get(..FRAME_HEADER)?;
        let payload = head[..3].iter().fold(0, |sum, byte| (sum << 8) | usize::from(*byte));
        Some(FRAME_HEADER + payload)
    }
}

/// The frame with the plain authority; `None` if it cannot be parsed or has no authority.
fn rewrite(frame: &[u8]) -> Option<Vec<u8>> {
    let flags = frame[4];
    let mut at = FRAME_HEADER + usize::from(flags & PADDED != 0);
    at += if flags & PRIORITY != 0 { 5 } else { 0 };
    let (start, end) = authority(frame, at)?;
    let payload = frame.len() - FRAME_HEADER - (end - start) + PLAIN.len();
    let length = u32::try_from(payload).ok()?.to_be_bytes();
    Some([&length[1..], &frame[3..start], PLAIN, &frame[end..]].concat())
}

/// The range of the authority's value, including its length prefix.
fn authority(frame: &[u8], mut at: usize) -> Option<(usize, usize)> {
    loop {
        let first = *frame.get(at)?;
        // In this order: indexed field; literal with indexing; change of the table size; other
        // literals.
        let bits = match first {
            0x80.. => 7,
            0x40.. => 6,
            0x20.. => 5,
            _ => 4,
        };
        let (index, next) = number(frame, at, bits)?;
        at = next;
        if first >= 0x80 || (0x20..0x40).contains(&first) {
            continue;
        }
        if index == 0 {
            at = string(frame, at)?;
        }
        let end = string(frame, at)?;
        if index == AUTHORITY {
            return Some((at, end));
        }
        at = end;
    }
}

/// The end of a string.
fn string(frame: &[u8], at: usize) -> Option<usize> {
    let (length, next) = number(frame, at, 7)?;
    next.checked_add(length).filter(|end| *end <= frame.len())
}

/// Decodes an HPACK integer with a prefix of this many bits; also returns its end.
fn number(bytes: &[u8], at: usize, bits: u8) -> Option<(usize, usize)> {
    let most = (1_usize << bits) - 1;
    let first = usize::from(*bytes.get(at)?) & most;
    if first < most {
        return Some((first, at + 1));
    }
    let mut value = most;
    // Three more bytes hold any length that a frame can have.
    for more in 0..3 {
        let byte = *bytes.get(at + 1 + more)?;
        value += usize::from(byte & 0x7f) << (7 * more);
        if byte & 0x80 == 0 {
            return Some((value, at + 2 + more));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `:method: POST` by index, then the authority as a literal with indexing, then `te: x`.
    fn headers(authority: &[u8]) -> Vec<u8> {
        let block = [&[0x83, 0x41][..], authority, &[0x40, 2, b't', b'e', 1, b'x']].concat();
        let length = u8::try_from(block.len()).unwrap();
        [&[0, 0, length, HEADERS, 4, 0, 0, 0, 1][..], &block].concat()
    }

    /// Everything that passes when the bytes arrive in pieces of this size.
    fn pass(bytes: &[u8], size: usize) -> Vec<u8> {
        let mut rewriter = AuthorityRewriter::default();
        let mut out: Vec<u8> = bytes.chunks(size).flat_map(|piece| rewriter.pass(piece)).collect();
        out.extend(rewriter.release(Vec::new()));
        out
    }

    const SETTINGS: [u8; 9] = [0, 0, 0, 4, 0, 0, 0, 0, 0];

    #[test]
    fn every_authority_becomes_a_name_however_the_bytes_arrive() {
        let raw = |text: &str| [&[u8::try_from(text.len()).unwrap()][..], text.as_bytes()].concat();
        // The last one as if it were Huffman-coded.
        let coded = vec![0x83, 0x9d, 0x29, 0xae];
        for value in [raw("http://h:123"), raw("h:1,h:2"), raw("%5B::1%5D:2379"), raw("h"), coded] {
            let sent = [PREFACE, &SETTINGS, &headers(&value), &SETTINGS].concat();
            let wanted = [PREFACE, &SETTINGS, &headers(PLAIN), &SETTINGS].concat();
            for size in [1, 7, 30, 1000] {
                assert_eq!(pass(&sent, size), wanted, "pieces of {size}");
            }
        }
    }

    #[test]
    fn everything_else_passes_as_it_came() {
        for rest in [
            b"GET /health HTTP/1.1\r\n\r\n".to_vec(),
            PREFACE[..9].to_vec(),
            [PREFACE, &[0, 0, 9, HEADERS, 4, 0, 0, 0, 1, 0x41, 0xff, 0xff, 0xff, 0xff, 1, 2, 3, 4]]
                .concat(),
            [PREFACE, &[0xff; 40]].concat(),
        ] {
            for size in [1, 16, 1000] {
                assert_eq!(pass(&rest, size), rest);
            }
        }
    }

    #[test]
    fn whole_frames_are_not_held_back() {
        let mut rewriter = AuthorityRewriter::default();
        assert_eq!(rewriter.pass(PREFACE), PREFACE);
        assert_eq!(rewriter.pass(&SETTINGS), SETTINGS);
        assert!(!rewriter.is_done());
        rewriter.pass(&headers(PLAIN));
        assert!(rewriter.is_done());
    }
}

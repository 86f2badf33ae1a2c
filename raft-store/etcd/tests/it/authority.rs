//! Requests whose `:authority` is not a host name, written byte by byte, because the HTTP/2
//! libraries used here refuse to send them.

use crate::support::TestServer;
use quorate_test_support::soon;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RESET: u8 = 3;
const SETTINGS: u8 = 4;
const GO_AWAY: u8 = 7;

/// An HTTP/2 frame.
fn frame(kind: u8, flags: u8, stream: u8, payload: &[u8]) -> Vec<u8> {
    let length = u8::try_from(payload.len()).unwrap();
    [&[0, 0, length, kind, flags, 0, 0, 0, stream][..], payload].concat()
}

/// A header whose name has an index in HPACK's static table.
fn header(name: u8, value: &str) -> Vec<u8> {
    [&[0x40 | name, u8::try_from(value.len()).unwrap()][..], value.as_bytes()].concat()
}

/// A range request for the key `a`.
fn read(authority: &str) -> Vec<u8> {
    // `:method: POST` and `:scheme: http`, then headers with indexed names.
    let headers = [
        &[0x83, 0x86][..],
        &header(4, "/etcdserverpb.KV/Range"),
        &header(1, authority),
        &header(31, "application/grpc"),
        b"\x40\x02te\x08trailers",
    ]
    .concat();
    let message = b"\0\0\0\0\x03\x0a\x01a";
    [
        &b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"[..],
        &frame(SETTINGS, 0, 0, &[]),
        &frame(HEADERS, 4, 1, &headers),
        &frame(DATA, 1, 1, message),
    ]
    .concat()
}

/// Kind, flags and stream of the next frame.
async fn next_frame(stream: &mut TcpStream) -> [u8; 3] {
    let mut head = [0; 9];
    stream.read_exact(&mut head).await.unwrap();
    let length = u32::from_be_bytes([0, head[0], head[1], head[2]]);
    let mut payload = vec![0; usize::try_from(length).unwrap()];
    stream.read_exact(&mut payload).await.unwrap();
    [head[3], head[4], head[8]]
}

#[tokio::test(flavor = "multi_thread")]
async fn an_authority_may_be_several_addresses_or_a_url() {
    let own = TestServer::start().await;
    for authority in ["127.0.0.1:1,127.0.0.1:2", "http://127.0.0.1:1", "%5B::1%5D:2379"] {
        let mut stream = TcpStream::connect(own.addr).await.unwrap();
        stream.write_all(&read(authority)).await.unwrap();
        loop {
            match soon(next_frame(&mut stream)).await {
                [DATA, _, 1] => break,
                // Headers that also end the stream contain an error.
                refused @ ([RESET | GO_AWAY, ..] | [HEADERS, 5, _]) => {
                    panic!("{authority}: {refused:?}")
                }
                _ => {}
            }
        }
    }
    own.stop().await;
}

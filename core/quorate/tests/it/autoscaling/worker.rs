//! The program that the pods run. It is this test program itself, so that nothing has to be installed.

use std::hint::black_box;
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};

/// The work for one request: a few milliseconds of CPU time.
const STEPS: u64 = 1_000_000;

/// Answers one request after the other with the pod's address, until the pod is stopped.
#[test]
#[ignore = "the pods of the other test run it"]
fn serve() {
    let Ok(address) = std::env::var("POD_IP") else { return };
    let listener = TcpListener::bind((address.as_str(), 8080)).unwrap();
    for client in listener.incoming() {
        // A client that disconnects does not end the server.
        let _ = client.and_then(|client| answer(client, &address));
    }
}

fn answer(mut client: TcpStream, address: &str) -> std::io::Result<()> {
    let mut asked = String::new();
    BufReader::new(&client).read_line(&mut asked)?;
    if !asked.is_empty() {
        black_box((0..STEPS).fold(1u64, |sum, step| black_box(sum).rotate_left(7) ^ step));
    }
    client.write_all(address.as_bytes())
}

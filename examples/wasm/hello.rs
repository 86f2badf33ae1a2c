//! The quickstart's workload as WebAssembly: a small HTTP server that says which pod responds.
//!
//! It needs the standard library only, so that one call builds it:
//!
//! ```sh
//! rustup target add wasm32-wasip2
//! rustc --edition 2024 --target wasm32-wasip2 -O examples/wasm/hello.rs -o hello.wasm
//! ```
//!
//! The quickstart's manifests run it once they say `runtimeClassName: wasm` and `image: file:///PATH/hello.wasm`.
//! A guest has a single thread, which serves all clients in turn.

use std::env;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

/// How often connections with an incomplete request are polled.
const POLL_INTERVAL: Duration = Duration::from_millis(1);
/// Limit on the size of a request.
const MAX_REQUEST_BYTES: usize = 16 * 1024;

fn main() -> io::Result<()> {
    let args: Vec<String> = env::args().skip(1).collect();
    let [flag, address] = &args[..] else { return usage() };
    if flag != "--listen" {
        return usage();
    }
    let listener = TcpListener::bind(address)?;
    println!("hello listens on {address}");
    let mut clients: Vec<Client> = Vec::new();
    loop {
        // Without clients, `accept` blocks until one connects.
        listener.set_nonblocking(!clients.is_empty())?;
        match listener.accept() {
            Ok((stream, _)) => clients.push(Client::new(stream)?),
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                std::thread::sleep(POLL_INTERVAL)
            }
            // The client has closed the connection before it was accepted.
            Err(error) if error.kind() == ErrorKind::ConnectionAborted => {}
            Err(error) => return Err(error),
        }
        // An error on one connection does not concern the others.
        clients.retain_mut(|client| client.listen().unwrap_or(false));
    }
}

fn usage() -> io::Result<()> {
    Err(io::Error::new(ErrorKind::InvalidInput, "usage: hello --listen ADDRESS:PORT"))
}

struct Client {
    stream: TcpStream,
    said: Vec<u8>,
}

impl Client {
    fn new(stream: TcpStream) -> io::Result<Self> {
        stream.set_nonblocking(true)?;
        Ok(Self { stream, said: Vec::new() })
    }

    /// Reads what the client has sent. Returns `false` once the connection is finished.
    fn listen(&mut self) -> io::Result<bool> {
        let mut piece = [0; 1024];
        match self.stream.read(&mut piece) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(true),
            Err(error) => return Err(error),
            Ok(0) => return Ok(false),
            Ok(length) => self.said.extend_from_slice(&piece[..length]),
        }
        if self.said.windows(4).any(|end| end == b"\r\n\r\n") {
            self.stream.set_nonblocking(false)?;
            self.answer()?;
            return Ok(false);
        }
        Ok(self.said.len() < MAX_REQUEST_BYTES)
    }

    fn answer(&mut self) -> io::Result<()> {
        let head = String::from_utf8_lossy(&self.said);
        let (status, body) = match head.split_whitespace().nth(1).unwrap_or("/") {
            "/" => ("200 OK", who()),
            "/healthz" | "/readyz" => ("200 OK", "ok\n".to_owned()),
            other => ("404 Not Found", format!("no {other} here\n")),
        };
        let length = body.len();
        let text = format!(
            "HTTP/1.1 {status}\r\ncontent-type: text/plain\r\ncontent-length: {length}\r\n\
             connection: close\r\n\r\n{body}"
        );
        self.stream.write_all(text.as_bytes())
    }
}

fn who() -> String {
    let variable = |name: &str| env::var(name).unwrap_or_else(|_| format!("no {name}"));
    let (greeting, pod) = (variable("GREETING"), variable("POD_NAME"));
    format!("{greeting}\npod: {pod}\nnode: {}\nversion: wasm\n", variable("NODE_NAME"))
}

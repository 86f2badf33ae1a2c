//! A blocking client for servers that answer once.

use std::io::{self, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};

/// Sends a request, and reads until the server closes the connection. An empty response is an error.
pub fn exchange(address: impl ToSocketAddrs, request: &str) -> io::Result<String> {
    let (mut stream, mut response) = (TcpStream::connect(address)?, String::new());
    stream.write_all(request.as_bytes())?;
    stream.read_to_string(&mut response)?;
    if response.is_empty() { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(response) }
}

//! A minimal HTTP/1.1 client that uses little CPU.

use crate::Outcome;
use std::net::SocketAddr;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// A persistent connection.
pub(crate) struct Connection {
    stream: TcpStream,
    buffer: Vec<u8>,
}

impl Connection {
    /// Connects. Responses are read in pieces of at most this many bytes.
    pub(crate) async fn open(address: SocketAddr, piece: usize) -> Outcome<Self> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        Ok(Self { stream, buffer: Vec::with_capacity(piece) })
    }

    async fn send(&mut self, method: &str, path: &str, body: &str) -> Outcome<()> {
        let content = match body.len() {
            0 => String::new(),
            length => format!("content-type: application/json\r\ncontent-length: {length}\r\n"),
        };
        let request = format!("{method} {path} HTTP/1.1\r\nhost: bench\r\n{content}\r\n{body}");
        Ok(self.stream.write_all(request.as_bytes()).await?)
    }

    /// Sends a request and reads its response, which must be successful and have a
    /// `Content-Length`.
    pub(crate) async fn ask(&mut self, method: &str, path: &str, body: &str) -> Outcome<Vec<u8>> {
        self.send(method, path, body).await?;
        self.buffer.clear();
        let head = loop {
            if let Some(at) = self.buffer.windows(4).position(|bytes| bytes == b"\r\n\r\n") {
                break at + 4;
            }
            if self.stream.read_buf(&mut self.buffer).await? == 0 {
                return Err("the server has closed the connection".into());
            }
        };
        let text = String::from_utf8_lossy(&self.buffer[..head]).to_ascii_lowercase();
        let length = text.lines().find_map(|line| line.strip_prefix("content-length:"));
        let length: usize = length.ok_or("an answer without a length")?.trim().parse()?;
        while self.buffer.len() < head + length {
            if self.stream.read_buf(&mut self.buffer).await? == 0 {
                return Err("the server has closed the connection".into());
            }
        }
        let body = self.buffer.split_off(head);
        if !text.starts_with("http/1.1 2") {
            return Err(format!("{method} {path}: {}", String::from_utf8_lossy(&body)).into());
        }
        Ok(body)
    }
}

//! A client for measurements. It costs so little that the measured times are those of the server.

use super::{Answer, RequestError};
use httparse::{EMPTY_HEADER, Response, Status};
use hyper::StatusCode;
use hyper::body::Bytes;
use quorate_seams::{SharedClock, SystemClock, timeout};
use std::io::{self, ErrorKind};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Timeout of a request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// One connection, which carries one request after another.
#[derive(Debug)]
pub struct Line {
    address: String,
    stream: Option<TcpStream>,
    heard: Vec<u8>,
    clock: SharedClock,
}

impl Line {
    /// A client for a server such as `127.0.0.1:8080`. The first request opens the connection.
    #[must_use]
    pub fn new(address: &str) -> Self {
        let (stream, heard) = (None, Vec::new());
        Self { address: address.to_owned(), stream, heard, clock: SystemClock::shared() }
    }

    /// Sends a `GET` request. If the connection breaks, the request is sent once more on a new one.
    ///
    /// # Errors
    /// There is no response.
    pub async fn get(&mut self, path: &str) -> Result<Answer, RequestError> {
        let clock = self.clock.clone();
        let answer = timeout(&*clock, REQUEST_TIMEOUT, async {
            match self.once(path).await {
                Err(_) => self.once(path).await,
                answer => answer,
            }
        });
        let late =
            || io::Error::new(ErrorKind::TimedOut, format!("no answer within {REQUEST_TIMEOUT:?}"));
        let answer = answer.await.unwrap_or_else(|| Err(late()));
        answer.map_err(|error| RequestError::new(&format!("http://{}{path}", self.address), &error))
    }

    async fn once(&mut self, path: &str) -> io::Result<Answer> {
        let mut stream = match self.stream.take() {
            Some(stream) => stream,
            None => TcpStream::connect(&self.address).await?,
        };
        // A connection without this option is only slower.
        let _ = stream.set_nodelay(true);
        let request = format!("GET {path} HTTP/1.1\r\nhost: {}\r\n\r\n", self.address);
        stream.write_all(request.as_bytes()).await?;
        self.heard.clear();
        loop {
            if stream.read_buf(&mut self.heard).await? == 0 {
                return Err(ErrorKind::UnexpectedEof.into());
            }
            if let Some((answer, last)) = whole(&self.heard)? {
                self.stream = (!last).then_some(stream);
                return Ok(answer);
            }
        }
    }
}

/// Parses a response, and whether the server closes the connection after it; `None` if it is incomplete.
fn whole(heard: &[u8]) -> io::Result<Option<(Answer, bool)>> {
    let mut headers = [EMPTY_HEADER; 64];
    let mut response = Response::new(&mut headers);
    let Status::Complete(begin) = response.parse(heard).map_err(io::Error::other)? else {
        return Ok(None);
    };
    let header = |name: &str| {
        let found = response.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name));
        found.and_then(|header| str::from_utf8(header.value).ok())
    };
    let length = header("content-length").and_then(|length| length.parse::<usize>().ok());
    let length =
        length.ok_or_else(|| io::Error::other("the answer does not say how long it is"))?;
    let Some(body) = heard.get(begin..begin + length) else { return Ok(None) };
    let last = header("connection").is_some_and(|word| word.eq_ignore_ascii_case("close"));
    let status = StatusCode::from_u16(response.code.unwrap_or(0)).map_err(io::Error::other)?;
    Ok(Some((Answer { status, body: Bytes::copy_from_slice(body) }, last)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_is_parsed_once_complete() {
        let text = b"HTTP/1.1 404 Not Found\r\nContent-Length: 4\r\nconnection: close\r\n\r\nnone";
        for end in 0..text.len() {
            assert!(whole(&text[..end]).unwrap().is_none(), "{end}");
        }
        let (answer, last) = whole(text).unwrap().unwrap();
        assert_eq!(
            (answer.status, &answer.body[..], last),
            (StatusCode::NOT_FOUND, &b"none"[..], true)
        );
        assert!(whole(b"HTTP/1.1 200 OK\r\n\r\n").is_err());
        assert!(whole(b"SSH-2.0\r\n").is_err());
    }
}

//! One client connection with its buffers.

use crate::answers::{Answer, Answers, Question};
use crate::now;
use httparse::{EMPTY_HEADER, Request, Status};
use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

/// Limit on the size of a request's head.
const MAX_HEAD_BYTES: usize = 16 * 1024;
/// A connection is closed after this time without any data.
const IDLE: Duration = Duration::from_secs(10);
/// Limit on the requests of one connection, so that clients also reach newer pods.
const REQUESTS: u32 = 100;

pub(crate) struct Client {
    stream: TcpStream,
    heard: Vec<u8>,
    /// Bytes that are still to be sent.
    owed: Vec<u8>,
    /// The request that has to wait for a newer rating.
    waiting: Option<Question>,
    answered: u32,
    /// The client has closed its side.
    gone: bool,
    /// The connection closes once everything is sent; further input is ignored.
    leaving: bool,
    /// When data were last received or sent.
    active: Instant,
}

/// The state of a connection after it was polled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Data were received or sent.
    Busy,
    /// Nothing has happened.
    Idle,
    /// The connection is finished.
    Over,
}

/// The parsed head of a request.
struct Head {
    question: Question,
    length: usize,
    /// Whether to close the connection after the response: the client asks for that, or has sent a body.
    last: bool,
}

impl Client {
    pub(crate) fn new(stream: TcpStream) -> io::Result<Self> {
        stream.set_nonblocking(true)?;
        // A connection without this option is only slower.
        let _ = stream.set_nodelay(true);
        Ok(Self {
            stream,
            heard: Vec::new(),
            owed: Vec::new(),
            waiting: None,
            answered: 0,
            gone: false,
            leaving: false,
            active: now(),
        })
    }

    /// Reads requests, and sends responses as far as the client takes them.
    pub(crate) fn converse(&mut self, answers: &mut Answers) -> io::Result<Step> {
        let heard = self.hear()?;
        while let Some(question) = self.question() {
            match answers.to(&question) {
                Some(answer) => self.answer(&answer),
                None => {
                    self.waiting = Some(question);
                    break;
                }
            }
        }
        let paid = self.pay()?;
        let over = self.owed.is_empty() && self.waiting.is_none() && (self.leaving || self.gone);
        if over {
            return Ok(Step::Over);
        }
        if heard || paid {
            self.active = now();
            return Ok(Step::Busy);
        }
        Ok(if self.is_silent(now()) { Step::Over } else { Step::Idle })
    }

    fn is_silent(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.active) > IDLE
    }

    /// Reads until no more data are available. Returns whether there were any.
    fn hear(&mut self) -> io::Result<bool> {
        let (mut piece, mut heard) = ([0; 4096], false);
        while !self.gone {
            match self.stream.read(&mut piece) {
                // A client that sends too much at once is not read any further.
                Ok(length) if length == 0 || self.heard.len() > 2 * MAX_HEAD_BYTES => {
                    self.gone = true;
                }
                Ok(_) if self.leaving => {}
                Ok(length) => self.heard.extend_from_slice(&piece[..length]),
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
            heard = true;
        }
        Ok(heard)
    }

    /// The request that had to wait, or else the next one.
    fn question(&mut self) -> Option<Question> {
        if let Some(waiting) = self.waiting.take() {
            return Some(waiting);
        }
        if self.leaving {
            return None;
        }
        match head(&self.heard) {
            Ok(Some(head)) => {
                self.heard.drain(..head.length);
                self.leaving = head.last || self.answered + 1 >= REQUESTS;
                Some(head.question)
            }
            Ok(None) if self.heard.len() < MAX_HEAD_BYTES => None,
            Ok(None) => self.refuse("the head of the request is too long"),
            Err(error) => self.refuse(&error.to_string()),
        }
    }

    fn refuse(&mut self, reason: &str) -> Option<Question> {
        self.leaving = true;
        self.answer(&Answer::refusal(400, reason));
        None
    }

    fn answer(&mut self, answer: &Answer) {
        self.answered += 1;
        answer.write(self.leaving, &mut self.owed);
    }

    /// Sends as much as the client takes. Returns whether it took anything.
    fn pay(&mut self) -> io::Result<bool> {
        let before = self.owed.len();
        while !self.owed.is_empty() {
            match self.stream.write(&self.owed) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(length) => drop(self.owed.drain(..length)),
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(self.owed.len() < before)
    }
}

/// Parses the first request head in the buffer; `None` if it is incomplete.
fn head(heard: &[u8]) -> Result<Option<Head>, httparse::Error> {
    let mut headers = [EMPTY_HEADER; 64];
    let mut request = Request::new(&mut headers);
    let Status::Complete(length) = request.parse(heard)? else { return Ok(None) };
    let has = |name: &str, wanted: &[u8]| {
        let mut headers = request.headers.iter();
        headers
            .any(|it| it.name.eq_ignore_ascii_case(name) && it.value.eq_ignore_ascii_case(wanted))
    };
    // No request here needs a body: what follows such a head is ignored.
    let long = request.headers.iter().any(|it| {
        it.name.eq_ignore_ascii_case("transfer-encoding")
            || it.name.eq_ignore_ascii_case("content-length") && it.value != b"0"
    });
    let old = request.version == Some(0) && !has("connection", b"keep-alive");
    let last = long || old || has("connection", b"close");
    let method = request.method.unwrap_or_default().to_owned();
    let question = Question::new(method, request.path.unwrap_or_default());
    Ok(Some(Head { question, length, last }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_head_is_parsed_once_complete() {
        let text = b"GET /popular HTTP/1.1\r\nhost: x\r\n\r\nGET";
        assert!(head(&text[..20]).unwrap().is_none());
        let found = head(text).unwrap().unwrap();
        assert_eq!((found.length, found.last), (text.len() - 3, false));
        for last in ["Connection: Close", "content-length: 3", "transfer-encoding: chunked"] {
            let text = format!("PUT / HTTP/1.1\r\n{last}\r\n\r\n");
            assert!(head(text.as_bytes()).unwrap().unwrap().last, "{last}");
        }
        assert!(head(b"GET / HTTP/1.0\r\n\r\n").unwrap().unwrap().last);
        assert!(head(b"\x16\x03\x01 TLS").is_err());
    }

    #[test]
    fn idle_connections_are_closed() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let _other_end = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let client = Client::new(listener.accept().unwrap().0).unwrap();
        assert!(!client.is_silent(client.active + IDLE));
        assert!(client.is_silent(client.active + 2 * IDLE));
    }
}

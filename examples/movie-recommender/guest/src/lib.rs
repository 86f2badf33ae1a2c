//! The service `serving` as a program with a single thread and no async runtime, because that is what WebAssembly
//! offers.
//!
//! Clients see no difference to `recommender serve`: both compute their responses with `movie-recommender-model`. Here
//! one loop polls the clients, the watch on the ratings and the volume in turn, and sleeps while nothing happens.

mod answers;
mod client;
mod feed;
mod files;

use answers::Answers;
use client::{Client, Step};
use feed::Feed;
use std::convert::Infallible;
use std::io::{self, ErrorKind};
use std::net::TcpListener;
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// Limit on simultaneous connections; further ones are closed.
const CONNECTIONS: usize = 1024;
/// Time between two checks of the volume, and between two attempts to reach the API.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long the loop sleeps shortly after activity, and otherwise.
const ACTIVE_SLEEP: Duration = Duration::from_millis(1);
const IDLE_SLEEP: Duration = Duration::from_millis(20);
/// How long after the last activity the short sleep applies.
const ACTIVE_PERIOD: Duration = Duration::from_secs(2);

/// The sources of ratings, models and features.
#[derive(Clone, Debug)]
pub struct Source {
    /// API servers of the cluster, such as `http://127.1.128.7:8001`. TLS is not supported.
    pub servers: Vec<String>,
    /// The namespace of the viewers.
    pub namespace: String,
    /// The directory with models and features.
    pub volume: PathBuf,
}

struct Server {
    answers: Answers,
    clients: Vec<Client>,
    source: Source,
    feed: Option<Feed>,
    /// The number of attempts to reach the API.
    attempts: usize,
}

/// Serves clients, forever.
///
/// # Errors
/// The listener cannot be used.
pub fn serve(listener: &TcpListener, source: Source) -> io::Result<Infallible> {
    listener.set_nonblocking(true)?;
    let mut server = Server::new(source);
    let (mut looked, mut busy) = (None, now());
    loop {
        if looked.is_none_or(|looked: Instant| looked.elapsed() >= POLL_INTERVAL) {
            server.look();
            looked = Some(now());
        }
        if server.attend(listener) {
            busy = now();
        } else {
            rest(if busy.elapsed() < ACTIVE_PERIOD { ACTIVE_SLEEP } else { IDLE_SLEEP });
        }
    }
}

/// Writes a line to the log.
#[allow(clippy::print_stderr, reason = "the log of a guest")]
fn tell(text: &str) {
    eprintln!("{text}");
}

#[allow(clippy::disallowed_methods, reason = "a guest runs on one real machine only")]
fn now() -> Instant {
    Instant::now()
}

#[allow(clippy::disallowed_methods, reason = "a guest runs on one real machine only")]
fn rest(duration: Duration) {
    std::thread::sleep(duration);
}

impl Server {
    fn new(source: Source) -> Self {
        let answers = Answers::new(&source.volume);
        Self { answers, clients: Vec::new(), source, feed: None, attempts: 0 }
    }

    /// Loads new files, and starts a watch on the ratings if there is none.
    fn look(&mut self) {
        self.answers.look();
        if self.feed.is_none() {
            self.feed = self.follow();
        }
    }

    /// Starts a watch on the ratings, at the next server each time.
    fn follow(&mut self) -> Option<Feed> {
        let Source { servers, namespace, .. } = &self.source;
        let server = servers.get(self.attempts % servers.len().max(1))?;
        self.attempts += 1;
        let opened = Feed::open(server, namespace);
        opened.map_err(|error| tell(&format!("{server}: {error}"))).ok()
    }

    /// Polls all connections in turn. Returns whether there was anything to do.
    fn attend(&mut self, listener: &TcpListener) -> bool {
        let mut busy = self.accept(listener) | self.learn();
        let answers = &mut self.answers;
        self.clients.retain_mut(|client| {
            // An error on one connection does not concern the others.
            let step = client.converse(answers).unwrap_or(Step::Over);
            busy |= step == Step::Busy;
            step != Step::Over
        });
        busy
    }

    /// Accepts waiting connections. Returns whether there were any.
    fn accept(&mut self, listener: &TcpListener) -> bool {
        let before = self.clients.len();
        loop {
            match listener.accept() {
                Ok((stream, _)) if self.clients.len() < CONNECTIONS => {
                    // A client that has already disconnected is no reason to stop.
                    self.clients.extend(Client::new(stream).ok());
                }
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::ConnectionAborted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) => {
                    tell(&format!("cannot accept a connection: {error}"));
                    break;
                }
            }
        }
        self.clients.len() > before
    }

    /// Applies new ratings. Returns whether there were any. If the watch has ended, the next check starts another one.
    fn learn(&mut self) -> bool {
        let Some(feed) = &mut self.feed else { return false };
        feed.read(&mut self.answers).unwrap_or_else(|error| {
            tell(&format!("the watch of the ratings has ended, restarting it: {error}"));
            self.feed = None;
            false
        })
    }
}

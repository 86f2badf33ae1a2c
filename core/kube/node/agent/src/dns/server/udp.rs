//! Serves DNS over UDP. When one task cannot keep up with the queries, a second one helps.

use super::Shared;
use crate::dns::respond::{Outcome, Transport};
use quorate_seams::{Task, TaskSet, spawn};
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::net::UdpSocket;
use tokio::task::coop::consume_budget;

/// Size of the buffer for a request.
const REQUEST_BYTES: usize = 4096;
/// After this many requests without a pause the second task is started.
const BURST_THRESHOLD: usize = 64;

/// Serves until the task is aborted.
pub(super) async fn serve(socket: UdpSocket, shared: Arc<Shared>) {
    let mut first = Responder::new(Arc::new(socket), shared, Arc::default());
    let mut second: Option<Task<()>> = None;
    loop {
        let more = match first.socket.readable().await {
            Ok(()) => first.answer().await,
            Err(error) => Err(error),
        };
        match more {
            Ok(true) if second.as_ref().is_none_or(Task::is_finished) => {
                second = Some(spawn(first.another().help()));
            }
            Ok(_) => {}
            Err(error) => first.shared.pause(&error).await,
        }
    }
}

/// The state of one task that answers datagrams one by one.
struct Responder {
    socket: Arc<UdpSocket>,
    shared: Arc<Shared>,
    /// Tasks that wait for upstream servers.
    forwarded: Arc<TaskSet>,
    request: Vec<u8>,
    answer: Vec<u8>,
}

impl Responder {
    fn new(socket: Arc<UdpSocket>, shared: Arc<Shared>, forwarded: Arc<TaskSet>) -> Self {
        Self { socket, shared, forwarded, request: vec![0; REQUEST_BYTES], answer: Vec::new() }
    }

    fn another(&self) -> Self {
        let (socket, shared) = (Arc::clone(&self.socket), Arc::clone(&self.shared));
        Self::new(socket, shared, Arc::clone(&self.forwarded))
    }

    /// Answers datagrams until the socket has no more of them.
    async fn help(mut self) {
        // The first task sees a socket error, too, and handles it.
        while self.answer().await.unwrap_or(false) {}
    }

    /// Answers up to `BURST_THRESHOLD` datagrams. Returns `false` when none is left, `true` if there may be more.
    async fn answer(&mut self) -> io::Result<bool> {
        for _ in 0..BURST_THRESHOLD {
            consume_budget().await;
            let (length, client) = match self.socket.try_recv_from(&mut self.request) {
                Ok(received) => received,
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(false),
                Err(error) => return Err(error),
            };
            let (request, generation) = (&self.request[..length], self.shared.zone.generation());
            if !self.shared.answers.find(generation, request, &mut self.answer) {
                match self.shared.respond(request, Transport::Udp) {
                    Outcome::Ignored => continue,
                    Outcome::Answered(answer) => {
                        self.shared.answers.keep(generation, request, &answer);
                        self.answer = answer;
                    }
                    outcome => {
                        self.finish(outcome, request.to_vec(), client);
                        continue;
                    }
                }
            }
            // UDP clients retry when a response is lost.
            drop(self.socket.send_to(&self.answer, client).await);
        }
        Ok(true)
    }

    /// Sends the response once the upstream servers have answered.
    fn finish(&self, outcome: Outcome, request: Vec<u8>, client: SocketAddr) {
        let (socket, shared) = (Arc::clone(&self.socket), Arc::clone(&self.shared));
        self.forwarded.spawn(async move {
            if let Some(answer) =
                shared.finish(outcome, &request, Transport::Udp, client.ip()).await
            {
                drop(socket.send_to(&answer, client).await);
            }
        });
    }
}

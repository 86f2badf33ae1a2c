//! A connection to a pod.
//!
//! It carries one request at a time, also with HTTP/2. Clients that shared one would share the pod's connection
//! window, its limit of streams and its limit of resets, so one of them could stall or disconnect all others.

use crate::deadline::Deadline;
use crate::pool::{Sent, Tasks};
use hyper::body::Incoming;
use hyper::client::conn::{TrySendError, http1};
use hyper::rt::Executor;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use quorate_http::{Http2Limits, Io, Sender};
use quorate_seams::Clock;
use quorate_tls::{AnyServer, HTTP1, HTTP2, client_config};
use std::error::Error;
use std::io;
use std::sync::Arc;
use tokio::net::TcpStream;

/// What a pod speaks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Protocol {
    pub(crate) http2: bool,
    pub(crate) tls: bool,
}

/// A connection that takes one request after another.
#[derive(Debug)]
pub(crate) struct PodConnection {
    pub(crate) protocol: Protocol,
    sender: Sender<Sent>,
}

/// Why a request has no response.
#[derive(Debug)]
pub(crate) enum SendError {
    TimedOut,
    /// The pod has certainly not acted on it.
    Refused(hyper::Error),
    Lost(hyper::Error),
}

impl PodConnection {
    /// As in ingress-nginx, the certificate of a pod is not verified.
    pub(crate) async fn open(
        stream: TcpStream,
        protocol: Protocol,
        tasks: &Tasks,
    ) -> io::Result<Self> {
        let sender = if protocol.tls {
            let alpn = if protocol.http2 { HTTP2 } else { HTTP1 };
            let config =
                client_config(Arc::new(AnyServer::default()), &[alpn]).map_err(io::Error::other)?;
            let host = stream.peer_addr()?.ip().to_string();
            let stream = quorate_http::tls(stream, Arc::new(config), &host).await?;
            handshake(stream, protocol, tasks).await
        } else {
            handshake(stream, protocol, tasks).await
        };
        Ok(Self { protocol, sender: sender.map_err(io::Error::other)? })
    }

    pub(crate) fn is_ready(&self) -> bool {
        match &self.sender {
            Sender::Http1(sender) => sender.is_ready(),
            Sender::Http2(sender) => sender.is_ready(),
        }
    }

    pub(crate) fn is_closed(&self) -> bool {
        match &self.sender {
            Sender::Http1(sender) => sender.is_closed(),
            Sender::Http2(sender) => sender.is_closed(),
        }
    }

    pub(crate) async fn ready(&mut self) -> hyper::Result<()> {
        match &mut self.sender {
            Sender::Http1(sender) => sender.ready().await,
            Sender::Http2(sender) => sender.ready().await,
        }
    }

    /// Sends a request, and waits for the head of its response.
    pub(crate) async fn send(
        &mut self,
        request: Request<Sent>,
        clock: &dyn Clock,
        deadline: Deadline<'_>,
    ) -> Result<Response<Incoming>, SendError> {
        let response = match &mut self.sender {
            Sender::Http1(sender) => deadline.wait(clock, sender.try_send_request(request)).await,
            Sender::Http2(sender) => deadline.wait(clock, sender.try_send_request(request)).await,
        };
        response.ok_or(SendError::TimedOut)?.map_err(classify)
    }
}

async fn handshake(
    stream: impl Io,
    protocol: Protocol,
    tasks: &Tasks,
) -> hyper::Result<Sender<Sent>> {
    let stream = TokioIo::new(stream);
    if protocol.http2 {
        let (sender, connection) =
            Http2Limits::WORKLOAD_CLIENT.client(tasks.clone()).handshake(stream).await?;
        tasks.execute(connection);
        Ok(Sender::Http2(sender))
    } else {
        let (sender, connection) = http1::handshake(stream).await?;
        tasks.execute(connection.with_upgrades());
        Ok(Sender::Http1(sender))
    }
}

fn classify(mut error: TrySendError<Request<Sent>>) -> SendError {
    let is_unsent = error.take_message().is_some();
    let error = error.into_error();
    let cause = error.source().and_then(|cause| cause.downcast_ref::<h2::Error>());
    if is_unsent || cause.is_some_and(is_refusal) {
        SendError::Refused(error)
    } else {
        SendError::Lost(error)
    }
}

/// The two ways in which a server says that it has not processed a stream (RFC 9113, section 8.7).
fn is_refusal(error: &h2::Error) -> bool {
    let expected =
        if error.is_go_away() { h2::Reason::NO_ERROR } else { h2::Reason::REFUSED_STREAM };
    error.is_remote() && error.reason() == Some(expected)
}

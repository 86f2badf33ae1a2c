//! HTTP/2 in one tunnel, at both ends. The node sends pings, and each end gives up when nothing at all arrives, so a ping
//! may wait behind bulk.

use super::Port;
use super::stream::{Accept, BUFFER_BYTES, Observed, copy};
use bytes::Bytes;
use h2::{Ping, RecvStream, SendStream};
use hyper::{Request, Response};
use quorate_http::{Http2Limits, Io};
use quorate_seams::{SharedClock, TaskSet, timeout};
use std::io;
use std::time::Duration;
use tokio::io::duplex;
use tokio::sync::{Notify, watch};

/// The pause between two pings, which also keep the mapping in a NAT.
const PING_INTERVAL: Duration = Duration::from_secs(15);
/// How long a server in the node's own network may be silent.
const SERVER_SILENCE: Duration = Duration::from_secs(22);
/// How long a node may be silent.
const NODE_SILENCE: Duration = Duration::from_secs(40);
/// How long the last data of a stream that the server has dropped may take to the node, and there to its pod.
const LINGER: Duration = Duration::from_secs(10);
const LIMITS: Http2Limits = Http2Limits::TUNNEL;
/// The memory that very small unread frames of one node may take on a server.
const SMALL_FRAME_BYTES: usize = 64 << 20;

/// The server's end of a tunnel.
#[derive(Clone, Debug)]
pub(super) struct Opener(h2::client::SendRequest<Bytes>);

impl Opener {
    /// The tunnel works for as long as the future is polled.
    pub(super) async fn start(
        io: Box<dyn Io>,
        clock: SharedClock,
    ) -> io::Result<(Self, impl Future<Output = io::Result<()>>)> {
        let (io, reads) = Observed::new(io);
        let handshake = h2::client::Builder::new()
            .enable_push(false)
            .max_header_list_size(1024)
            .data_frame_budget(SMALL_FRAME_BYTES)
            .initial_window_size(LIMITS.stream_window)
            .initial_connection_window_size(LIMITS.connection_window())
            .max_send_buffer_size(BUFFER_BYTES)
            .max_concurrent_reset_streams(Http2Limits::REMEMBERED_RESETS)
            .reset_stream_duration(Http2Limits::RESET_DURATION)
            .max_local_error_reset_streams(Some(LIMITS.max_error_resets()))
            .handshake(io);
        let (sender, connection) = handshake.await.map_err(io::Error::other)?;
        Ok((Self(sender), unless_silent(connection, reads, NODE_SILENCE, clock)))
    }

    /// Waits until the node has accepted a stream.
    pub(super) async fn open(
        self,
        port: Port,
        tasks: &TaskSet,
        clock: SharedClock,
    ) -> Result<Box<dyn Io>, h2::Error> {
        let request = Request::post(format!("https://node/{}", port.name())).body(());
        let request = request.expect("the names of ports are valid paths");
        let (response, send) = self.0.ready().await?.send_request(request, false)?;
        let receive = response.await?.into_body();
        let (near, far) = duplex(BUFFER_BYTES);
        let (near, mut reads) = Observed::new(near);
        tasks.spawn(async move {
            let reset = Notify::new();
            let dropped = async {
                while reads.changed().await.is_ok() {}
                clock.sleep(LINGER).await;
            };
            tokio::select! {
                () = copy(far, send, receive, &reset) => {}
                () = dropped => {}
            }
        });
        Ok(Box::new(near))
    }
}

/// The node's end of a tunnel: serves its streams until it ends. A distant server has an `allowance`.
pub(super) async fn serve(
    io: Box<dyn Io>,
    accept: &Accept,
    allowance: Duration,
    clock: &SharedClock,
) -> io::Result<()> {
    let ((io, reads), streams) = (Observed::new(io), TaskSet::new());
    let handshake = h2::server::Builder::new()
        .initial_window_size(LIMITS.stream_window)
        .initial_connection_window_size(LIMITS.connection_window())
        .max_send_buffer_size(BUFFER_BYTES)
        .max_pending_accept_reset_streams(LIMITS.max_pending_resets())
        .max_local_error_reset_streams(None)
        .handshake::<_, Bytes>(io);
    let serving = async {
        let mut connection = handshake.await?;
        let (mut pings, time) = (connection.ping_pong().expect("it is taken once"), clock.clone());
        streams.spawn(async move {
            while pings.ping(Ping::opaque()).await.is_ok() {
                time.tick(PING_INTERVAL).await;
            }
        });
        while let Some((request, mut respond)) = connection.accept().await.transpose()? {
            if let Some(port) = request.uri().path().strip_prefix('/').and_then(Port::named)
                && let Ok(send) = respond.send_response(Response::new(()), false)
            {
                streams.spawn(serve_stream(
                    port,
                    (send, request.into_body()),
                    accept.clone(),
                    clock.clone(),
                ));
            }
        }
        Ok::<(), h2::Error>(())
    };
    unless_silent(serving, reads, SERVER_SILENCE + allowance, clock.clone()).await
}

async fn serve_stream(
    port: Port,
    (send, receive): (SendStream<Bytes>, RecvStream),
    accept: Accept,
    clock: SharedClock,
) {
    let ((near, far), reset) = (duplex(BUFFER_BYTES), Notify::new());
    let serving = async {
        let mut serving = accept(port, Box::new(near));
        tokio::select! {
            () = &mut serving => return,
            () = reset.notified() => {}
        }
        // A session does not notice the end while it waits for a pod that neither reads nor writes.
        timeout(&*clock, LINGER, serving).await;
    };
    tokio::join!(serving, copy(far, send, receive, &reset));
}

/// Runs a connection until it ends, or nothing has been read from it within the limit.
async fn unless_silent(
    connection: impl Future<Output = Result<(), h2::Error>>,
    mut reads: watch::Receiver<()>,
    limit: Duration,
    clock: SharedClock,
) -> io::Result<()> {
    let silence =
        async { while let Some(Ok(())) = timeout(&*clock, limit, reads.changed()).await {} };
    tokio::select! {
        biased;
        ended = connection => ended.map_err(io::Error::other),
        () = silence => Err(io::ErrorKind::TimedOut.into()),
    }
}

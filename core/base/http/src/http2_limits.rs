//! The flow-control windows, stream limits and reset limits of every HTTP/2 client and server.
//!
//! Each kind of connection chooses a stream window and a number of streams. Everything else follows from these two, so
//! that a stream which is not read, or is cancelled, neither delays nor ends the others (RFC 9113, section 5.2.2).

use crate::MAX_HEADER_BYTES;
use hyper::client::conn::http2::Builder;
use hyper_util::rt::TokioTimer;
use std::time::Duration;

/// The largest window that HTTP/2 allows.
const MAX_WINDOW: u32 = u32::MAX / 2;
/// A connection's window is at least this many stream windows. h2 charges up to 256 bytes for each small unread frame,
/// and closes the connection when that exceeds half of its window. This leaves room for a stream of 4-byte frames.
const MIN_STREAM_WINDOWS: u32 = 128;

/// What one end of an HTTP/2 connection accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Http2Limits {
    /// The bytes that a stream may have in transit or unread.
    pub stream_window: u32,
    /// The most concurrent streams. A server announces it; a client has room for as many.
    pub max_streams: u32,
}

impl Http2Limits {
    /// A [`Connection`](crate::Connection), such as one to the API or to a CSI driver.
    pub const CLIENT: Self = Self::new(2 << 20, 1000);
    /// The Kubernetes API.
    pub const API_SERVER: Self = Self::new(128 << 10, 250);
    /// The etcd API. One client can fill a fast network, and as in etcd, only a flag limits its streams.
    pub const ETCD_SERVER: Self = Self::new(1 << 20, u32::MAX);
    /// A server of workloads, such as the Ingress proxy.
    pub const WORKLOAD_SERVER: Self = Self::new(256 << 10, 200);
    /// The Ingress proxy's connection to a pod. Requests do not share it, because the pod's own limits are unknown.
    pub const WORKLOAD_CLIENT: Self = Self::new(256 << 10, 1);
    /// Both ends of a connection between Raft members. Windows are refilled by halves, so one stream carries at least
    /// 150 Mbit/s over a round trip of 400 ms, which is more than Linux's default buffers allow.
    pub const RAFT_PEER: Self = Self::new(16 << 20, 16_384);
    /// An instance that is called by another one. Requests are read at once, so their window only has to fill the link.
    pub const INSTANCE_SERVER: Self = Self::new(4 << 20, 8000);
    /// An instance that calls another one.
    pub const INSTANCE_CLIENT: Self = Self::new(256 << 10, Self::INSTANCE_SERVER.max_streams);
    /// Both ends of a node's tunnel: 10 Mbit/s for each stream at a round trip of 400 ms.
    pub const TUNNEL: Self = Self::new(512 << 10, u32::MAX);

    /// How many cancelled streams a client remembers, to discard the frames that were already on their way.
    pub const REMEMBERED_RESETS: usize = 16_384;
    /// How long it remembers each. On a slow link, their frames may be queued behind bulk.
    pub const RESET_DURATION: Duration = Duration::from_secs(40);

    /// Limits for a kind of connection whose user configures them.
    #[must_use]
    pub const fn new(stream_window: u32, max_streams: u32) -> Self {
        Self { stream_window, max_streams }
    }

    /// The window of the connection: room for the windows of all streams, up to the protocol's limit of 2 GiB.
    #[must_use]
    pub fn connection_window(self) -> u32 {
        self.stream_window.saturating_mul(self.max_streams.max(MIN_STREAM_WINDOWS)).min(MAX_WINDOW)
    }

    /// How many streams a client may cancel before the server has accepted them: four times as many as may be open, as
    /// in Kubernetes. Many requests can reach their deadline while the server is busy. More than that is a flood, and
    /// closes the connection.
    #[must_use]
    pub fn max_pending_resets(self) -> usize {
        self.max_streams.saturating_mul(4).clamp(1000, 16_384) as usize
    }

    /// How many streams a server resets for errors in the whole life of a connection, which may be years. Late frames of
    /// a stream that it has forgotten count, too.
    #[must_use]
    pub fn max_error_resets(self) -> usize {
        64 * self.max_pending_resets()
    }

    /// A client with these limits, and with a timer.
    #[must_use]
    pub fn client<E: Clone>(self, executor: E) -> Builder<E> {
        let mut builder = Builder::new(executor);
        builder
            .timer(TokioTimer::new())
            .initial_stream_window_size(self.stream_window)
            .initial_connection_window_size(self.connection_window())
            .max_header_list_size(MAX_HEADER_BYTES)
            .max_concurrent_reset_streams(Self::REMEMBERED_RESETS)
            .reset_stream_duration(Self::RESET_DURATION)
            .max_local_error_reset_streams(None);
        builder
    }
}

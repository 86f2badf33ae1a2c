//! Member-to-member traffic over gRPC: the transport of `quorate-raft` and the matching server.
//!
//! This crate implements the traits of `quorate-raft` and carries its messages as opaque bytes.
//!
//! Invariants: every call contains the cluster and the member that it is meant for; if it reaches
//! another one, it is refused without any effect. A connection whose other end stops responding is
//! closed within the keep-alive time; one for bulk stays open while its data is acknowledged.
//! One that is silent while a new one works is closed sooner.
//! Stopping the server closes every socket at once.

mod client;
mod identity;
mod net;
mod server;
mod shared_port;
mod tls;
mod traffic;
#[doc(hidden)]
pub mod unstable;

pub use client::{GrpcTransport, KeepAlive, describe};
pub use identity::Identity;
pub use net::{Caller, ListenError, Serving, Socket, Sockets, Url, UrlError, serve};
pub use server::{Listener, Server};
pub use shared_port::SharedPort;
pub use tls::{
    AuthorityKey, ClientTls, NoCommonKey, PeerAuthority, PlaintextFallback, ServerTls, TlsError,
    TlsOptions, TlsVersion, self_signed,
};

#[allow(
    missing_docs,
    unreachable_pub,
    clippy::all,
    clippy::allow_attributes_without_reason,
    clippy::or_fun_call,
    clippy::map_unwrap_or,
    clippy::uninlined_format_args,
    clippy::semicolon_if_nothing_returned,
    clippy::needless_pass_by_value,
    clippy::manual_let_else,
    missing_debug_implementations,
    unused_qualifications,
    elided_lifetimes_in_paths,
    reason = "generated"
)]
mod proto {
    // The generated code is checked in, so that a build needs no protobuf compiler. A test
    // regenerates it if `UPDATE` is set.
    include!("../proto/peer.generated");
}

/// Largest message that either side accepts: an append request with the largest read of the log,
/// and some reserve.
const MAX_MESSAGE_BYTES: usize = 64 * 1024 * 1024;
/// Time for the reply to a ping that may wait behind a whole window, at 1 Mbit/s.
const BULK_PING_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(150);

#[cfg(test)]
mod tests;

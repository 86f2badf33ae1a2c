//! Server sockets for members and clients, and connections to members: TCP or Unix, plain or with
//! TLS.

mod authority;
mod dial;
mod gathered;
mod listen;
mod liveness;
mod self_wakes;
mod serve;
mod socket;
mod url;

pub(crate) use dial::Dialer;
pub(crate) use listen::{BACKLOG, HANDSHAKE};
pub use listen::{ListenError, Sockets};
pub use liveness::{Liveness, OpenCall};
pub use serve::{Serving, serve};
pub(crate) use socket::Bytes;
pub use socket::{Caller, Socket};
pub use url::{Url, UrlError};

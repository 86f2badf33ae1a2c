//! A lean gRPC client. It shares the machine with the server, so the less CPU time it uses, the
//! more is left for the server.
//!
//! It implements only the necessary subset of HTTP/2: requests are prepared bytes, responses are
//! counted and timed, and their headers are not decoded. All servers are measured with the same
//! client.

mod calls;
mod connection;
mod driver;
mod headers;
mod session;

pub(crate) use calls::{Method, Put, Random, VALUE_BYTES, key, put_txn, range};
pub(crate) use connection::{Connection, Event};
pub(crate) use driver::{Arrivals, Call, Load, Requests, Shape};
pub(crate) use session::{Session, messages};

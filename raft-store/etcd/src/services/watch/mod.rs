//! The Watch service.
//!
//! Invariants: the response to a create request precedes all events of the watch; the end of a
//! watch is reported once. Each stream runs in the task of its connection, which is woken once per
//! change, however many of its watches that concerns. Batches are pulled from the watches only when
//! the client has room, so a slow client costs little more than its cursors.

mod answer;
mod output;
mod server;
mod session;

pub(crate) use server::WatchServer;

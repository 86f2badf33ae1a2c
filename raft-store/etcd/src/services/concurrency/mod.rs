//! The Lock and Election services: etcd's concurrency recipes, run on the server.
//!
//! A claim is a key below the name of the lock or election. It is named after the client's lease
//! and attached to it. The oldest claim holds the lock or leads; the others wait until all older
//! claims are deleted.
//!
//! Invariants: the services do nothing that the client could not do itself, and they act as that
//! client, by calling the other services with its metadata. The claim of a client that stops
//! waiting is deleted. As in etcd, all errors have the code `Unknown`, because clients recognize
//! them by their texts.

mod caller;
mod claim;
mod election;
mod lock;
mod observe;

pub(crate) use election::ElectionService;
pub(crate) use lock::LockService;

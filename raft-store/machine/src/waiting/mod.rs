//! Commands that wait until they are no longer rejected.
//!
//! The leader tells with a rejection what the command has read. The commands of one process that have
//! read the same ranges stand in one queue, which watches these ranges and wakes one command at a time.
//!
//! Invariant: a command sleeps only while the keys that it has read are as they were at its rejection.

mod client;
mod queue;
mod reads;

pub(crate) use queue::WaitQueues;
pub(crate) use reads::Recording;

//! The instances of a cluster agree on the keys that they write with.
//!
//! Each announces its keys under a lease. One record names the key that writes below each prefix, and every writer follows it,
//! whatever the order of its own keys. An instance that would like another key changes the record, in a transaction that fails if
//! an announcement has changed meanwhile. A starting instance announces first and reads the record afterwards, so either the
//! change takes it into account, or it sees the change.
//!
//! Instances that are down have no say.

mod admission;
mod participant;
mod proposal;
mod record;
mod store;
#[cfg(test)]
mod tests;
mod upkeep;
mod writer;

pub use participant::Participant;
pub use record::RECORD;
pub(crate) use record::Stored;
pub use writer::Writer;

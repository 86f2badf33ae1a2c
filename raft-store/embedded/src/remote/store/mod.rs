//! The store over a network.

mod client;
mod lag;
mod lineage;
mod link;
mod polling;
mod server;
mod voters;
mod watch;
mod wire;

pub use client::RemoteStore;
pub use lineage::Lineage;
pub use server::serve_store;

/// The service of members.
const STORE: &str = "store.v1";
/// The service by which every instance tells others where it knows the voters to be.
const REFERRAL: &str = "voters.v1";

//! A stub resolver for what `getaddrinfo` cannot do: look up SRV records, or follow the `resolv.conf` of a pod.
//!
//! Invariants: nothing is cached, and every lookup ends within the limits of its [`Settings`].

mod ask;
mod settings;

pub use ask::{Error, addresses, services};
pub use hickory_proto::rr::Name;
pub use settings::{Settings, in_hosts};

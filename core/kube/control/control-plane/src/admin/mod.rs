//! Maintenance of a cluster's store over its API, for administrators on other machines.
//!
//! A [`Connection`] sends each [`Request`], and [`MaintenancePaths`] has a [`Maintainer`] carry it out.
//!
//! ```text
//! GET  /maintenance/members   who belongs to the store            GET  /maintenance/store    space and alarms
//! GET  /maintenance/backup    a backup, and its length in 8 bytes (little-endian); aborted if it fails
//! POST /maintenance/…         what changes something, with its arguments as JSON
//! ```
//!
//! Invariant: access needs a role, as for any other path. Administrators have it, and so has everybody whose role lists
//! the paths in `nonResourceURLs`.

mod client;
mod error;
mod join;
mod request;
mod responses;
mod server;

pub use client::Connection;
pub use error::Error;
pub use join::JoinTarget;
pub use request::Request;
pub use responses::{Compacted, IntegrityReport, MemberHash, MemberInfo, MemberSize, StoreStatus};
pub use server::{Maintainer, MaintenancePaths};

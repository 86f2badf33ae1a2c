//! Fetches programs by reference: from files, from blobs that the cluster stores, from web servers, and
//! from OCI registries.
//!
//! This is for executors without a container engine (processes, WebAssembly): they pass the name of an
//! image to [`Images::artifact`], and get a tree of files. Whatever stores the cluster's blobs implements [`Blobs`].
//!
//! ```text
//! blob://sha256:<digest>                       a file or an archive, asked of the Blobs
//! https://host/path#sha256=<digest>            the same from a web server
//! [oci://]host/name[:tag][@sha256:<digest>]    the layers of an artifact in a registry
//! ```
//!
//! Invariants:
//! - Content that is referenced by digest has this digest. No server or network has to be trusted,
//!   and downloads on disk are verified once after each start.
//! - The same content is never fetched twice at the same time, and never if it is already on disk.
//! - A login is sent only to its registry or to the token server that the registry names, and
//!   only over TLS or loopback.
//!
//! # Features
//!
//! - `ring`: TLS by rustls' provider for *ring*.
//! - `aws-lc-rs`: TLS by rustls' provider for AWS-LC. It wins over `ring`.
//! - `spin`: Reads `spin.toml` in container images.

mod artifact;
mod blobs;
mod content_cache;
mod digest;
mod eviction;
mod failure;
mod images;
pub mod layers;
mod locks;
mod platform;
mod reference;
mod registry;
mod trust;

pub use artifact::{Artifact, Program, names_registry, pack};
pub use blobs::{BlobDir, Blobs};
pub use digest::Digest;
pub use eviction::{make_room, mark_used};
pub use failure::Failure;
pub use images::{ImageOptions, Images};
pub use platform::Platform;
pub use reference::{Reference, Remote};
pub use trust::Trust;

//! Fetches programs by reference: from files, from blobs that the cluster stores, and from OCI
//! registries.
//!
//! This is for executors without a container engine (processes, WebAssembly): they pass a
//! [`Reference`] and get a file. Whatever stores the cluster's blobs implements [`Blobs`].
//!
//! ```text
//! file:///opt/web            the file itself
//! blob://sha256:<digest>     asked of the Blobs
//! oci://host/name@sha256:…   an artefact's manifest, then its one layer
//! ```
//!
//! Invariants:
//! - Content that is referenced by digest has this digest. No server or network has to be trusted,
//!   and files on disk are verified once after each start.
//! - The same content is never fetched twice at the same time, and never if it is already on disk.
//! - A login is sent only to its registry or to the token server that the registry names, and
//!   only over TLS or loopback.
//!
//! # Features
//!
//! - `layers`: Container images, unpacked for overlayfs or searched for a WebAssembly module.

mod blobs;
mod digest;
mod failure;
mod images;
mod keep;
#[cfg(feature = "layers")]
pub mod layers;
mod locks;
mod platform;
mod reference;
mod registry;
mod room;
mod trust;

pub use blobs::{BlobDir, Blobs};
pub use digest::Digest;
pub use failure::Failure;
pub use images::{ImageOptions, Images};
pub use platform::Platform;
pub use reference::{Reference, Remote};
pub use room::{make_room, mark_used};
pub use trust::Trust;

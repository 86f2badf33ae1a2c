//! Container images, unpacked for overlayfs. This needs the feature `layers`, and root.
//!
//! Invariants: a directory in `layers/` is verified, complete and durable before it gets its name,
//! the chain ID of the image specification, and loses that name before it is deleted. All unfinished
//! work lies in `tmp/`, which is emptied at each start.

mod archive;
mod documents;
mod headers;
mod merged;
pub(crate) mod module;
mod name;
mod source;
mod store;
mod stream;
mod unpack;

pub use documents::ImageConfig;
pub use merged::open_in_image;
pub use store::{Image, ImageSources, LayerStore};

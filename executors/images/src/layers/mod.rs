//! Container images, unpacked for overlayfs. This needs root, except for [`unpack_saved`].
//!
//! Invariants: a directory in `layers/` is verified, complete and durable before it gets its name,
//! the chain ID of the image specification, and loses that name before it is deleted. A file in
//! `downloads/` is the beginning of a blob, and is not trusted until the whole has its digest. All other
//! unfinished work lies in `tmp/`, which is emptied at each start.

mod archive;
mod archives;
mod attributes;
mod collect;
mod copy;
pub(crate) mod documents;
mod headers;
mod import;
mod merged;
mod name;
mod saved;
mod source;
mod space;
mod sparse;
mod store;
mod stream;
mod tree;
mod unpack;
mod whiteout;
mod zip;

pub(crate) use copy::copy_for;
pub(crate) use import::blocking;
pub(crate) use name::Name;
pub(crate) use space::Space;
pub(crate) use stream::{Hashed, compression, decompress};
pub(crate) use tree::TreeWriter;
pub(crate) use unpack::normalized;

pub use copy::copy_layers;
pub use documents::ImageConfig;
pub use merged::open_in_image;
pub use saved::unpack_saved;
pub use store::{Image, ImageSources, LayerStore};
pub use whiteout::unfit_for_overlay;

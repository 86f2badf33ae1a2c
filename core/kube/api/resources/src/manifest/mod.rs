//! Manifests: YAML files with one or more objects.
//!
//! The file is split into documents before any of them is parsed, so that a damaged one hides
//! neither those before nor those after it. JSON is YAML; empty documents are skipped; an object of
//! kind `List` stands for its items. Limits:
//! [`MAX_MANIFEST_BYTES`](quorate_types::limits::MAX_MANIFEST_BYTES) per file, and the depth,
//! aliases and nodes that [`parse`] allows per document.

mod encoding;
mod error;
mod files;
mod load;
mod parse;
mod split;

pub use encoding::text;
pub use error::{Fault, ManifestError};
pub use files::{PathError, load_path};
pub use load::{create, load, load_in};
pub use parse::{Document, lenient_value, parse, value};

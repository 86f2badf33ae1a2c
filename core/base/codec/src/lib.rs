//! The encodings of an application's keys and values. Both go through serde.
//!
//! | module | encodes | as |
//! |---|---|---|
//! | [`key`] | keys of rows, indexes and placed items | bytes that sort as the keys do |
//! | [`to_vec`], [`from_slice`] | rows and placed items | MessagePack, with the names of fields and variants |
//! | [`tagged`] | commands, answers, values of a machine's map | the same after a tag, where JSON may stand as well |
//! | [`json`] | Kubernetes' objects, and values of maps | JSON |
//!
//! Invariant: a value that is stored is read back as it was written, or refused.
//!
//! ```
//! use quorate_codec::key;
//!
//! assert!(key::to_vec(&("mail", 9_u32))? < key::to_vec(&("mail", 10_u32))?);
//! let bytes = quorate_codec::to_vec(&vec![200_u8; 1000])?;
//! assert_eq!(bytes.len(), 1003);
//! assert_eq!(quorate_codec::from_slice::<Vec<u8>>(&bytes)?, [200; 1000]);
//! # Ok::<(), quorate_codec::Error>(())
//! ```
//!
//! # Features
//!
//! - `chrono`, `jiff`, `time`: The times of that crate in a [`Sortable`].
//! - `rust_decimal`, `bigdecimal`: The decimals of that crate in a [`Sortable`].
//! - `uuid`: `Uuid` as a [`Key`](trait@Key).

mod canonical;
mod error;
pub mod json;
pub mod key;
mod message;
mod rewrite;
mod scan;
#[doc(hidden)]
pub mod shape;
mod sortable;
pub mod tagged;
#[doc(hidden)]
pub mod unknown_fields;
#[doc(hidden)]
pub mod unstable;
mod value;

pub use error::{Error, ErrorKind};
pub use key::{ByEncoding, Descending, Key};
pub use quorate_macros::Key;
pub use sortable::Sortable;
pub use unknown_fields::UnknownFields;
pub use value::{from_slice, to_vec};

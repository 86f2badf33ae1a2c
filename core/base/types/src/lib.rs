//! Identifiers, names, revisions, quantities and selectors: the basic values that all other crates
//! use.
//!
//! Every crate may depend on this one; it depends on no other crate of the workspace.
//!
//! Invariants: no I/O, no async, no clock, no randomness. A [`Quantity`] and the text of a
//! [`Selector`] are validated when they are parsed; names and labels by the functions in [`name`].
//!
//! ```
//! use quorate_types::{Quantity, Selector};
//! let cpu: Quantity = "250m".parse()?;
//! assert_eq!(cpu.milli(), 250);
//! let app = Selector::parse("app=web,tier!=db")?;
//! assert!(app.matches([("app", "web")]));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod context;
#[doc(hidden)]
pub mod der;
#[doc(hidden)]
pub mod fnv;
#[doc(hidden)]
pub mod go_duration;
mod id;
mod key;
pub mod limits;
pub mod name;
mod quantity;
#[doc(hidden)]
pub mod quantity_syntax;
#[doc(hidden)]
pub mod re2;
mod selector;
mod terminal;

pub use context::{ContextError, ErrorContext, io_context};
pub use id::{ClusterId, LeaseId, LogIndex, MemberId, Revision, Term, Uid};
pub use key::{GroupKind, ObjectKey};
pub use quantity::{Quantity, QuantityError};
pub use selector::{Requirement, Selector, SelectorError};
pub use terminal::TerminalSize;

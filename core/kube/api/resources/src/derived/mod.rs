//! State that is derived from many objects, such as the RBAC policy or a table of routes.
//!
//! An [`Aggregate`] says what one object contributes, and how that is replaced. [`Derived`] remembers each
//! contribution with its revision, and is fed with the changes of a cache. [`Followed`] feeds one from the store, for
//! requests that must see the latest write. [`Index`] is the aggregate for those that only look objects up.
//!
//! Invariant: the change of one object derives one part and replaces one part, however many objects there are.

mod followed;
mod index;
mod kinds;
mod label_index;
mod multimap;
mod parts;
#[cfg(test)]
mod tests;

pub use followed::Followed;
pub use index::{Index, Terms};
pub use kinds::{DefinedKind, DefinedKinds};
pub use label_index::{LabelIndex, SelectorIndex};
pub use multimap::{Multimap, Relation};
pub use parts::{Aggregate, Derived};

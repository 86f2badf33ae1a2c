//! Field ownership: server-side apply, and how other writes change it.
//!
//! Each manager of an object owns a [`FieldSet`], which is stored in `metadata.managedFields`. An apply
//! contains all fields that the manager wants to own. Fields that it owned before and that are missing now
//! are removed. Changing a field of another manager is a conflict, unless the apply is forced. Any other
//! write takes ownership of the fields that it changes.
//!
//! Pure. Invariants: fields without an owner never cause conflicts; after a write no manager owns a field
//! that the object does not have.

mod apply;
mod check;
mod compare;
mod entry;
mod extract;
mod kubectl;
mod set;
mod union;
mod write;

pub use apply::{Conflict, apply, merge};
pub use check::check;
pub use entry::{ManagedFields, Manager};
pub use set::FieldSet;
pub use write::{write, write_owned};

pub(crate) use apply::{apply_over, is_applied};
pub(crate) use kubectl::{LAST_APPLIED, MAX_ANNOTATION_BYTES};
pub(crate) use write::{IN_PROCESS, adopt};

#[cfg(test)]
mod laws;
#[cfg(test)]
mod tests;

//! The support status of every field that users can set: it does what Kubernetes' documentation
//! says, it does part of that, it is accepted without effect, or it is rejected.
//!
//! The table `fields.txt` is the single source. Servers warn about fields without effect, and the page
//! `docs/reference/kubernetes.md` is generated from it.
//!
//! Invariants (held by tests over the schemas): no field of a built-in kind is missing in the table, and none
//! is dropped without a warning.

mod table;
mod walk;

#[cfg(test)]
mod page;
#[cfg(test)]
mod tests;

pub(crate) use walk::warnings;

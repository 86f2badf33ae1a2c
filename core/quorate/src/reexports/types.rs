//! Names of objects, kinds and members.

#[doc(inline)]
pub use quorate_types::{
    ClusterId, ContextError, ErrorContext, GroupKind, LeaseId, LogIndex, MemberId, ObjectKey,
    Quantity, QuantityError, Requirement, Revision, Selector, SelectorError, Term, TerminalSize,
    Uid, limits, name,
};

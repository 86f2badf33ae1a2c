//! Reads, edits and commits API objects, for all controllers.

pub(crate) mod amounts;
pub(crate) mod canonical;
pub(crate) mod condition;
pub(crate) mod edit;
pub(crate) mod field;
pub(crate) mod namespaces;
pub(crate) mod nodes;
pub(crate) mod pods;
pub(crate) mod seconds;
pub(crate) mod select;
pub(crate) mod separate_commits;
pub(crate) mod since;

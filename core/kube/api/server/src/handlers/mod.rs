//! Answers authorized requests. Each handler takes a [`Call`].

pub(crate) mod admission;
pub(crate) mod aggregation;
pub(crate) mod call;
pub(crate) mod conversion;
pub(crate) mod endpoints;
pub(crate) mod forward;
pub(crate) mod proxy;
pub(crate) mod scale;
pub(crate) mod streams;
pub(crate) mod verbs;
mod versions;

pub(crate) use call::Call;

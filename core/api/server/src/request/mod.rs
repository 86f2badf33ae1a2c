//! Reads requests: path, query, media types and body.

pub(crate) mod body;
pub(crate) mod call;
pub(crate) mod decoded_body;
pub(crate) mod media;
pub(crate) mod query;
pub(crate) mod route;
pub(crate) mod select;

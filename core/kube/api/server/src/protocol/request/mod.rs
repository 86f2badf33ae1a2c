//! Reads requests: path, query, media types and body.

pub(crate) mod body;
mod decoded_body;
pub(crate) mod duplicates;
mod head;
pub(crate) mod min_rate;
pub(crate) mod query;
pub(crate) mod route;
pub(crate) mod select;
pub(crate) mod targets;

pub(crate) use body::RequestBody;
pub(crate) use decoded_body::DecodedBody;
pub(crate) use head::{Head, Validation};
pub(crate) use query::Query;
pub(crate) use route::{ReviewTarget, Route, Target};
pub(crate) use select::{Attribute, Attributes, Selection, selectable};

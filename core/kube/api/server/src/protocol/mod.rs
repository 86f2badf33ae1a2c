//! HTTP as Kubernetes speaks it: reads requests, writes responses, and shares the server among clients. It knows no handler.

pub(crate) mod action;
pub(crate) mod field_selector;
pub(crate) mod flow_control;
pub(crate) mod gzip;
mod gzip_encoder;
pub(crate) mod headers;
pub(crate) mod json_cursor;
pub(crate) mod leader;
pub(crate) mod media;
pub(crate) mod protobuf;
pub(crate) mod request;
pub(crate) mod response;
pub(crate) mod served_version;
pub(crate) mod subprotocol_token;
pub(crate) mod user;
pub(crate) mod yaml;

//! etcd's gRPC services, one module for each.

pub(crate) mod auth;
pub(crate) mod cluster;
pub(crate) mod concurrency;
pub(crate) mod direct;
pub(crate) mod health;
pub(crate) mod kv;
pub(crate) mod lease;
pub(crate) mod maintenance;
pub(crate) mod range_stream;
pub(crate) mod reflection;
pub(crate) mod watch;

/// The result of a call.
type Reply<T> = Result<tonic::Response<T>, tonic::Status>;

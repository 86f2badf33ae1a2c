//! A tower layer that serves an HTTP request on the owner of its key.
//!
//! [`Handlers::layer`](crate::Handlers::layer) makes one. It fits axum, tonic, and any other service of
//! the crates `http` and `http-body`.

mod body;
mod caller;
mod grpc;
mod head;
mod layer;
mod owner;
mod pieces;
mod status;
mod tunnel;

pub use body::Body;
pub use layer::{OwnerLayer, OwnerService};

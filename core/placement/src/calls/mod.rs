//! Calls and streams to the owner of an item, or to a named instance.
//!
//! A `callee` follows its `route`: it looks the owner up in the local view, and sends the request over the `transport`.
//! That instance's `endpoint` gets an `admission` from the grant, and runs one of the `handlers`. An `external` client has
//! no view, and asks an instance to `locate` the callee.
//!
//! Invariants: a request is sent again only if it has certainly not run. A handler is polled only while the grant is valid.

mod admission;
mod budget;
mod callee;
mod endpoint;
mod error;
mod external;
mod handlers;
#[cfg(feature = "http")]
pub mod http;
mod link;
mod locate;
mod method;
mod methods;
mod origin;
mod pacer;
mod relays;
mod route;
mod streams;
mod trace;
mod transport;
mod wire;

pub use admission::Owned;
pub use callee::Callee;
pub(crate) use endpoint::Endpoint;
pub use error::{CallError, CallErrorKind, Classifier, ErrorClass};
pub use external::ExternalClient;
pub use handlers::{Handlers, Handling, InstanceCalls};
pub(crate) use link::{Contact, Link};
pub use method::{Method, StreamMethod};
pub(crate) use methods::Methods;
pub(crate) use origin::Origin;
pub use streams::{Replies, Responder};
pub use trace::Propagator;
pub use transport::{Dispatch, MemoryTransport, Transport, TransportError};
pub(crate) use wire::Role;

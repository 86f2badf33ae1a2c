//! Ingress: an HTTP proxy that routes requests from outside to Services, by host and path.
//!
//! It runs beside the service proxy, in each process that has nodes. Requests go to the pods directly, not through the
//! address of their Service.
//!
//! ```text
//! client ── node's address:80, :443 ── host and path ── a ready pod of the Service
//! ```
//!
//! [`IngressProxy`] follows the objects; pure functions merge them into one configuration (`config`, `routes`).
//! Connections are served by dedicated threads, one for each processor (`workers`). [`DefaultClass`] creates the
//! IngressClass of this controller. Nodes in processes of their own see only the objects that [`view()`] returns, and
//! [`NodeReporter`] writes to the statuses of Ingresses where these nodes serve them.
//!
//! Invariants: no change of the configuration closes a client's connection; a request in flight to a pod that
//! terminates is completed by that pod, or sent to another one if that is safe; no port is open while there is no
//! Ingress; a confined namespace gets no request for a host of another one (`hosts`), and none of its requests goes where
//! the [`ProxyGate`](quorate_network::ProxyGate) refuses.

mod admission;
mod alarm;
mod annotations;
mod certificates;
mod class;
mod config;
mod controller;
mod forward;
mod headers;
mod hosts;
mod http1;
mod legacy;
mod nodes;
mod pool;
mod routes;
mod server;
mod status;
mod upload;
mod upstream;
mod view;
mod workers;

pub use admission::IngressAdmission;
pub use class::{CONTROLLER, DefaultClass};
pub use controller::{IngressOptions, IngressProxy};
pub use nodes::{CONDITION, NodeReporter};
pub use view::view;

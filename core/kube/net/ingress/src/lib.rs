//! Ingress: an HTTP proxy that routes requests from outside to Services, by host and path.
//!
//! It runs beside the service proxy, in each process that has nodes. Requests go to the pods directly, not through the
//! address of their Service.
//!
//! ```text
//! client ── node's address:80, :443 ── host and path ── a ready pod of the Service
//! ```
//!
//! [`IngressProxy`] follows the objects (`config`): it reads each Ingress on its own (`rules`, `settings`), and replaces
//! only that one among the routes in effect (`live`, `routes`).
//! Connections are served by dedicated threads, one for each processor (`workers`). [`DefaultClass`] creates the
//! IngressClass of this controller. Nodes in processes of their own see only the objects that [`view()`] returns, and
//! [`NodeReporter`] writes to the statuses of Ingresses where these nodes serve them. [`ProblemReporter`] writes events.
//!
//! Invariants: no change of the configuration closes a client's connection; a request in flight to a pod that
//! terminates is completed by that pod, or sent to another one if that is safe; no port is open while there is no
//! Ingress; a confined namespace gets no request for a host of another one (`hosts`), and none of its requests goes where
//! the [`ProxyGate`](quorate_network::ProxyGate) refuses.

mod addresses;
mod admission;
mod annotations;
mod backends;
mod certificates;
mod class;
mod config;
mod controller;
mod deadline;
mod forward;
mod headers;
mod hosts;
mod live;
mod nodes;
mod pod_connection;
mod pool;
mod problems;
mod references;
mod route;
mod routes;
mod rules;
mod server;
mod settings;
mod status;
mod upload;
mod upload_budget;
mod upstream;
mod view;
mod workers;
mod writer;

pub use admission::IngressAdmission;
pub use class::{CONTROLLER, DefaultClass};
pub use controller::{IngressOptions, IngressProxy};
pub use nodes::{CONDITION, NodeReporter};
pub use problems::ProblemReporter;
pub use view::{NodeView, view};

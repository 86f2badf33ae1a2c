//! A client of the Kubernetes-shaped HTTP API: reads, writes and watches objects from another process.
//!
//! [`Client`] has the methods and the errors of `quorate_resources::Objects`, for programs that have no store in their
//! process. [`Reflector`] lists the objects of a kind and follows their changes.
//!
//! Invariants: requests go to one server, and to the next one when it fails; a write that may have been executed is never
//! sent again; a reflector reports the latest state of every object, whichever servers and connections fail; without
//! TLS, a token is sent only to loopback addresses.
//!
//! ```no_run
//! use quorate_api_client::{Client, ClientOptions, Reflected, Reflector, Selection, Trust};
//! use quorate_seams::SystemClock;
//! use quorate_types::GroupKind;
//! # async fn follow(registry: quorate_resources::Registry, authority: String) -> Result<(), quorate_api_client::OptionsError> {
//! let options = ClientOptions::new(["https://10.0.0.1:6443", "https://10.0.0.2:6443"])?
//!     .trust(Trust::Authority(authority))
//!     .token("a service account's")?;
//! let client = Client::new(options, registry.into(), SystemClock::shared())?;
//! let pods = Selection::of(GroupKind::new("", "Pod")).field("spec.nodeName", "node-1");
//! let mut reflector = Reflector::new(client, pods);
//! while let Reflected::Put(pod) = reflector.next().await {
//!     println!("{} is as it is now", pod.metadata.name);
//! }
//! # Ok(()) }
//! ```

mod call;
mod certificate;
mod channel;
mod client;
mod connection;
mod download;
mod identity;
mod join;
mod options;
mod reflector;
mod route;
mod selection;
mod server;
mod status;
mod trust;
mod upload;
mod watch;

pub use call::Call;
pub use certificate::CertificateFault;
pub use channel::{Channel, Unanswered};
pub use client::Client;
pub use download::Download;
pub use identity::ClientIdentity;
pub use join::{JoinToken, JoinTokenError, join_from_env};
pub use options::{ClientOptions, OptionsError};
pub use reflector::{Reflected, Reflector};
pub use route::Route;
pub use selection::Selection;
pub use trust::{Fingerprint, Trust};
pub use watch::{Watch, WatchEvent};

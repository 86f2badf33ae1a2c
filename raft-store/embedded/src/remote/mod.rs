//! How the instances of a cluster reach each other, and how those that are not members reach the store.
//!
//! A [`Network`] carries calls to named [`Services`]. In production it is a [`Port`], which admits the holders of a
//! [`Secret`] and also carries Raft; a simulation brings its own. Members offer their store with [`serve_store`], and a
//! [`RemoteStore`] uses it.
//!
//! Invariants: an error says whether the request may have taken effect, and no request is repeated here. A request from
//! another [`Lineage`] has no effect. Everything but the port runs in a simulated world.
//!
//! ```
//! use quorate_embedded::remote::{Port, Secret, SharedNetwork};
//! use quorate_seams::Seams;
//!
//! # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let port = Port::bind("127.0.0.1:0", &Secret::generate(), &Seams::system()).await?;
//! let address = port.local_addr().to_string();
//! let network: SharedNetwork = port;
//! let _echo = network.services().insert_unary("echo", |request| async { request });
//! assert_eq!(network.ask(&address, "echo", "hello".into()).await?, "hello");
//! # Ok(()) }
//! ```

mod network;
mod port;
mod secret;
mod services;
mod store;
mod too_old;

pub use network::{CallError, CallErrorKind, Network, Replies, SharedNetwork};
pub use port::{Port, PortError};
pub use secret::{Secret, SecretError};
pub use services::{Registration, Services};
pub use store::{Lineage, RemoteStore, serve_store};
pub use too_old::too_old;

//! etcd v3's gRPC services on top of a member of the replicated store.
//!
//! This crate serves the handle of a `quorate-member` and adds nothing to its data model. Any etcd
//! client can use it: KV, Watch, Lease, Auth, Cluster, Maintenance, Lock, Election, the gRPC health
//! service and reflection. Over HTTP it serves the JSON gateway, `/health`, `/livez`, `/readyz`,
//! `/version` and `/metrics`. Use [`snapshot`] to move data from and to an etcd. `COMPATIBILITY.md`
//! has the details.
//!
//! The gateway and the concurrency recipes use the services like any other client.
//!
//! A part uses only those above it in this table:
//!
//! | part | job |
//! |---|---|
//! | `codec`, `proto`, `descriptors`, `errors`, `convert`, `version` | etcd's messages, and their conversion |
//! | `config`, `initial_cluster` | etcd's flags, and the ids that follow from them |
//! | `calls` | checks and counts every call |
//! | `context` | what all services share |
//! | `bolt` | reads and writes bbolt's file format |
//! | `snapshot` | moves data from and to etcd |
//! | `services` | the gRPC services |
//! | `http` | the JSON gateway, health and metrics |
//! | `server`, `launch`, `bin` | listen, and start a server from its configuration |
//!
//! Invariants: every request reaches the state with its caller's identity (`auth`). Messages,
//! status codes and error texts are etcd's, because clients compare them. If a write may have taken
//! effect, its status code is one after which clients do not retry writes. The events of a revision
//! are encoded once and shared by all their watchers. A slow reader delays nobody else.
//!
//! ```no_run
//! use quorate_etcd::{Listener, ServerOptions};
//! use quorate_member::{Member, MemberOptions};
//! use quorate_seams::Seams;
//! use quorate_types::{ClusterId, MemberId};
//! # async fn run() -> Result<(), Box<dyn std::error::Error>> {
//! let peers = "127.0.0.1:2380".parse()?;
//! let options = MemberOptions::new(ClusterId(7), MemberId(1), "/var/lib/quorate", peers);
//! let seams = Seams::system();
//! let member = Member::start(options, seams.clone()).await?;
//! let listener = Listener::bind("127.0.0.1:2379".parse()?).await?;
//! let server = listener.serve(&member, seams.clock, ServerOptions::default());
//! // … until the process is told to end.
//! server.stop().await;
//! member.shutdown().await?;
//! # Ok(()) }
//! ```
//!
//! # Features
//!
//! - `ring`: TLS by rustls' provider for *ring*.
//! - `aws-lc-rs`: TLS by rustls' provider for AWS-LC. It wins over `ring`.
//! - `fuzzing`: Entry points for Quorate's fuzz targets.
//! - `programs` (default): The programs `quorate-etcd` and `quorate-etcdutl`. For TLS, build them with `ring` or
//!   `aws-lc-rs`.

pub mod bolt;
mod calls;
mod codec;
pub mod config;
mod context;
mod convert;
mod descriptors;
mod errors;
mod http;
mod initial_cluster;
mod launch;
pub mod proto;
mod server;
mod services;
pub mod snapshot;
mod version;

pub use context::ServerOptions;
pub use context::auth_options::{AuthOptions, AuthOptionsError, TokenKind};
pub use initial_cluster::{InitialCluster, InitialClusterError, InitialMember};
pub use launch::{Etcd, LaunchError};
pub use server::{Listener, Server};
pub use services::auth::ClientName;

/// The etcd version whose behaviour clients can expect; many clients check it before they use a
/// feature.
pub const ETCD_VERSION: &str = "3.6.14";

//! The node agent: runs the pods that are bound to its node and reports their status, like a kubelet.
//!
//! It builds on `resources` and `reconcile`, beside the scheduler and the controllers. It depends
//! only on the executor API, never on a concrete executor.
//!
//! ```text
//! cache ── supervisor ── one pod worker per pod ── executor
//!                          │  ├─ machine::decide (pure)
//!                          │  ├─ journal (before acting)
//!                          │  └─ probes
//!                          └─ status manager ── pod status, many in one transaction
//! heartbeat ── Node object and lease
//! ```
//!
//! Each part owns its state, and uses only those above it in this table:
//!
//! | part | job |
//! |---|---|
//! | `base` | values, traits and small tools |
//! | `dns` | resolves the names of Services for the pods of the node |
//! | `lifecycle` | reads the environment, probes and hooks of one pod, and records and reports its state |
//! | `csi`, `devices`, `backend`, `logins` | what options plug in: volume drivers, device plugins, network backends and logins for registries |
//! | `context` | holds what all further parts share: options, events, the lease and the list of pods |
//! | `volumes`, `device_manager`, `plugins` | give pods volumes and devices |
//! | `network` | connects pods with each other and with other machines |
//! | `node` | admits, measures and evicts pods, serves their logs, and maintains the Node object |
//! | `pod`, `supervise` | carry out the decisions, with a worker for each pod |
//! | `agent` | starts and stops all this |
//!
//! Invariants:
//! - The journal records a decision before its first action. After a crash, an action has either
//!   not been done, or its result can be found by the task's identity.
//! - Unknown is not exited: a container whose task cannot be observed is neither restarted nor
//!   reported as terminated.
//! - If a call of an executor or a driver panics or hangs, only that call fails, and is retried.
//! - A pod's author is not trusted: what a pod expands to has a budget, connections for it pass one
//!   gate, and a pod over which the process dies twice is set aside.
//! - Tasks outlive the agent. The next agent adopts them with the same attempt numbers.
//! - The agent works without the control plane: containers keep running and are probed and
//!   restarted. Statuses are written and deletions confirmed when it is available again.
//! - Two pods with the same StatefulSet identity never run at once: if the node's lease is not
//!   renewed, the agent stops such a pod before the control plane may replace it.
//!
//! ```
//! use quorate_agent::RestartBackOff;
//! let back_off = RestartBackOff::default();
//! let seconds: Vec<u64> = (0..4).map(|ends| back_off.delay(ends).as_secs()).collect();
//! assert_eq!(seconds, [1, 2, 4, 8]);
//! ```
//!
//! # Features
//!
//! - `fuzzing`: Entry points for Quorate's fuzz targets.
//! - `plugins`: The sockets at which CSI drivers and device plugins register with a kubelet.
//! - `rcgen`: Generated certificates, for the network backend `tls`.

mod agent;
pub mod backend;
mod base;
mod context;
pub mod csi;
mod device_manager;
pub mod devices;
#[doc(hidden)]
pub mod dns;
mod lifecycle;
mod logins;
mod network;
mod node;
#[cfg(feature = "plugins")]
mod plugins;
mod pod;
mod supervise;
mod volumes;

pub use agent::Agent;
#[doc(hidden)]
pub use agent::init;
pub use agent::stop_pods::{stop_pods, stop_pods_within};
pub use agent::uninstall::{check_unmounted, uninstall};
pub use backend::ports::Ports;
pub use base::address::PodAddresses;
pub use base::capacity::{Capacity, NodeResources};
pub use base::control_plane::{ControlPlane, StatusChange};
pub use base::error::Error;
pub use base::state::{AgentStatus, LeaseState, StopMode};
pub use base::with_tokens::{CreateToken, WithTokens};
pub use context::options::{AgentOptions, MemoryPressure};
pub use logins::CredentialProviders;
pub use network::pod_range;
pub use node::logs::LogOptions;
pub use node::stats::NodePage;
#[cfg(any(test, feature = "fuzzing"))]
pub use pod::fuzz::tasks as fuzz_tasks;
pub use quorate_supervisor::machine::RestartBackOff;

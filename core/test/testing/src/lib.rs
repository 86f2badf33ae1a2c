//! A control plane for each test: in memory, ready in milliseconds, with a clock that the test can move.
//!
//! It consists of the API server, the built-in controllers, the scheduler, a store in memory, and nodes on which pods only
//! report that they run. A `kube::Client` reaches it without a network, so controllers written for kube-rs run on it
//! unchanged.
//!
//! Nothing is global: thousands can run in one process. Everything that a control plane has started
//! stops when it is dropped, and nothing touches the disk or the network.
//!
//! ```
//! use k8s_openapi::api::apps::v1::Deployment;
//! use kube::api::{Api, PostParams};
//! use quorate_testing::ControlPlane;
//!
//! # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
//! let plane = ControlPlane::start().await?;
//! let deployments: Api<Deployment> = Api::default_namespaced(plane.client());
//! let web = serde_json::from_value(serde_json::json!({
//!     "metadata": { "name": "web" },
//!     "spec": {
//!         "replicas": 3,
//!         "selector": { "matchLabels": { "app": "web" } },
//!         "template": {
//!             "metadata": { "labels": { "app": "web" } },
//!             "spec": { "containers": [{ "name": "web", "image": "web:1" }] },
//!         },
//!     },
//! }))?;
//! deployments.create(&PostParams::default(), &web).await?;
//! plane.settle().await?;
//! let status = deployments.get("web").await?.status.unwrap();
//! assert_eq!(status.ready_replicas, Some(3));
//! # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
//! ```
//!
//! # Features
//!
//! - `cluster`: `ControlPlane::from_cluster`, for applications that link `quorate`.

mod builder;
#[cfg(feature = "cluster")]
mod cluster;
mod control_plane;
mod error;
mod time;

pub use builder::Builder;
pub use control_plane::ControlPlane;
pub use error::Error;
pub use quorate_server::Server;
pub use quorate_simulated::PodBehavior;

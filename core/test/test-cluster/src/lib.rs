//! A Kubernetes control plane for each test, for any version of `kube` and `k8s-openapi`.
//!
//! [`TestCluster`] runs `mini-kube test` as a child process, and hands out its kubeconfig. The cluster is in memory, has TLS
//! and RBAC, and needs no root. The program `mini-kube`, which needs Linux, must be on the path or named by `MINI_KUBE`.
//!
//! ```no_run
//! use quorate_test_cluster::TestCluster;
//! use std::process::Command;
//!
//! let cluster = TestCluster::start()?;
//! Command::new("kubectl").args(["get", "nodes"]).env("KUBECONFIG", cluster.kubeconfig()).status()?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! The cluster ends, and its files are removed, when the value is dropped or the test's process ends, even by `SIGKILL`.
//!
//! If you can use the feature `latest` of `k8s-openapi`, prefer `quorate-testing`: it needs no program, and lets the test move
//! the clock.

mod cluster;
mod error;
mod process;

pub use cluster::{TestCluster, TestClusterBuilder};
pub use error::Error;

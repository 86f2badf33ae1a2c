//! Pods as containers of stock images, without a daemon. It requires Linux 5.12 and root, if only
//! of a user namespace.
//!
//! `quorate-images` unpacks the layers, an OCI runtime such as crun or runc isolates the container,
//! and the shim of `quorate-process` holds it. So records, logs, limits and deadlines are those of
//! processes. This crate turns a task and its image into the runtime's configuration.
//!
//! ```no_run
//! use quorate_oci::{OciExecutor, OciOptions};
//! let mut options = OciOptions::default();
//! options.images.archives = Some("/opt/my-app/images".into());
//! let executor = OciExecutor::new("/var/lib/my-app/oci", options, quorate_seams::Seams::system())?;
//! # Ok::<(), quorate_executor::Error>(())
//! ```
//!
//! # Features
//!
//! - `ring`: TLS by rustls' provider for *ring*.
//! - `aws-lc-rs`: TLS by rustls' provider for AWS-LC. It wins over `ring`.

mod app_armor;
mod config;
mod executor;
mod former;
mod network;
mod options;
mod privileges;
mod requirements;
mod root_copy;
mod se_linux;
mod seccomp;
mod user;

pub use executor::OciExecutor;
#[doc(hidden)]
pub use former::Former;
pub use options::OciOptions;
pub use quorate_images::layers::ImageSources;

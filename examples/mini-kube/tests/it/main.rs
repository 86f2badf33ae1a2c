//! mini-kube from the point of view of its clients: kubectl, Helm and Python.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]
#![allow(clippy::print_stdout, reason = "a failed test shows the state of its cluster")]

mod access;
mod addresses;
mod cluster;
mod command_line;
mod credentials;
mod dev;
mod doctor;
mod envtest;
mod files;
mod forms;
mod fuse;
mod guests;
mod harness;
mod helm;
mod kills;
mod kubelet;
mod logins;
mod machines;
mod maintenance;
mod node_settings;
mod nodes;
mod oci;
mod oidc;
mod peer_tls;
mod processes;
mod python;
mod releases;
mod revocation;
mod rootless;
mod runtimes;
mod s3;
mod secrets;
mod shutdown;
mod streaming;
mod test_cluster;
mod torture;
mod trust;
mod uninstall;
mod upgrade;

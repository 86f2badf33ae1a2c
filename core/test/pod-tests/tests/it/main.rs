//! Real pods on whole clusters. These tests have a package of their own, so that those of the DNS
//! server, the pod network and the agent need not build a cluster.

#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "tests")]

mod guests;
mod names;
mod networks;

use quorate::types::ObjectKey;
use quorate_test_support::{Need, require};
use std::io::ErrorKind;
use std::net::{Ipv4Addr, UdpSocket};
use std::time::Duration;
use tokio::sync::Mutex;

const TIMEOUT: Duration = Duration::from_secs(60);

/// Held by each test with a cluster: the range of a stopped cluster may be given to another one.
static CLUSTER_LOCK: Mutex<()> = Mutex::const_new(());

fn key(name: &str) -> ObjectKey {
    ObjectKey::namespaced("default", name)
}

/// Requires the right to bind the ports of DNS and of the API.
fn low_ports() -> Option<()> {
    let bound = UdpSocket::bind((Ipv4Addr::LOCALHOST, 53));
    let is_denied = bound.is_err_and(|error| error.kind() == ErrorKind::PermissionDenied);
    require(Need::Privilege("the right to bind ports below 1024"), !is_denied)
}

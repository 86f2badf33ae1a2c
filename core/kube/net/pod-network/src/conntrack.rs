//! How long the kernel tracks a TCP connection that one side has closed.
//!
//! By default for a minute. After that nothing translates its packets, so a client that has sent its request and closed its
//! side never gets a slow answer through a Service. kube-proxy sets an hour.

use crate::sysctl;
use std::io;
use std::sync::Once;

const CLOSE_WAIT: &str = "../netfilter/nf_conntrack_tcp_timeout_close_wait";
/// In seconds. By the odd one, any process knows that this crate has set it.
const KERNELS: &str = "60";
const FOR_PODS: &str = "3601";

/// Raises the timeout, unless somebody has chosen another one.
pub(crate) fn tune() {
    // In a container it may be read-only, and pod networks work without it. Each repair tries again.
    static WARNING: Once = Once::new();
    if let Err(error) = replace(KERNELS, FOR_PODS) {
        WARNING.call_once(|| {
            tracing::warn!(%error, "cannot raise nf_conntrack_tcp_timeout_close_wait: half-closed connections to Services may end after a minute");
        });
    }
}

/// Undoes [`tune`].
pub(crate) fn restore() {
    if let Err(error) = replace(FOR_PODS, KERNELS) {
        tracing::warn!(%error, "cannot restore nf_conntrack_tcp_timeout_close_wait");
    }
}

fn replace(from: &str, to: &str) -> io::Result<()> {
    match sysctl::get(CLOSE_WAIT) {
        Ok(value) if value == from => sysctl::set(CLOSE_WAIT, to),
        _ => Ok(()),
    }
}

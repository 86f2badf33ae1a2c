//! How long the kernel tracks a TCP connection that one side has closed.
//!
//! By default for a minute. After that nothing translates its packets, so a client that has sent its request and closed its
//! side never gets a slow answer through a Service. kube-proxy sets an hour.

use crate::sysctl;

const CLOSE_WAIT: &str = "../netfilter/nf_conntrack_tcp_timeout_close_wait";
/// In seconds. By the odd one, any process knows that this crate has set it.
const KERNELS: &str = "60";
const FOR_PODS: &str = "3601";

/// Raises the timeout, unless somebody has chosen another one.
pub(crate) fn tune() {
    replace(KERNELS, FOR_PODS);
}

/// Undoes [`tune`].
pub(crate) fn restore() {
    replace(FOR_PODS, KERNELS);
}

fn replace(from: &str, to: &str) {
    if sysctl::get(CLOSE_WAIT).is_ok_and(|value| value == from) {
        // In a container it may be read-only, and pod networks work without it.
        let _ = sysctl::set(CLOSE_WAIT, to);
    }
}

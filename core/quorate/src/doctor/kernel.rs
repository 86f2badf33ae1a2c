//! The kernel's version, and what pod networks need of it.

use crate::doctor::{Check, Finding};
use quorate_agent::backend::Backend;
use quorate_pod_network::{KernelFeature, PodNetwork};
use std::fs;

/// The first version with `pidfd_open`, by which process pods are supervised.
const OLDEST: (u32, u32) = (5, 3);
/// The first version in which nftables can do the work of the service proxy.
const WITH_SERVICES: (u32, u32) = (5, 12);

pub(crate) fn check(backend: &Backend) -> Vec<Finding> {
    let release = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    let mut findings = vec![version(release.trim())];
    findings.extend(networks(backend));
    findings
}

fn version(release: &str) -> Finding {
    let mut numbers =
        release.split(|it: char| !it.is_ascii_digit()).map(|it| it.parse::<u32>().ok());
    let Some(version) = numbers.next().flatten().zip(numbers.next().flatten()) else {
        return Check::Kernel.failure("/proc does not show the kernel's version", "mount /proc");
    };
    let remedy = "install Linux 5.12 or later";
    if version < OLDEST {
        Check::Kernel.failure(format!("Linux {release} cannot run process pods"), remedy)
    } else if version < WITH_SERVICES {
        let cause = format!("on Linux {release}, all traffic of Services passes through a proxy");
        Check::Kernel.warning(cause, remedy)
    } else {
        Check::Kernel.ok(format!("Linux {release}"))
    }
}

fn networks(backend: &Backend) -> Vec<Finding> {
    if !PodNetwork::is_permitted() {
        return vec![Check::Kernel.warning(
            "pods would share the machine's network, and not reach those of other machines",
            "run as root, or with CAP_NET_ADMIN and CAP_SYS_ADMIN, or use 'mini-kube dev --rootless'",
        )];
    }
    let of_backend = match backend {
        Backend::Adaptive | Backend::HostGateway | Backend::Own(_) => None,
        Backend::WireGuard => Some(KernelFeature::WireGuard),
        Backend::Auto if KernelFeature::WireGuard.check().is_ok() => None,
        _ => Some(KernelFeature::Tun),
    };
    let needed = [KernelFeature::Bridge, KernelFeature::Veth, KernelFeature::Nat];
    let missing = needed.into_iter().chain(of_backend).filter_map(|feature| {
        let (error, modules) = (feature.check().err()?, feature.modules());
        let remedy = format!("run 'modprobe -a {modules}', or install a kernel that has this");
        Some(match of_backend == Some(feature) {
            true => Check::Kernel.failure(
                format!("the network backend does not work: {error}"),
                format!("{remedy}, or choose another backend"),
            ),
            false => Check::Kernel.failure(format!("pod networks do not work: {error}"), remedy),
        })
    });
    let missing: Vec<Finding> = missing.collect();
    if missing.is_empty() {
        return vec![Check::Kernel.ok("pods can have networks of their own")];
    }
    missing
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::doctor::Severity;

    #[test]
    fn versions_are_compared_by_their_numbers() {
        for (release, severity) in [
            ("4.18.0-553.el8_10.x86_64", Severity::Failure),
            ("5.4.0-216-generic", Severity::Warning),
            ("5.15.167.4-microsoft-standard-WSL2", Severity::Ok),
            ("6.1-rc3", Severity::Ok),
            ("", Severity::Failure),
        ] {
            assert_eq!(version(release).severity, severity, "{release}");
        }
    }
}

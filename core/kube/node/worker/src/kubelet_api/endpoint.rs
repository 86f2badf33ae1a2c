//! Where a server reaches a node. The node writes all of this about itself, so it is checked first.

use crate::kubelet_api::CERTIFICATE;
use quorate_api_client::Trust;
use quorate_kinds::Node;
use quorate_kinds::gate::{Gate, Tenant};
use quorate_reconcile::Snapshot;
use quorate_types::{ContextError, ObjectKey};
use std::net::{IpAddr, SocketAddr};
use std::sync::LazyLock;

/// What tells this machine from others. Nodes report the same file.
pub(super) static BOOT_ID: LazyLock<String> = LazyLock::new(|| {
    let text = std::fs::read_to_string("/proc/sys/kernel/random/boot_id");
    text.unwrap_or_default().trim().to_owned()
});

/// The address of a node or why that must not be dialled, and the certificate to expect.
pub(crate) fn of(
    snapshot: &Snapshot,
    node: &str,
) -> Result<(Result<SocketAddr, ContextError>, Trust), ContextError> {
    let missing = || "has not published the address that serves its pods' logs".to_owned();
    let node = snapshot.get::<Node>(&ObjectKey::cluster(node)).ok_or_else(missing)?;
    let certificate = node.metadata().annotations.get(CERTIFICATE).and_then(|it| it.parse().ok());
    let (certificate, (host, port)) =
        certificate.zip(published(&node.value)).ok_or_else(missing)?;
    let info = node.value.status.as_ref().and_then(|status| status.node_info.as_ref());
    let boot_id = info.map_or("", |info| info.boot_id.as_str());
    let is_here = boot_id == BOOT_ID.as_str();
    let address = check(host, is_here).map(|address| SocketAddr::new(address, port));
    Ok((address, Trust::Certificate(certificate)))
}

fn published(node: &Node) -> Option<(&str, u16)> {
    let status = node.status.as_ref()?;
    let port = status.daemon_endpoints.as_ref()?.kubelet_endpoint.as_ref()?.port;
    let port = u16::try_from(port).ok().filter(|port| *port != 0)?;
    let mut addresses = status.addresses.iter().flatten();
    Some((&addresses.find(|address| address.type_ == "InternalIP")?.address, port))
}

/// The address to dial. A name is refused, because it could resolve to anything.
fn check(host: &str, is_here: bool) -> Result<IpAddr, ContextError> {
    let address = Gate::parse(host).ok_or("its InternalIP is not an IP address")?.to_canonical();
    let verdict = Gate::default().connect(Tenant::privileged(""), address, &|_| false);
    verdict.map_err(|refusal| format!("its address {address} {refusal}"))?;
    if address.is_loopback() && !is_here {
        return Err(format!(
            "runs on another machine, but has the loopback address {address}: start it with an address that servers can reach"
        ).into());
    }
    Ok(address)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_not_dialled_by_name_at_a_special_address_or_at_the_loopback_of_another_machine() {
        for (host, here, elsewhere) in [
            ("192.0.2.1", true, true),
            ("2001:db8::1", true, true),
            ("127.20.1.1", true, false),
            ("127.0.0.1", true, false),
            ("::1", true, false),
            ("::ffff:127.0.0.1", true, false),
            ("0.0.0.0", false, false),
            ("169.254.0.1", false, false),
            ("fe80::1", false, false),
            ("localhost", false, false),
            ("a@192.0.2.1", false, false),
        ] {
            let passes = |is_here| check(host, is_here).is_ok();
            assert_eq!((passes(true), passes(false)), (here, elsewhere), "{host}");
        }
    }
}

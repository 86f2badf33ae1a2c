//! Keeps a copy of a running node from joining under its name, where it would run the node's pods a second time.

use crate::Error;
use crate::error::failed;
use quorate_api_client::Client;
use quorate_kinds::{Lease, Node};
use quorate_resources::Kind;
use quorate_seams::{SharedClock, timeout};
use quorate_types::{ObjectKey, Revision};
use std::net::IpAddr;
use std::time::Duration;

/// A node has to start even if no server answers. This is time to connect to a distant one, and to lose a few packets.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(12);

/// Fails if the node is ready at another address, and its lease is still being renewed. If it is not, the node has
/// moved to this address, which takes one and a half heartbeats to find out.
pub(crate) async fn check(
    client: &Client,
    name: &str,
    address: IpAddr,
    heartbeat: Duration,
    clock: &SharedClock,
) -> Result<(), Error> {
    let shown = timeout(&**clock, CONTACT_TIMEOUT, ready_at(client, name)).await.flatten();
    let Some(other) = shown.filter(|shown| *shown != address) else { return Ok(()) };
    tracing::info!(%other, "the node is registered with another address, checking that no agent runs there");
    let mut first = None;
    for _ in 0..=6 {
        if first.is_some() {
            clock.sleep(heartbeat / 4).await;
        }
        let Some(version) = lease_version(client, name).await else { continue };
        if *first.get_or_insert(version) != version {
            let reason = format!(
                "an agent at {other} is running under this name: stop that agent, or start this one with \
                 another name and an empty data directory"
            );
            return Err(failed(name, reason));
        }
    }
    Ok(())
}

/// The address of the node, if it is ready.
async fn ready_at(client: &Client, name: &str) -> Option<IpAddr> {
    let node = client.get(&Node::group_kind(), &ObjectKey::cluster(name)).await.ok()?;
    let status = node.decode::<Node>().ok()?.status?;
    status.conditions?.iter().find(|it| it.type_ == "Ready" && it.status == "True")?;
    status.addresses?.iter().find(|it| it.type_ == "InternalIP")?.address.parse().ok()
}

async fn lease_version(client: &Client, name: &str) -> Option<Revision> {
    let key = ObjectKey::namespaced("kube-node-lease", name);
    client.get(&Lease::group_kind(), &key).await.ok()?.metadata.resource_version
}

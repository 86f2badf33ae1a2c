//! Maintains the node's CSINode object, as a kubelet does. It tells the scheduler how many volumes
//! of each driver the node can have.
//!
//! Drivers that others have added stay. So does a limit that others have set for a driver that
//! specifies none.

use super::Drivers;
use super::node_info::RETRY;
use quorate_kinds::CSINode;
use quorate_kinds::k8s_openapi::api::storage::v1::{CSINodeDriver, VolumeNodeResources};
use quorate_resources::{Error, Object, OwnerReference};
use quorate_seams::timeout;
use quorate_types::ObjectKey;
use std::sync::Arc;
use std::time::Duration;

/// Timeout of one wait for the Node object, after which it is checked again.
const NODE_TIMEOUT: Duration = Duration::from_secs(3600);

impl Drivers {
    /// The drivers that have responded. A driver without its own identifier for the node uses the
    /// node's name, `node`.
    fn listed(&self, node: &str) -> Vec<CSINodeDriver> {
        let listed = self.infos().map(|(name, info)| {
            let id = if info.node_id.is_empty() { node } else { &info.node_id };
            let keys: Vec<String> = info.accessible_topology.keys().cloned().collect();
            let most = i32::try_from(info.max_volumes_per_node).unwrap_or(i32::MAX);
            CSINodeDriver {
                name,
                node_id: id.to_owned(),
                topology_keys: (!keys.is_empty()).then_some(keys),
                allocatable: (most > 0).then_some(VolumeNodeResources { count: Some(most) }),
            }
        });
        listed.collect()
    }

    /// Keeps the object up to date until the future is dropped. A node without drivers has no such
    /// object. `update_node` asks for the Node object to be written, which has the values of the topology.
    pub(crate) async fn sync_csi_node(self: Arc<Self>, update_node: impl Fn() + Send) {
        let mut changes = self.all.subscribe();
        // The sender lives as long as this does.
        drop(changes.wait_for(|all| !all.is_empty()).await);
        let (clock, (kind, key)) = (self.node.seams.clock.clone(), self.node.identity());
        let (mut failures, mut written) = (0, None);
        let cache = self.node.cache.wait_for_sync().await;
        loop {
            let node = cache.until(&clock, NODE_TIMEOUT, |known| known.object(&kind, &key)).await;
            let Some(node) = node else { continue };
            // The owner reference deletes the object together with the node.
            let wanted = (node.owner_reference(), self.listed(&key.name));
            let mut wait = self.node.options.heartbeat;
            if written.as_ref() != Some(&wanted) {
                update_node();
                match self.write_drivers(&key, &wanted.0, &wanted.1).await {
                    Ok(()) => (failures, written) = (0, Some(wanted)),
                    Err(error) => {
                        tracing::warn!(%error, "cannot write the CSINode, the node may get pods with too many volumes");
                        failures += 1;
                        wait = RETRY.ceiling(failures);
                    }
                }
            }
            timeout(&*clock, wait, changes.changed()).await;
        }
    }

    async fn write_drivers(
        &self,
        key: &ObjectKey,
        owner: &OwnerReference,
        drivers: &[CSINodeDriver],
    ) -> Result<(), Error> {
        let current = self.find::<CSINode>(key).await?;
        let mut object = match &current {
            Some(current) => current.clone(),
            None => Object::from_kind(&CSINode::default())?,
        };
        let mut spec = object.decode::<CSINode>()?.spec;
        let mut wanted = merged(spec.drivers.clone(), drivers);
        wanted.retain(|driver| !self.gone.lock().contains(&driver.name));
        if spec.drivers.iter().any(|driver| !wanted.contains(driver)) {
            // An entry is immutable: it is removed, and then added again.
            spec.drivers.retain(|driver| wanted.contains(driver));
            object.body.insert("spec".to_owned(), serde_json::to_value(&spec).unwrap_or_default());
            object = self.node.objects.update(object).await?;
        }
        spec.drivers = wanted;
        object.metadata.name.clone_from(&key.name);
        object.metadata.owner_references = vec![owner.clone()];
        object.body.insert("spec".to_owned(), serde_json::to_value(spec).unwrap_or_default());
        match current {
            Some(current) if current == object => Ok(()),
            Some(_) => self.node.objects.update(object).await.map(drop),
            None => self.node.objects.create(object).await.map(drop),
        }
    }
}

/// The listed drivers, updated with the agent's own.
fn merged(mut listed: Vec<CSINodeDriver>, reported: &[CSINodeDriver]) -> Vec<CSINodeDriver> {
    for driver in reported {
        match listed.iter_mut().find(|known| known.name == driver.name) {
            Some(known) => {
                let allocatable = driver.allocatable.clone().or(known.allocatable.take());
                *known = CSINodeDriver { allocatable, ..driver.clone() };
            }
            None => listed.push(driver.clone()),
        }
    }
    listed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn foreign_drivers_and_limits_stay_unless_overridden() {
        let driver = |name: &str, id: &str, most: Option<i32>| CSINodeDriver {
            name: name.to_owned(),
            node_id: id.to_owned(),
            allocatable: most.map(|count| VolumeNodeResources { count: Some(count) }),
            ..CSINodeDriver::default()
        };
        let listed =
            vec![driver("a", "old", Some(1)), driver("b", "old", Some(2)), driver("c", "c", None)];
        let reported =
            [driver("a", "new", None), driver("b", "new", Some(7)), driver("d", "new", None)];
        let wanted = [
            driver("a", "new", Some(1)),
            driver("b", "new", Some(7)),
            driver("c", "c", None),
            driver("d", "new", None),
        ];
        assert_eq!(merged(listed, &reported), wanted);
    }
}

//! How many volumes of a driver a node can attach, according to its CSINode.

use super::{Volumes, claims, volume_name};
use crate::{NodeInfo, PodInfo, Refusal};
use quorate_kinds::CSINode;
use quorate_resources::Typed;
use quorate_types::ObjectKey;
use std::collections::{BTreeMap, BTreeSet};

/// The largest number of volumes by driver.
pub(super) type Limits = BTreeMap<String, usize>;

/// A volume as its driver identifies it: name of the driver, and its handle for the volume.
type Attached = (String, String);

impl Volumes {
    /// Stores the limits that the drivers of a node report.
    pub(crate) fn put_limits(&mut self, node: &Typed<CSINode>) {
        let limits = node.spec.drivers.iter().filter_map(|driver| {
            let count = driver.allocatable.as_ref()?.count?;
            Some((driver.name.clone(), usize::try_from(count).unwrap_or(0)))
        });
        let (name, limits) = (&node.metadata().name, limits.collect::<Limits>());
        match limits.is_empty() {
            true => drop(self.limits.remove(name)),
            false => drop(self.limits.insert(name.clone(), limits)),
        }
    }

    /// Whether any node has a limit.
    pub(super) fn has_limits(&self) -> bool {
        !self.limits.is_empty()
    }

    /// Returns a check of whether a node can attach the pod's volumes in addition to those of its
    /// pods.
    pub(crate) fn limited(&self, pod: &PodInfo) -> impl Fn(&NodeInfo) -> Result<(), Refusal> {
        let own = if self.has_limits() { self.attached_to(pod) } else { Vec::new() };
        move |node| {
            let limits = if own.is_empty() { None } else { self.limits.get(&node.name) };
            let limit = |driver: &str| limits.and_then(|limits| limits.get(driver)).copied();
            if own.iter().all(|(driver, _)| limit(driver).is_none()) {
                return Ok(());
            }
            let there: BTreeSet<Attached> =
                node.pods.iter().flat_map(|pod| self.attached_to(pod)).collect();
            let more: BTreeSet<&Attached> =
                own.iter().filter(|volume| !there.contains(*volume)).collect();
            let is_too_many = |driver: &str| {
                let all = there.iter().chain(more.iter().copied());
                let count = all.filter(|(other, _)| other == driver).count();
                limit(driver).is_some_and(|most| count > most)
            };
            match more.iter().any(|(driver, _)| is_too_many(driver)) {
                true => Err(Refusal("node(s) exceed max volume count".to_owned())),
                false => Ok(()),
            }
        }
    }

    fn attached_to(&self, pod: &PodInfo) -> Vec<Attached> {
        claims(pod).filter_map(|claim| self.attached(&claim)).collect()
    }

    /// The volume of a claim, or the one that will be provisioned for it.
    fn attached(&self, key: &ObjectKey) -> Option<Attached> {
        let claim = self.claims.get(key)?;
        if let Some(volume) = volume_name(claim) {
            let source = self.volumes.get(volume)?.object.spec.as_ref()?.csi.as_ref()?;
            return Some((source.driver.clone(), source.volume_handle.clone()));
        }
        Some((self.class(claim)?.provisioner.clone(), key.to_string()))
    }
}

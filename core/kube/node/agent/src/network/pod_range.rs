//! Decides whether the pods and Services of a cluster have private or loopback addresses, and which.

use crate::PodAddresses;
use quorate_kinds::{Namespace, Node};
use quorate_network::{AgreedRange, CidrOptions, ClusterRange, DeclaredCidrs};
use quorate_pod_network::PodNetwork;
use quorate_resources::{Error, Kind, ObjectKey, Objects, Selector};
use quorate_seams::spawn_blocking;
use quorate_types::ContextError;

/// The privileges that network namespaces for pods require.
const PRIVILEGES_MISSING: &str = "pod networks require root, or CAP_NET_ADMIN and CAP_SYS_ADMIN";

/// Why a cluster with chosen ranges does not start without pod networks.
const NETWORKS_DISABLED: &str = "chosen or extended ranges need pods with networks of their own: enable pod networks, \
                                 or leave out --shared-network";

/// Whether pods get network namespaces of their own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PodNetworks {
    /// Pods share the network of their node.
    #[default]
    Never,
    /// If this machine allows it; otherwise no event is reported.
    IfPossible,
    /// Explicitly requested: events report if it is impossible.
    Always,
}

/// The parts of this process that use pod addresses, apart from the control plane.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AddressUsers {
    /// Nodes, and maybe the service proxy.
    Nodes,
    /// Only the service proxy.
    Services,
    /// Only parts of other processes, which check themselves what their machine allows.
    Others,
}

/// The addresses of pods and Services: private ones if pods have network namespaces of their own, and otherwise the
/// cluster's loopback addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PodRange {
    /// The default range. It is not used if other ranges were chosen.
    pub range: ClusterRange,
    /// Why pods share the network of their node although network namespaces were requested.
    pub refused: Option<String>,
    /// The ranges that were chosen or added.
    pub declared: DeclaredCidrs,
}

impl PodRange {
    /// Chooses the range, and moves objects that have addresses of another one. A new cluster gets the `chosen` ranges
    /// in place of the default ones, and an existing cluster gets them besides its ranges.
    pub async fn settle_with(
        objects: &Objects,
        loopback: ClusterRange,
        own: PodNetworks,
        users: AddressUsers,
        chosen: &CidrOptions,
    ) -> Result<Self, Error> {
        chosen.check().map_err(rejected)?;
        let mut is_fixed = DeclaredCidrs::load(objects).await?.is_fixed();
        let has_nodes = users == AddressUsers::Nodes;
        if own == PodNetworks::Never && (!chosen.is_empty() || is_fixed && has_nodes) {
            return Err(rejected(NETWORKS_DISABLED));
        }
        if !is_fixed && !chosen.is_empty() && CidrOptions::is_new(objects).await? {
            let candidates = chosen.candidates(loopback).map_err(rejected)?;
            checked(move || vacant(candidates, loopback, has_nodes))
                .await?
                .declare(objects)
                .await?;
            is_fixed = true;
        }
        let (range, refused) = match is_fixed {
            true => (loopback, None),
            false => Self::default_range(objects, loopback, own, users).await?,
        };
        if !chosen.is_empty() {
            // Whoever has chosen the ranges does not know the objects that hold them.
            chosen.extend(objects, range).await.map_err(|error| match error {
                Error::Denied { reason, .. } => rejected(reason),
                other => other,
            })?;
        }
        let settled = Self { range, refused, declared: DeclaredCidrs::load(objects).await? };
        if is_fixed && has_nodes {
            // There are no loopback addresses to fall back to.
            let (pods, declared) = (settled.node(0).map_err(rejected)?, settled.declared.clone());
            checked(move || permitted().and_then(|()| Ok(pods.try_networks(&declared)?))).await?;
        }
        Ok(settled)
    }

    /// The pod addresses of a node in the cluster's process, by its number from 0.
    ///
    /// # Errors
    /// The ranges are too small.
    pub fn node(&self, number: u8) -> Result<PodAddresses, String> {
        let subnet = self.declared.node_subnet(self.range, number)?;
        PodAddresses::new(subnet.first(), subnet.prefix())
    }

    /// Settles on the private or the loopback range. Returns it, with the reason if it is not the one that was wanted.
    async fn default_range(
        objects: &Objects,
        loopback: ClusterRange,
        own: PodNetworks,
        users: AddressUsers,
    ) -> Result<(ClusterRange, Option<String>), Error> {
        let agreed = AgreedRange::read(objects.store()).await?.get();
        let agreed = agreed.filter(|range| !range.is_loopback() && range.loopback() == loopback);
        let mut wanted = agreed.into_iter().chain(loopback.private());
        let found = match (own, users) {
            (PodNetworks::Never, _) => Ok(loopback),
            (_, AddressUsers::Nodes) => {
                let ranges: Vec<ClusterRange> = wanted.collect();
                let tried =
                    spawn_blocking(move || possible(&ranges).map_err(|it| it.to_string())).await;
                tried.unwrap_or_else(|| Err("the check panicked, see the log".to_owned()))
            }
            (PodNetworks::IfPossible, AddressUsers::Services) if agreed.is_none() => Ok(loopback),
            (PodNetworks::IfPossible, AddressUsers::Others) if agreed.is_none() => {
                match reason_for_loopback(objects).await? {
                    Some(reason) => Err(reason.to_owned()),
                    None => first_vacant(wanted),
                }
            }
            _ if agreed.is_none() => first_vacant(wanted),
            _ => wanted.next().ok_or_else(String::new),
        };
        let (range, refused) = found.map_or_else(|it| (loopback, Some(it)), |range| (range, None));
        match &refused {
            Some(reason) if own == PodNetworks::Always => {
                tracing::warn!(reason, "pods do not get networks of their own");
            }
            Some(reason) => tracing::info!(reason, "pods share the network of their nodes"),
            None => {}
        }
        AgreedRange::settle_on(objects, range).await?;
        Ok((range, refused))
    }
}

fn rejected(message: impl std::fmt::Display) -> Error {
    let (kind, key) = (Namespace::group_kind(), ObjectKey::cluster("default"));
    Error::Rejected { kind, key, code: 422, message: format!("address ranges: {message}") }
}

/// Runs a check that blocks.
async fn checked<T: Send + 'static>(
    check: impl FnOnce() -> Result<T, ContextError> + Send + 'static,
) -> Result<T, Error> {
    let outcome = spawn_blocking(check).await;
    outcome.unwrap_or_else(|| Err("the check panicked, see the log".into())).map_err(rejected)
}

fn permitted() -> Result<(), ContextError> {
    match PodAddresses::may_have_networks() {
        true => Ok(()),
        false => Err(format!("chosen ranges need pod networks, and {PRIVILEGES_MISSING}").into()),
    }
}

/// The first candidate whose ranges nothing else on this machine uses. They cannot be replaced later. A process that
/// runs no nodes needs no more than that, and may be unable to tell.
fn vacant(
    candidates: Vec<DeclaredCidrs>,
    loopback: ClusterRange,
    has_nodes: bool,
) -> Result<DeclaredCidrs, ContextError> {
    if has_nodes {
        permitted()?;
    }
    let mut refused = String::new();
    for declared in candidates {
        let pods = declared.node_subnet(loopback, 0)?;
        let cidrs = declared.around(pods);
        let tried = PodNetwork::open_in(pods, &cidrs).and_then(|network| {
            let routed = network.set_cidrs(&cidrs);
            routed.and(network.close())
        });
        match tried {
            Err(error @ quorate_pod_network::Error::Routed { .. }) => {
                refused = format!("{error}: choose other addresses");
            }
            Err(error) if has_nodes => return Err(ContextError::wrap(error)),
            _ => return Ok(declared),
        }
    }
    Err(refused.into())
}

/// Why a cluster without nodes in this process keeps loopback addresses, unless private ones were explicitly requested.
async fn reason_for_loopback(objects: &Objects) -> Result<Option<&'static str>, Error> {
    // Nodes on this machine probably have the same privileges.
    if !PodAddresses::may_have_networks() {
        return Ok(Some(PRIVILEGES_MISSING));
    }
    let nodes = objects.list(&Node::group_kind(), None, &Selector::default()).await?;
    Ok((!nodes.items.is_empty()).then_some("nodes with loopback addresses have already joined"))
}

/// The first range that this machine does not route elsewhere, or what is in the way of each. Blocks briefly.
fn first_vacant(ranges: impl Iterator<Item = ClusterRange>) -> Result<ClusterRange, String> {
    let mut conflicts = Vec::new();
    for range in ranges {
        match PodNetwork::check_vacant(&range.cidrs()) {
            Err(error @ quorate_pod_network::Error::Routed { .. }) => {
                conflicts.push(error.to_string());
            }
            _ => return Ok(range),
        }
    }
    Err(format!(
        "{}: create the cluster with --cluster-cidr and --service-cidr",
        conflicts.join("; ")
    ))
}

/// The first range for which this machine allows network namespaces, or the reason why it allows none.
fn possible(ranges: &[ClusterRange]) -> Result<ClusterRange, ContextError> {
    if !PodAddresses::may_have_networks() {
        return Err(PRIVILEGES_MISSING.into());
    }
    first_vacant(ranges.iter().copied())?;
    let mut refused = String::new();
    for range in ranges {
        let pods = PodAddresses::new(range.node_subnet(0), 24);
        match pods.and_then(|pods| pods.try_networks(&DeclaredCidrs::default())) {
            Ok(()) => return Ok(*range),
            Err(reason) => refused = reason,
        }
    }
    Err(refused.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_seams::Seams;
    use quorate_store::{MemoryStore, SharedStore};
    use std::sync::Arc;

    #[tokio::test]
    async fn private_addresses_are_agreed_in_the_store() {
        let seams = Seams::system();
        let store: SharedStore = MemoryStore::new(seams.clock.clone());
        let objects = Objects::new(store.clone(), Arc::new(quorate_kinds::registry()), seams);
        let loopback = ClusterRange::new(20);
        let own = PodNetworks::Always;
        let users = AddressUsers::Others;
        assert_eq!(AgreedRange::read(&store).await.unwrap().get(), None);
        let chosen = CidrOptions::default();
        let after = PodRange::settle_with(&objects, loopback, own, users, &chosen).await.unwrap();
        assert!(!after.range.is_loopback() && after.refused.is_none(), "{after:?}");
        assert_eq!(AgreedRange::read(&store).await.unwrap().get(), Some(after.range));
    }
}

//! The address ranges that a server is started with, and how they become those of its cluster.

use crate::ipam::cidr_rules::{NEEDS_POD_NETWORKS, check_apart, check_pod_range, check_usable};
use crate::ipam::cidrs::{self, DEFAULT_MASK_SIZE, MASK_SIZE, PODS};
use crate::{ClusterRange, DeclaredCidrs};
use quorate_pod_network::{ClusterCidrs, Subnet};
use quorate_resources::{Error, GroupKind, Object, Objects};
use quorate_store::RangeRequest;
use serde_json::json;

/// The sizes of a node's subnet: from 13 to 65,533 pods.
const MASK_SIZES: std::ops::RangeInclusive<u8> = 16..=28;
/// The longest prefix of a range with addresses for Services.
const MAX_SERVICE_PREFIX: u8 = 30;

/// The ranges of pods and Services, in place of the default ones.
///
/// A new cluster gets exactly these ranges. An existing cluster keeps those that it has, and gets
/// the others in addition. Both need pods with networks of their own.
///
/// ```
/// use quorate_network::CidrOptions;
/// let cidrs = CidrOptions::default()
///     .cluster_cidr("10.64.0.0/11".parse()?)
///     .service_cidr("10.96.0.0/12".parse()?);
/// assert_eq!(cidrs.check(), Ok(()));
/// # Ok::<(), String>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CidrOptions {
    pods: Vec<Subnet>,
    services: Vec<Subnet>,
    mask_size: Option<u8>,
}

impl CidrOptions {
    /// Adds a range from which nodes get the subnets of their pods.
    #[must_use]
    pub fn cluster_cidr(mut self, range: Subnet) -> Self {
        self.pods.push(range);
        self
    }

    /// Adds a range from which Services get their addresses.
    #[must_use]
    pub fn service_cidr(mut self, range: Subnet) -> Self {
        self.services.push(range);
        self
    }

    /// The prefix length of each node's subnet, from 16 to 28; 24 by default. It cannot be changed
    /// after the cluster's first start.
    #[must_use]
    pub fn node_cidr_mask_size(self, bits: u8) -> Self {
        Self { mask_size: Some(bits), ..self }
    }

    /// Whether nothing is chosen.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Checks what does not depend on the cluster or the machine.
    ///
    /// # Errors
    /// Why no cluster can have these ranges.
    pub fn check(&self) -> Result<(), String> {
        if let Some(bits) = self.mask_size.filter(|bits| !MASK_SIZES.contains(bits)) {
            let (min, max) = MASK_SIZES.into_inner();
            return Err(format!("the node CIDR mask size is {bits}: choose {min} to {max}"));
        }
        for (at, range) in self.pods.iter().copied().enumerate() {
            check_pod_range(range, self.mask_size.unwrap_or(*MASK_SIZES.end()))?;
            check_apart(range, self.pods[..at].iter().chain(&self.services))?;
        }
        if let Some(range) = self.services.iter().find(|it| it.prefix() > MAX_SERVICE_PREFIX) {
            return Err(format!("{range} has no addresses for Services: choose a larger range"));
        }
        self.services.iter().copied().try_for_each(check_usable)
    }

    /// Whether a cluster can still get other ranges in place of its default ones: nothing has an
    /// address yet.
    ///
    /// # Errors
    /// The store does not answer.
    pub async fn is_new(objects: &Objects) -> Result<bool, Error> {
        for kind in ["Node", "Service"] {
            let all = objects.key_range(&GroupKind::new("", kind), None)?;
            if !objects.store().range(RangeRequest::new(all).limit(1)).await?.kvs.is_empty() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// What a new cluster with this range on its machine may declare, best first. Where nothing is
    /// chosen, it gets half of one of the private ranges that belong to `loopback`.
    ///
    /// # Errors
    /// Why there is nothing.
    pub fn candidates(&self, loopback: ClusterRange) -> Result<Vec<DeclaredCidrs>, String> {
        let complete = |default: ClusterCidrs| {
            let pods = self.pods.first().unwrap_or(&default.pods()[0]);
            let services = self.services.first().unwrap_or(&default.services()[0]);
            let first = ClusterCidrs::new(*pods, *services)?;
            let all = self.pods.iter().copied().fold(first, ClusterCidrs::with_pods);
            let has_all = self.pods.iter().all(|range| all.pods().contains(range))
                && self.services.iter().all(|range| check_apart(*range, all.pods()).is_ok());
            has_all.then(|| DeclaredCidrs::new(all, self.mask_size))
        };
        let mut all: Vec<_> = loopback.private().filter_map(|it| complete(it.cidrs())).collect();
        all.dedup();
        let Some(fixed) = all.first().and_then(|first| first.fixed.as_ref()) else {
            let reason = "the chosen range overlaps the default one of the other kind: choose both the cluster \
                          CIDR and the service CIDR";
            return Err(reason.to_owned());
        };
        let mask_size = self.mask_size.unwrap_or(DEFAULT_MASK_SIZE);
        fixed.pods().iter().try_for_each(|range| check_pod_range(*range, mask_size))?;
        Ok(all)
    }

    /// Adds the ranges that a cluster lacks. `default` is its default range.
    ///
    /// # Errors
    /// [`Error::Denied`] if the cluster cannot have them, or the store does not answer.
    pub async fn extend(&self, objects: &Objects, default: ClusterRange) -> Result<(), Error> {
        loop {
            match self.extend_once(objects, default).await {
                // Another server has been started with the same options.
                Err(error) if error.is_conflict() => {}
                outcome => return outcome,
            }
        }
    }

    async fn extend_once(&self, objects: &Objects, default: ClusterRange) -> Result<(), Error> {
        let mut namespace = objects.get(&cidrs::namespace_kind(), &cidrs::namespace_key()).await?;
        let declared = DeclaredCidrs::of(Some(&namespace), cidrs::service_cidrs(objects).await?);
        let present = declared.extend(declared.first(default));
        if present.is_loopback() {
            return Err(Error::denied(&namespace, NEEDS_POD_NETWORKS));
        }
        let lacking = |wanted: &[Subnet], present: &[Subnet]| -> Vec<Subnet> {
            let lacks = |range: &Subnet| !present.iter().any(|other| other.covers(*range));
            wanted.iter().copied().filter(lacks).collect()
        };
        let pods = lacking(&self.pods, present.pods());
        let mask_size = self.mask_size.filter(|bits| *bits != declared.mask_size());
        if !pods.is_empty() || mask_size.is_some() {
            let annotations = &mut namespace.metadata.annotations;
            annotations.insert(PODS.to_owned(), cidrs::text(&[present.pods(), &pods].concat()));
            annotations.extend(mask_size.map(|bits| (MASK_SIZE.to_owned(), bits.to_string())));
            objects.update(namespace).await?;
            let (added, kept) = (cidrs::text(&pods), cidrs::text(present.pods()));
            tracing::warn!(
                added,
                kept,
                "the cluster exists: its ranges of pods are extended, not replaced"
            );
        }
        for range in lacking(&self.services, present.services()) {
            let name = range.to_string().replace(['.', '/'], "-");
            let object = Object::from_value(json!({
                "apiVersion": "networking.k8s.io/v1", "kind": "ServiceCIDR",
                "metadata": { "name": name }, "spec": { "cidrs": [range.to_string()] },
            }));
            let object = object
                .map_err(|error| Error::Malformed { what: name, message: error.to_string() })?;
            match objects.create(object).await {
                Err(error) if !error.is_already_exists() => return Err(error),
                _ => {}
            }
            let kept = cidrs::text(present.services());
            tracing::warn!(added = %range, kept, "the cluster's ranges of Services are extended");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;

//! Whether the machine already routes the addresses of pods and Services elsewhere.

use crate::doctor::{Check, Finding};
use quorate_network::{CidrOptions, ClusterCidrs, ClusterRange, RangeRegistry};
use quorate_pod_network::{Error, PodNetwork};
use std::path::Path;

const REMEDY: &str = "narrow that route, or create the cluster with a --cluster-cidr and a --service-cidr that no machine uses";

pub(crate) fn check(data_dir: &Path, chosen: &CidrOptions) -> Finding {
    let Some(default) = default_range(data_dir) else {
        return Check::Ranges
            .failure("other clusters have all ranges of this machine", "uninstall one");
    };
    let candidates = match chosen.check().and_then(|()| chosen.candidates(default)) {
        Ok(candidates) => candidates,
        Err(reason) => {
            return Check::Ranges
                .failure(reason, "choose another --cluster-cidr or --service-cidr");
        }
    };
    let mut conflicts = Vec::new();
    for cidrs in candidates.iter().filter_map(|declared| declared.resolve([])) {
        match PodNetwork::check_vacant(&cidrs) {
            Ok(()) if conflicts.is_empty() => {
                return Check::Ranges.ok(format!("no other route overlaps {}", list(&cidrs)));
            }
            Ok(()) => {
                let cause = format!(
                    "{}; a cluster that is created here takes {}",
                    conflicts.join("; "),
                    list(&cidrs)
                );
                return Check::Ranges.warning(cause, format!("for any other cluster, {REMEDY}"));
            }
            Err(error @ Error::Routed { .. }) => conflicts.push(error.to_string()),
            Err(error) => return Check::Ranges.skipped(error.to_string()),
        }
    }
    conflicts.dedup();
    Check::Ranges.failure(conflicts.join("; "), REMEDY)
}

/// The range of the cluster in this directory, or the one that a new cluster would get.
fn default_range(data_dir: &Path) -> Option<ClusterRange> {
    let registry = RangeRegistry::shared();
    let dir = data_dir.canonicalize().unwrap_or_else(|_| data_dir.to_owned());
    let own = registry.entries().into_iter().find(|entry| entry.owner.file.starts_with(&dir));
    own.map(|entry| entry.range).or_else(|| ClusterRange::all().find(|it| registry.is_free(*it)))
}

fn list(cidrs: &ClusterCidrs) -> String {
    cidrs.all().map(|range| range.to_string()).collect::<Vec<_>>().join(" and ")
}

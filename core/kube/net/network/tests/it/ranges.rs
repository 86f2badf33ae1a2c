//! Clusters that share the registry of ranges, but not a network namespace.

use super::machine::{Host, on_machine};
use quorate_network::{ClusterRange, RangeClaim, RangeOwner, RangeRegistry};
use quorate_seams::SystemClock;

#[test]
fn a_range_is_not_claimed_again_from_another_network_namespace() {
    on_machine(|| {
        let root = tempfile::tempdir().unwrap();
        let registry = RangeRegistry::at(root.path().join("registry"));
        // As at a cluster's first start, the file does not exist yet, so its entry is not valid.
        let owner = RangeOwner { file: root.path().join("data/cluster.json"), cluster: None };
        let held = claim(&registry, &owner, None);
        let range = held.range();
        assert_eq!(registry.entries(), []);

        let elsewhere = registry.clone();
        let other = Host::run(move || elsewhere.claim_for_process().unwrap().range());
        assert_ne!(other.unwrap().ended(), range);

        drop(held);
        let again = Host::run(move || claim(&registry, &owner, Some(range)).range());
        assert_eq!(again.unwrap().ended(), range, "the lock ends with the claim");
    });
}

fn claim(registry: &RangeRegistry, owner: &RangeOwner, wanted: Option<ClusterRange>) -> RangeClaim {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async { registry.claim(&SystemClock::shared(), owner, wanted).await }).unwrap()
}

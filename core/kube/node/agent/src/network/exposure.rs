//! Says in the Node object whether other nodes reach the machine's programs through the pod network.

use crate::context::NodeContext;
use quorate_pod_network::PodNetwork;

const CONDITION: &str = "MachinePortsClosed";

/// Updates the condition of a node to which other machines have a route. Blocks briefly.
pub(super) fn report(node: &NodeContext, network: &PodNetwork) {
    let fault = fault(network);
    if fault.is_some() && node.conditions.lock().get(CONDITION) != Some(&fault) {
        tracing::warn!(fault, "this machine is open to the pods of other nodes");
    }
    node.set_condition(CONDITION, fault);
}

/// What is exposed and why, unless the kernel has the rules that prevent it.
fn fault(network: &PodNetwork) -> Option<String> {
    if network.limits_exposure() {
        return None;
    }
    let reason = network.egress_error().unwrap_or("the nftables rules that prevent it are missing");
    Some(format!(
        "other nodes and their pods reach every program that listens on all addresses of this machine: {reason}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_pod_network::Subnet;
    use quorate_test_support::netns::on_machine;
    use std::collections::BTreeSet;

    #[test]
    fn a_machine_is_reported_as_open_until_it_has_the_rules() {
        on_machine(|| {
            let network = PodNetwork::open(Subnet::new([10, 77, 1, 0].into(), 24)).unwrap();
            assert!(fault(&network).unwrap().contains("reach every program"));
            network.expose_only([192, 168, 7, 1].into(), &BTreeSet::new()).unwrap();
            assert_eq!(fault(&network), None);
            network.close().unwrap();
        });
    }
}

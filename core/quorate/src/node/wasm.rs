//! Pods as WebAssembly.

use super::context::{ExecutorFactory, executor_factory};
use crate::{BlobStore, Error};
use quorate_wasm::{Network, WasmExecutor, WasmOptions};
use std::sync::Arc;

/// The factory of WebAssembly executors; `nodes` is the number of nodes in this process. Guests can only connect to the
/// pods and Services of the cluster.
pub(super) fn factory(nodes: u8) -> ExecutorFactory {
    // Each instance reserves 4 GiB of address space, and a process has 128 TiB.
    let pool = (8192 / u32::from(nodes.max(1))).min(1024);
    executor_factory(move |context| {
        let failed = |reason| Error::Node { node: context.name.clone(), reason };
        let mut options = WasmOptions::new(context.dir.join("wasm"));
        options.node.clone_from(&context.name);
        options.pool = pool;
        options.blobs = context.store.clone().map(|store| Arc::new(BlobStore::new(store)) as _);
        let outbound: Result<Vec<_>, _> =
            cluster_subnets(context.address).iter().map(|end| end.parse()).collect();
        options.network = Network { outbound: outbound.map_err(failed)?, inbound: false };
        let executor = WasmExecutor::open(options, context.seams.clone());
        Ok(executor.map_err(|error| Error::node(&context.name, &error))?)
    })
}

/// The addresses of the cluster's pods and Services: the node's /16 without its first /24, where the store's members
/// listen.
fn cluster_subnets(node: std::net::Ipv4Addr) -> Vec<String> {
    let [first, second, ..] = node.octets();
    let subnet = |bits: u32| format!("{first}.{second}.{}.0/{bits}:*", 1 << (24 - bits));
    (17..=24).map(subnet).collect()
}

#[cfg(test)]
mod tests {
    use super::cluster_subnets;

    #[test]
    fn guests_reach_pods_and_services_but_no_member() {
        let expected = ["128.0/17", "64.0/18", "32.0/19", "16.0/20", "8.0/21", "4.0/22", "2.0/23"];
        let mut expected = expected.map(|end| format!("127.77.{end}:*")).to_vec();
        expected.push("127.77.1.0/24:*".to_owned());
        assert_eq!(cluster_subnets([127, 77, 3, 1].into()), expected);
    }
}

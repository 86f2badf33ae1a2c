//! Lets a node that has run inside a cluster of one process go on as a client of the API.

use crate::kubelet_api::CERTIFICATE;
use quorate_kinds::{Lease, Node};
use quorate_resources::{DeleteOptions, Error, Kind, Objects};
use quorate_types::ObjectKey;

/// Frees the name of such a node, which servers otherwise keep for their own agent. The caller has the node's
/// directory, so no other agent runs under this name. Does nothing for any other node.
pub async fn adopt_node(objects: &Objects, name: &str) -> Result<(), Error> {
    loop {
        let mut node = match objects.get(&Node::group_kind(), &ObjectKey::cluster(name)).await {
            Err(error) if error.is_not_found() => return Ok(()),
            node => node?,
        };
        if node.metadata.annotations.contains_key(CERTIFICATE) {
            return Ok(());
        }
        // The node has a new address. With a lease, it would first make sure that nobody renews that.
        let lease = ObjectKey::namespaced("kube-node-lease", name);
        match objects.delete(&Lease::group_kind(), &lease, DeleteOptions::default()).await {
            Err(error) if !error.is_not_found() => return Err(error),
            _ => {}
        }
        node.metadata.annotations.insert(CERTIFICATE.to_owned(), String::new());
        match objects.update(node).await {
            Err(error) if error.is_conflict() => {}
            updated => return updated.map(drop),
        }
    }
}

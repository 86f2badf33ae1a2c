//! Servers that join with a token, for the tests about them.

use crate::read;
use quorate::member::Role;
use quorate::store::{RangeRequest, Txn};
use quorate::{Cluster, ClusterBuilder};
use std::path::Path;

/// A host with a port, after which two more ports are free.
pub(crate) fn host() -> String {
    quorate_seams::unused_loopback(3).unwrap()[0].to_string()
}

/// A server without controllers at a new address.
pub(crate) fn server(dir: &Path, name: &str) -> ClusterBuilder {
    Cluster::builder().data_dir(dir.join(name)).bare().server_name(name).advertise(host())
}

pub(crate) fn joining(builder: ClusterBuilder, cluster: &Cluster) -> ClusterBuilder {
    builder.join(cluster.api_url(), &cluster.server_token().unwrap())
}

/// The names of the members, with a question mark behind those that do not vote.
pub(crate) async fn members(cluster: &Cluster) -> Vec<String> {
    cluster.store().range(RangeRequest::key("key")).await.unwrap();
    let members = cluster.maintenance().members().await.into_iter();
    let mut names: Vec<_> =
        members.map(|it| it.name + if it.role == Role::Voter { "" } else { "?" }).collect();
    names.sort();
    names
}

/// Writes through one server, and reads through another.
pub(crate) async fn replicates(from: &Cluster, to: &Cluster, value: &'static str) {
    crate::eventually("a write", async || from.store().txn(Txn::put("key", value)).await.is_ok())
        .await;
    assert_eq!(read(to).await, value);
}

//! A backup: the whole cluster in one file, and a new cluster that is restored from it.
//!
//! Shows: what to do once a day, from the cluster's own program or from elsewhere, and a restored cluster with another
//! number of members. The page `docs/operations/recovery.md` has more.

#![allow(clippy::print_stdout, reason = "an example speaks to a person")]

use quorate::kinds::ConfigMap;
use quorate::prelude::*;
use quorate::{AdminClient, ServeOptions};

const NOTE: &str = "
apiVersion: v1
kind: ConfigMap
metadata: {name: note}
data: {text: water the plants}
";

/// Once a day, for example, with another file each time.
async fn look_after(cluster: &Cluster, backup: &str) -> quorate::Result<()> {
    let maintenance = cluster.maintenance();
    for size in maintenance.sizes().await? {
        if size.bytes > size.quota / 2 {
            println!("member {} uses {} of {} bytes", size.member, size.bytes, size.quota);
        }
    }
    maintenance.backup(backup).await?;
    Ok(())
}

/// From any machine with a copy of the kubeconfig. Gives the size in bytes.
async fn back_up(kubeconfig: &str) -> quorate::Result<u64> {
    AdminClient::open(kubeconfig)?.backup("monday.backup").await
}

/// A new cluster, here with three members, from the backup of one with any number.
async fn restore(backup: &str) -> quorate::Result<Cluster> {
    let builder = Cluster::builder().data_dir("restored").members(3);
    builder.offline().restore(backup).await?.start().await
}

#[quorate::main]
async fn main() -> quorate::Result<()> {
    let api = ServeOptions::new("127.0.0.1:0").tls();
    let cluster = Cluster::builder().data_dir("data").serve(api).start().await?;
    cluster.load("note.yaml", NOTE).await?;
    look_after(&cluster, "sunday.backup").await?;
    back_up("data/kubeconfig").await?;
    cluster.shutdown().await?;
    println!("backed up a cluster of one member");

    let cluster = restore("monday.backup").await?;
    let notes = Api::<ConfigMap>::new(cluster.objects().clone(), Some("default"));
    let note = notes.get("note").await?;
    println!("restored to three members: {:?}", note.data.as_ref().and_then(|it| it.get("text")));
    cluster.shutdown().await
}

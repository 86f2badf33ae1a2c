//! A cluster for several people: TLS, users by certificate, service accounts, and roles for them.
//!
//! Shows: the API server with TLS, and a service account that may only read. The page
//! `docs/operations/api-server.md` explains it.

#![allow(clippy::print_stdout, reason = "an example speaks to a person")]

use quorate::ServeOptions;
use quorate::prelude::*;

/// A service account that may read everything in the namespace `default`, except Secrets.
const READER: &str = "
apiVersion: v1
kind: ServiceAccount
metadata: {name: reader}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: reader}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
subjects: [{kind: ServiceAccount, name: reader, namespace: default}]
";

#[quorate::main]
async fn main() -> quorate::Result<()> {
    let api = ServeOptions::new("127.0.0.1:0").tls().cluster_name("shop");
    let cluster = Cluster::builder().data_dir("data").serve(api).start().await?;
    for applied in cluster.load("reader.yaml", READER).await? {
        println!("{} {}", applied.object.kind, applied.object.metadata.name);
    }
    println!("try: KUBECONFIG=data/kubeconfig kubectl create token reader");
    cluster.run_until_signal().await
}

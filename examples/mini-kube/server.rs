//! Runs one server of a cluster with several processes: a member of the store, a control plane, and
//! the API. The leader runs the controllers and the scheduler; all servers serve the API.

use crate::arguments::Server;
use crate::{announce, network};
use quorate::member::net::TlsOptions;
use quorate::{ClusterBuilder, Peers, Result};

pub(crate) async fn run(options: &Server) -> Result<()> {
    let cluster = builder(options)?.start().await?;
    let url = cluster.api_url().unwrap_or_default();
    let text = format!(
        "mini-kube serves {url}\nexport KUBECONFIG={}\n\
         add a node: mini-kube agent --server {url} --token-file {} --name NAME\n\
         dashboard: {url}/dashboard/\n{}",
        options.common.kubeconfig().display(),
        options.common.data_dir.join("join-token").display(),
        network(&cluster)
    );
    announce(cluster.run_until_signal(), &text).await
}

pub(crate) fn builder(options: &Server) -> Result<ClusterBuilder> {
    let mut peers = Peers::new(&options.name, options.peers());
    if options.peer_ca.is_some() {
        peers = peers.tls(TlsOptions {
            cert_file: options.peer_cert.clone(),
            key_file: options.peer_key.clone(),
            trusted_ca_file: options.peer_ca.clone(),
            ..TlsOptions::default()
        });
    }
    if options.join {
        peers = peers.join();
    }
    let api = options.common.api(options.listen).tls();
    // Agents run the pods and the service proxy.
    Ok(options.common.builder()?.peers(peers).proxy(None).serve(api))
}

//! Runs one server of a cluster with several processes: a member of the store, a control plane, and
//! the API. The leader runs the controllers and the scheduler; all servers serve the API.

use crate::arguments::{Join, Server};
use crate::{announce, network};
use quorate::member::net::TlsOptions;
use quorate::{ClusterBuilder, Peers, Result};
use std::net::Ipv4Addr;

const API_PORT: u16 = 6443;

pub(crate) async fn run(options: &Server) -> Result<()> {
    let cluster = builder(options)?.start().await?;
    let url = cluster.api_url().unwrap_or_default();
    let servers = cluster.server_token().map(|_| {
        let file = options.common.data_dir.join("server-token");
        format!(
            "add a server: mini-kube server --join {url} --token-file {} --data-dir DIR\n",
            file.display()
        )
    });
    let text = format!(
        "mini-kube serves {url}\nexport KUBECONFIG={}\n\
         {}add a node: mini-kube agent --server {url} --token-file {} --name NAME\n\
         dashboard: {url}/dashboard/\n{}",
        options.common.kubeconfig().display(),
        servers.unwrap_or_default(),
        options.common.data_dir.join("join-token").display(),
        network(&cluster)
    );
    announce(cluster.run_until_signal(), &text).await
}

pub(crate) fn builder(options: &Server) -> Result<ClusterBuilder> {
    let mut builder = options.common.builder()?.ports(options.common.ports(&options.node));
    if !options.is_joinable() {
        let listen = options.listen.unwrap_or_else(|| (Ipv4Addr::LOCALHOST, API_PORT).into());
        // Agents run the pods and the service proxy.
        return Ok(builder
            .peers(peers(options))
            .proxy(None)
            .serve(options.common.api(listen).tls()));
    }
    let advertised =
        options.advertise.as_deref().and_then(|it| it.rsplit_once(':')?.1.parse().ok());
    let listen = options
        .listen
        .unwrap_or_else(|| (Ipv4Addr::UNSPECIFIED, advertised.unwrap_or(API_PORT)).into());
    builder = builder.joinable().serve(options.common.api(listen));
    builder = options.advertise.iter().fold(builder, ClusterBuilder::advertise);
    builder = options.name.iter().fold(builder, ClusterBuilder::server_name);
    if options.peers.is_some() {
        builder = builder.peers(peers(options));
    }
    if let Some(Join::Servers(urls)) = &options.join {
        builder = builder.join(urls, &options.token()?);
    }
    Ok(match options.disable_agent {
        true => builder.proxy(None),
        false => options.node.configure(builder.agents(1)),
    })
}

fn peers(options: &Server) -> Peers {
    let mut peers = Peers::new(options.name(), options.peers());
    if options.peer_ca.is_some() {
        peers = peers.tls(TlsOptions {
            cert_file: options.peer_cert.clone(),
            key_file: options.peer_key.clone(),
            trusted_ca_file: options.peer_ca.clone(),
            ..TlsOptions::default()
        });
    }
    if options.peer_plaintext {
        peers = peers.plaintext();
    }
    if options.join == Some(Join::Added(true)) { peers.join() } else { peers }
}

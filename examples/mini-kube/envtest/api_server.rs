//! A cluster in memory, served as kube-apiserver's flags say. It begins with the namespaces, roles and the Service that
//! kube-apiserver makes by itself: tests count on finding nothing else.

use super::{Flags, access};
use quorate::kinds::Namespace;
use quorate::network::{ClusterCidrs, DeclaredCidrs, Subnet};
use quorate::resources::{Object, ObjectKey, Objects};
use quorate::server::{Api, Server, ServerOptions};
use quorate::types::ErrorContext;
use quorate::{Cluster, Error, Result, json};
use tokio::net::TcpListener;

/// Flags that envtest passes by default, and that need no effect.
const NEEDLESS_FLAGS: [&str; 5] = [
    "advertise-address",
    "allow-privileged",
    "etcd-servers",
    "insecure-port",
    "service-account-key-file",
];
/// Admission plugins of Kubernetes that are always in effect.
const FIXED_PLUGINS: [&str; 6] = [
    "MutatingAdmissionPolicy",
    "MutatingAdmissionWebhook",
    "NamespaceLifecycle",
    "PodSecurity",
    "ValidatingAdmissionPolicy",
    "ValidatingAdmissionWebhook",
];

pub(super) async fn run(mut flags: Flags, simulated_nodes: Option<u32>) -> Result<()> {
    // First, so that envtest's health check waits for its answer instead of trying again later.
    let listener = listen(&mut flags).await?;
    let clients = flags.take_file("client-ca-file")?;
    let tls = access::tls(&mut flags, clients.as_deref())?;
    let builder = match simulated_nodes {
        Some(count) => {
            Cluster::builder().disable(quorate::Component::ServiceProxy).simulated_nodes(count)
        }
        None => Cluster::builder().bare(),
    };
    let cluster = builder.start().await?;
    let mut objects = with_plugins(&mut flags, cluster.objects().clone());
    if simulated_nodes.is_none() {
        // In Kubernetes, it is a controller that gives nodes their ranges.
        objects = objects.without_plugin("NodeAddresses").unwrap_or(objects);
    }
    if let Some(range) =
        flags.take_list("service-cluster-ip-range").iter().find(|it| !it.contains(':'))
    {
        declare_services(&objects, range.parse()?).await?;
    }
    create_first_objects(&objects, listener.local_addr()?.port()).await?;
    let access = access::authentication(&mut flags, &objects, clients.as_deref())?;
    let access = access::authorization(&mut flags, &objects, access).await?;
    for name in flags.remaining().filter(|name| !NEEDLESS_FLAGS.contains(name)) {
        warn_of(&format!("--{name}"));
    }
    let api = Api::new(objects).with_cache(cluster.cache().clone()).with_access(access);
    let _server = Server::on(api.clone(), listener, ServerOptions::new().tls(tls))?;
    let aggregator = async {
        api.run_aggregator().await;
        Ok::<(), Error>(())
    };
    cluster.run_until(aggregator).await
}

async fn listen(flags: &mut Flags) -> Result<TcpListener> {
    let host = flags.take("bind-address").unwrap_or_else(|| "127.0.0.1".to_owned());
    let port = flags.take("secure-port").map_or(Ok(6443), |port| port.parse::<u16>());
    let port = port.context("--secure-port").map_err(Error::other)?;
    let bound = TcpListener::bind((host.as_str(), port)).await;
    bound.context(format!("cannot listen on port {port} of {host}")).map_err(Error::other)
}

fn with_plugins(flags: &mut Flags, mut objects: Objects) -> Objects {
    for name in flags.take_list("enable-admission-plugins") {
        if objects.without_plugin(&name).is_none() && !FIXED_PLUGINS.contains(&name.as_str()) {
            warn_of(&format!("--enable-admission-plugins={name}"));
        }
    }
    for name in flags.take_list("disable-admission-plugins") {
        match objects.without_plugin(&name) {
            Some(others) => objects = others,
            None => warn_of(&format!("--disable-admission-plugins={name}")),
        }
    }
    objects
}

/// Gives Services this range, and pods one that does not overlap it. No packet is sent to either.
async fn declare_services(objects: &Objects, services: Subnet) -> Result<()> {
    let pods = [[10, 244, 0, 0], [172, 20, 0, 0]].map(|first| Subnet::new(first.into(), 14));
    let cidrs = pods.into_iter().find_map(|pods| ClusterCidrs::new(pods, services));
    let cidrs = cidrs.ok_or("--service-cluster-ip-range is too large")?;
    Ok(DeclaredCidrs::new(cidrs, None).declare(objects).await?)
}

async fn create_first_objects(objects: &Objects, port: u16) -> Result<()> {
    for name in ["kube-public", "kube-system"] {
        objects.create(Object::new::<Namespace>(ObjectKey::cluster(name))).await?;
    }
    let labels = json!({ "component": "apiserver", "provider": "kubernetes" });
    let service = Object::from_value(json!({
        "apiVersion": "v1", "kind": "Service",
        "metadata": { "name": "kubernetes", "namespace": "default", "labels": labels },
        "spec": { "ports": [{ "name": "https", "port": 443, "targetPort": port }] },
    }));
    objects.create(service.map_err(Error::other)?).await?;
    Ok(())
}

fn warn_of(flag: &str) {
    tracing::warn!(target: "quorate::envtest", "{flag} has no effect");
}

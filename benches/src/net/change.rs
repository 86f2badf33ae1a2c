//! How soon a change of a Service's endpoints takes effect: from the write to the store until
//! clients connect to the new pod.

use super::machine::{Machine, Pod, service};
use super::pod::{ECHO, NAME};
use super::{Rounds, WAIT_TIMEOUT, limited, print, until};
use crate::Outcome;
use crate::figure::quantile;
use quorate::Cluster;
use quorate::kinds::Node;
use quorate::resources::Object;
use quorate::types::{GroupKind, ObjectKey};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Instant;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

pub(super) async fn run(extent: Rounds) -> Outcome<()> {
    let dir = tempfile::tempdir()?;
    let cluster = Cluster::builder()
        .data_dir(dir.path())
        .agents(1)
        .network(|network| network.pod_networks(true));
    let cluster = cluster.start().await?;
    let measured = in_cluster(&cluster, extent).await;
    cluster.shutdown().await?;
    measured
}

async fn in_cluster(cluster: &Cluster, extent: Rounds) -> Outcome<()> {
    let first = cluster.until(WAIT_TIMEOUT, |snapshot| {
        let node = snapshot.list::<Node>().next()?;
        let range = node.spec.as_ref()?.pod_cidr.clone()?;
        range.split('/').next()?.parse::<Ipv4Addr>().ok()
    });
    let [net, octet, ..] = first.await.ok_or("the node has no addresses for pods")?.octets();
    // Use addresses next to those of the node.
    let mut machine = Machine::new([net, octet, 100, 0].into())?;
    let pods = [machine.pod("a").await?, machine.pod("b").await?];
    let address = SocketAddrV4::new([net, octet, 130, 1].into(), 80);
    for object in service(0, address, &[*pods[0].address.ip()]) {
        let mut object = Object::from_value(object)?;
        object.metadata.namespace = Some("default".to_owned());
        cluster.objects().create(object).await?;
    }
    until("the Service answers", async || who(address).await.is_ok()).await?;

    let (mut times, mut lost, mut ended) = (Vec::new(), 0_u32, 0_u32);
    for round in 0..extent.rounds * 30 {
        let next = (round + 1) % 2;
        // This connection should stay open.
        let mut open = TcpStream::connect(address).await?;
        open.write_all(&[ECHO]).await?;
        echo(&mut open).await?;
        let begin = Instant::now();
        lead_to(cluster, address, &pods[next]).await?;
        let told = Instant::now();
        loop {
            match who(address).await {
                Ok(answered) if answered == b"ab"[next] => break,
                Ok(_) if told.elapsed() > WAIT_TIMEOUT => {
                    return Err("a change never counts".into());
                }
                Ok(_) => {}
                Err(error) if told.elapsed() > WAIT_TIMEOUT => return Err(error),
                Err(_) => lost += 1,
            }
        }
        times.push(begin.elapsed().as_secs_f64() * 1e3);
        ended += u32::from(limited(WAIT_TIMEOUT, echo(&mut open)).await.is_err());
    }
    print("a change of endpoints takes effect, p99", "ms", [quantile(&times, 0.99)]);
    print("a change of endpoints takes effect", "ms", times);
    print("connections refused meanwhile", "", [f64::from(lost)]);
    print("connections ended meanwhile", "", [f64::from(ended)]);
    Ok(())
}

/// Makes this pod the only endpoint of the Service.
async fn lead_to(cluster: &Cluster, address: SocketAddrV4, pod: &Pod) -> Outcome<()> {
    let kind = GroupKind::new("discovery.k8s.io", "EndpointSlice");
    let mut slice =
        cluster.objects().get(&kind, &ObjectKey::namespaced("default", "web-0")).await?;
    let [_, wanted] = service(0, address, &[*pod.address.ip()]);
    slice.body.insert("endpoints".to_owned(), wanted["endpoints"].clone());
    cluster.objects().update(slice).await?;
    Ok(())
}

/// The name of the pod that answers at an address.
async fn who(address: SocketAddrV4) -> Outcome<u8> {
    limited(WAIT_TIMEOUT, async {
        let mut stream = TcpStream::connect(address).await?;
        stream.write_all(&[NAME]).await?;
        Ok(stream.read_u8().await?)
    })
    .await
}

/// Sends a byte to a pod that echoes, and waits until it returns.
async fn echo(stream: &mut TcpStream) -> Outcome<()> {
    stream.write_all(b"?").await?;
    Ok(stream.read_u8().await.map(drop)?)
}

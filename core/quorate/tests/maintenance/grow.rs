//! Clusters that grow out of the form in which they began.

use crate::servers::{joining, members, replicates, server};
use crate::{LIMIT, addresses, eventually, read, refusal, shut_down};
use futures::StreamExt;
use quorate::executor::{ExecConfig, ExecEvent};
use quorate::kinds::{Node, Pod};
use quorate::types::ObjectKey;
use quorate::{AdminClient, Cluster, Peers, ServeOptions};

/// A pod on a node that says who it is, and then waits.
fn pod(name: &str, node: &str) -> String {
    let container = "{ name: main, image: 'file:///bin/sh', args: [-c, 'echo I am $HOSTNAME; exec sleep 300'] }";
    format!(
        "{{ apiVersion: v1, kind: Pod, metadata: {{ name: {name} }}, spec: {{ nodeName: {node}, containers: [{container}] }} }}"
    )
}

async fn logged(cluster: &Cluster, pod: &str) {
    let key = ObjectKey::namespaced("default", pod);
    let has_logged = async || match cluster.logs(&key, "main", &Default::default()).await {
        Ok(log) if log == format!("I am {pod}\n") => Ok(()),
        other => Err(format!("{pod}: {other:?}")),
    };
    eventually("a log", has_logged).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_one_process_grows_with_its_data_its_pods_and_its_certificates() {
    let (_alone, dir) = crate::alone();
    let at = |name: &str| Cluster::builder().data_dir(dir.path().join(name));
    let alone = || at("a").agents(1);
    let first = alone().serve(ServeOptions::new("127.0.0.1:0").tls()).start().await.unwrap();
    replicates(&first, &first, "alone").await;
    first.load("pod", &pod("old", "node-1")).await.unwrap();
    logged(&first, "old").await;
    let key = ObjectKey::namespaced("default", "old");
    let running = |all: &quorate::reconcile::Snapshot| {
        let status = all.get::<Pod>(&key)?.value.status.clone()?;
        let container = status.container_statuses?.pop()?;
        Some((status.pod_ip, container.restart_count, container.state?.running?.started_at))
    };
    let before = first.until(LIMIT, running).await.unwrap();
    let token = first.join_token().unwrap().clone();
    let kubeconfig = std::fs::read_to_string(first.kubeconfig().unwrap()).unwrap();
    let kubeconfig = kubeconfig.replace(first.api_url().unwrap(), "<url>");
    first.shutdown().await.unwrap();

    let a = alone().server_name("a").advertise(crate::servers::host()).start().await.unwrap();
    let b = joining(server(dir.path(), "b").agents(1), &a).start().await.unwrap();
    assert_eq!((read(&b).await, b.join_token()), ("alone".to_owned(), Some(&token)));
    let old = dir.path().join("old-kubeconfig");
    std::fs::write(&old, kubeconfig.replace("<url>", b.api_url().unwrap())).unwrap();
    assert_eq!(AdminClient::open(&old).unwrap().members().await.unwrap().len(), 2);
    a.ready(LIMIT).await.unwrap();
    b.ready(LIMIT).await.unwrap();
    let nodes: Vec<_> =
        b.snapshot().list::<Node>().map(|node| node.metadata().name.clone()).collect();
    assert_eq!(nodes, ["b", "node-1"]);

    // Each server reaches the pod of the other.
    a.load("pod", &pod("new", "b")).await.unwrap();
    logged(&a, "new").await;
    logged(&b, "old").await;
    let command = ["/bin/echo", "hello"].map(str::to_owned).into();
    let echo = ExecConfig { command, ..ExecConfig::default() };
    let mut events = b.handle().exec(&key, "main", &echo).await.unwrap().events;
    assert!(matches!(events.next().await, Some(Ok(ExecEvent::Stdout(text))) if text == "hello\n"));
    assert_eq!(running(&b.snapshot()), Some(before));
    shut_down([b, a]).await;

    assert!(refusal(alone()).await.contains("start it with `advertise`"));
    for name in ["a", "b"] {
        assert_eq!(at(name).offline().stop_pods().await.unwrap(), 1);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_members_of_one_process_become_the_first_server() {
    let (_alone, dir) = crate::alone();
    let first =
        Cluster::builder().data_dir(dir.path().join("a")).bare().members(3).start().await.unwrap();
    // The member that remains is behind.
    first.kill_member(quorate::types::MemberId(1)).await.unwrap();
    replicates(&first, &first, "three").await;
    first.shutdown().await.unwrap();
    let other = server(dir.path(), "other").start().await.unwrap();
    assert!(refusal(joining(server(dir.path(), "a"), &other)).await.contains("cluster of its own"));

    let a = server(dir.path(), "a").start().await.unwrap();
    let b = joining(server(dir.path(), "b"), &a).start().await.unwrap();
    assert_eq!(
        (read(&b).await, members(&b).await),
        ("three".to_owned(), vec!["a".into(), "b".into()])
    );
    shut_down([other, b, a]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn with_fixed_peers_a_cluster_grows_to_four_and_its_servers_run_pods() {
    let (_alone, dir) = crate::alone();
    let at = |name: &str| Cluster::builder().data_dir(dir.path().join(name));
    let first = at("a").start().await.unwrap();
    replicates(&first, &first, "alone").await;
    first.shutdown().await.unwrap();
    let all = addresses(&["a", "b", "c", "d"]);
    let peers = |name: &str| Peers::new(name, all.clone());
    assert!(refusal(at("b").peers(peers("b"))).await.contains("1, 3 or 5"));

    let a = at("a").peers(peers("a")).start().await.unwrap();
    eventually("its address", async || {
        a.maintenance().members().await[0].addr == all["a"].to_string()
    })
    .await;
    let mut others = Vec::new();
    for name in ["b", "c", "d"] {
        a.maintenance().add_member(name, all[name]).await.unwrap();
        others.push(at(name).peers(peers(name).join()).start().await.unwrap());
    }
    eventually("four voters", async || members(&a).await == ["a", "b", "c", "d"]).await;
    a.shutdown().await.unwrap();
    let a = at("a").peers(peers("a")).agents(1).stop_pods_on_shutdown(true).start().await.unwrap();
    assert_eq!(read(&a).await, "alone");
    a.load("pod", &pod("web", "a")).await.unwrap();
    // That server has no API.
    logged(&others[0], "web").await;
    a.shutdown().await.unwrap();
    assert_eq!(at("a").offline().stop_pods().await.unwrap(), 0);
    // The others need not wait for the lease to expire.
    let reason = others[0].until(LIMIT, |all| {
        let node = all.list::<Node>().next()?.value.status.clone()?.conditions?;
        node.into_iter().find(|it| it.type_ == "Ready" && it.status != "True")?.reason
    });
    assert_eq!(reason.await.unwrap(), "AgentStopping");
    shut_down(others).await;
}

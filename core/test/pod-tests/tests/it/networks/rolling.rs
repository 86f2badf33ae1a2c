//! Connections to Services during rolling updates of their pods.

use super::cluster::{PYTHON, SERVE, ask, cluster_ip, pause, runtime, until_condition};
use super::machine::until;
use super::programs::on_cluster;
use super::shim::with_shim;
use super::two_machines::{Order, TwoMachines};
use crate::TIMEOUT;
use quorate::Cluster;
use quorate::kinds::Pod;
use quorate::reconcile::Snapshot;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::runtime::Runtime;

/// A Deployment that never has fewer ready pods than replicas. The fields are added to its pods and to their container.
fn web(release: &str, replicas: usize, [of_pod, of_container]: [&str; 2]) -> String {
    let arguments = ["-c", SERVE];
    format!(
        "apiVersion: v1\nkind: Service\nmetadata: {{name: web}}\n\
         spec: {{selector: {{app: web}}, ports: [{{port: 80, targetPort: 8080}}]}}\n---\n\
         apiVersion: apps/v1\nkind: Deployment\nmetadata: {{name: web}}\nspec:\n  replicas: {replicas}\n  \
         strategy: {{rollingUpdate: {{maxUnavailable: 0, maxSurge: 1}}}}\n  \
         selector: {{matchLabels: {{app: web}}}}\n  template:\n    \
         metadata: {{labels: {{app: web, release: {release}}}}}\n    spec:\n      {of_pod}\n      containers:\n        \
         - name: main\n          image: 'file://{PYTHON}'\n          args: {arguments:?}\n          {of_container}\n          \
         readinessProbe: {{tcpSocket: {{port: 8080}}, periodSeconds: 1}}\n"
    )
}

/// The names of a release's pods, if all of them are ready and there are no others.
fn replaced(snapshot: &Snapshot, release: &str, count: usize) -> Option<BTreeSet<String>> {
    let mut names = BTreeSet::new();
    for pod in snapshot.list::<Pod>() {
        let conditions = pod.status.as_ref()?.conditions.clone()?;
        let ready = conditions.iter().any(|it| it.type_ == "Ready" && it.status == "True");
        let current = pod.metadata().labels.get("release").is_some_and(|it| it == release);
        if !ready || !current {
            return None;
        }
        names.insert(pod.metadata().name.clone());
    }
    (names.len() == count).then_some(names)
}

/// Applies the first release and waits for its pods. Returns the address of the Service.
fn begin(runtime: &Runtime, cluster: &Cluster, web: &str, count: usize) -> SocketAddr {
    runtime.block_on(cluster.apply("web.yaml", web)).unwrap();
    let first = cluster.until(TIMEOUT, |snapshot| replaced(snapshot, "first", count));
    runtime.block_on(first).expect("the pods are ready");
    let address = SocketAddr::from((cluster_ip(cluster, "web"), 80));
    // The proxy sees them a moment later.
    until("they answer", || ask(address).is_ok());
    address
}

/// Connects until all pods of a release have answered and there are no others. Returns their names.
fn follow(cluster: &Cluster, address: SocketAddr, release: &str, count: usize) -> BTreeSet<String> {
    let (mut heard, mut answers) = (BTreeSet::new(), 0);
    loop {
        let name = ask(address).unwrap_or_else(|error| {
            panic!("after {answers} answers of release {release}: {error}")
        });
        heard.insert(name);
        answers += 1;
        if answers % 20 == 0 {
            // Leave some time for everything else on this machine.
            pause();
        }
        if let Some(names) = replaced(&cluster.snapshot(), release, count)
            && names.is_subset(&heard)
        {
            println!("{answers} answers, {} pods", heard.len());
            return names;
        }
    }
}

#[test]
fn a_rolling_update_loses_no_connection() {
    with_shim(&[PYTHON], |shim| {
        let runtime = runtime();
        on_cluster(
            &runtime,
            |builder| builder.agents(2).shim(&shim),
            |cluster| {
                let web = |release| web(release, 3, ["", ""]);
                let address = begin(&runtime, cluster, &web("first"), 3);
                let mut known = follow(cluster, address, "first", 3);
                for release in ["second", "third"] {
                    runtime.block_on(cluster.apply("web.yaml", &web(release))).unwrap();
                    let names = follow(cluster, address, release, 3);
                    assert!(known.is_disjoint(&names));
                    known = names;
                }
            },
        );
    });
}

#[test]
fn two_machines_lose_no_connection_while_the_pods_of_both_are_replaced() {
    /// The same number of pods on each machine, and enough time for both to see that a pod terminates.
    const FIELDS: [&str; 2] = [
        "topologySpreadConstraints: [{maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule, \
         labelSelector: {matchLabels: {app: web}}, matchLabelKeys: [release]}]",
        "lifecycle: {preStop: {sleep: {seconds: 2}}}",
    ];
    with_shim(&[PYTHON], |shim| {
        let machines = TwoMachines::start(&shim);
        let (cluster, runtime) = (&machines.cluster, &machines.runtime);
        // A node that has joined gets its labels a moment later, and until then pods are not spread over it.
        until_condition(runtime, cluster, "Ready", true);
        let address = begin(runtime, cluster, &web("first", 4, FIELDS), 4);
        let is_over = Arc::new(AtomicBool::new(false));
        machines.begin(Order::Ask(address, Arc::clone(&is_over)));
        for release in ["first", "second", "third"] {
            runtime.block_on(cluster.apply("web.yaml", &web(release, 4, FIELDS))).unwrap();
            follow(cluster, address, release, 4);
            let snapshot = cluster.snapshot();
            let nodes = snapshot
                .list::<Pod>()
                .filter_map(|pod| pod.spec.as_ref().and_then(|spec| spec.node_name.clone()));
            assert_eq!(nodes.collect::<BTreeSet<_>>().len(), 2, "both machines have some");
        }
        is_over.store(true, Ordering::Relaxed);
        machines.ended();
        machines.stop();
    });
}

//! Connections to Services during rolling updates of their pods.

use super::blocking::{BlockingCluster, is_ready};
use super::cluster::{PYTHON, SERVE, ask};
use super::machine::with_machine;
use super::two_machines::with_two_machines;
use quorate::Cluster;
use quorate::kinds::Pod;
use quorate::reconcile::Snapshot;
use quorate_test_support::until;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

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
        let current = pod.metadata().labels.get("release").is_some_and(|it| it == release);
        if !is_ready(&pod) || !current {
            return None;
        }
        names.insert(pod.metadata().name.clone());
    }
    (names.len() == count).then_some(names)
}

/// Applies the first release and waits for its pods. Returns the address of the Service.
fn begin(cluster: &BlockingCluster, web: &str, count: usize) -> SocketAddr {
    cluster.apply(web);
    cluster.wait_for("the pods are ready", |snapshot| replaced(snapshot, "first", count));
    let address = SocketAddr::from((cluster.cluster_ip("web"), 80));
    // The proxy sees them a moment later.
    until("they answer", || ask(address).is_ok());
    address
}

/// Leaves some time for everything else on this machine.
#[allow(clippy::disallowed_methods, reason = "the clients are threads")]
fn pace(answers: u32) {
    if answers.is_multiple_of(20) {
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Connects until the test is over. After the first answer, every connection must succeed.
fn keep_asking(address: SocketAddr, is_over: impl Fn() -> bool) {
    until("the first answer", || ask(address));
    let mut count = 0;
    while !is_over() {
        ask(address).unwrap_or_else(|error| panic!("after {count} answers: {error}"));
        count += 1;
        pace(count);
    }
    println!("{count} answers on the second machine");
    assert!(count > 0);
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
        pace(answers);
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
    with_machine(&[PYTHON], |machine| {
        machine.run(machine.builder().agents(2), |cluster| {
            let web = |release| web(release, 3, ["", ""]);
            let address = begin(cluster, &web("first"), 3);
            let mut known = follow(cluster, address, "first", 3);
            for release in ["second", "third"] {
                cluster.apply(&web(release));
                let names = follow(cluster, address, release, 3);
                assert!(known.is_disjoint(&names));
                known = names;
            }
        });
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
    with_two_machines(&[PYTHON], |machines, cluster| {
        // A node that has joined gets its labels a moment later, and until then pods are not spread over it.
        cluster.until_condition("Ready", true);
        let address = begin(cluster, &web("first", 4, FIELDS), 4);
        let replace_all = || {
            for release in ["first", "second", "third"] {
                cluster.apply(&web(release, 4, FIELDS));
                follow(cluster, address, release, 4);
                let snapshot = cluster.snapshot();
                let nodes = snapshot
                    .list::<Pod>()
                    .filter_map(|pod| pod.spec.as_ref().and_then(|spec| spec.node_name.clone()));
                assert_eq!(nodes.collect::<BTreeSet<_>>().len(), 2, "both machines have some");
            }
        };
        std::thread::scope(|scope| {
            let near = scope.spawn(replace_all);
            machines.on_far(|| keep_asking(address, || near.is_finished()));
        });
    });
}

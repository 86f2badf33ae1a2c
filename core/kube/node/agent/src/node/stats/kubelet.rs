//! `/metrics` and `/metrics/probes`.

use super::Stats;
use super::storage::Filesystem;
use quorate_kinds::KUBERNETES_MINOR;
use quorate_metrics::{Page, Process, Type};

type Read = fn(&Filesystem) -> u64;

const VOLUMES: [(&str, &str, Read); 6] = [
    ("kubelet_volume_stats_capacity_bytes", "Size of the volume's file system.", |it| {
        it.capacity_bytes
    }),
    ("kubelet_volume_stats_available_bytes", "Free space.", |it| it.available_bytes),
    ("kubelet_volume_stats_used_bytes", "Used space.", |it| it.used_bytes),
    ("kubelet_volume_stats_inodes", "All inodes.", |it| it.inodes),
    ("kubelet_volume_stats_inodes_free", "Free inodes.", |it| it.inodes_free),
    ("kubelet_volume_stats_inodes_used", "Used inodes.", |it| it.inodes_used),
];

pub(super) async fn metrics(stats: &Stats) -> String {
    let (mut page, pods) = (Page::default(), stats.active());
    let running = || pods.iter().filter(|pod| !pod.runs.running.is_empty());
    let mut gauge = |name, help, labels: &[(&str, &str)], value: usize| {
        page.head(name, Type::Gauge, help);
        page.value(name, labels, value);
    };
    gauge("kubelet_node_name", "The node's name.", &[("node", &stats.node.options.node_name)], 1);
    let minor = KUBERNETES_MINOR.to_string();
    let version = format!("v1.{minor}.0+quorate-{}", env!("CARGO_PKG_VERSION"));
    let build = [("git_version", version.as_str()), ("major", "1"), ("minor", &minor)];
    gauge("kubernetes_build_info", "The version.", &build, 1);
    gauge("kubelet_running_pods", "Pods with a running container.", &[], running().count());
    let containers = running().map(|pod| pod.runs.running.len()).sum();
    let state = [("container_state", "running")];
    gauge("kubelet_running_containers", "Running containers.", &state, containers);
    let actual = running().flat_map(|it| it.list("volumes")).count();
    let desired = pods.iter().flat_map(|it| it.list("volumes")).count();
    let name = "volume_manager_total_volumes";
    page.head(name, Type::Gauge, "Volumes of running pods, and of all.");
    page.value(name, &[("state", "actual_state_of_world")], actual);
    page.value(name, &[("state", "desired_state_of_world")], desired);
    let claims = stats.storage.claims(&stats.node, &pods).await;
    for (name, help, read) in VOLUMES {
        page.head(name, Type::Gauge, help);
        for (claim, filesystem) in &claims {
            let namespace = claim.namespace.as_deref().unwrap_or_default();
            page.value(
                name,
                &[("namespace", namespace), ("persistentvolumeclaim", &claim.name)],
                read(filesystem),
            );
        }
    }
    stats.node.counters.write(&mut page);
    Process::read().write(&mut page);
    quorate_metrics::guard::write_metrics(&mut page);
    page.into_text()
}

pub(super) fn probes(stats: &Stats) -> String {
    const NAME: &str = "prober_probe_total";
    let (mut page, pods) = (Page::default(), stats.active());
    page.head(NAME, Type::Counter, "Probes by their result.");
    let all = stats.node.counters.probes.lock();
    for pod in &pods {
        for ((container, kind), counts) in all.get(&pod.uid).into_iter().flatten() {
            for (result, count) in ["failed", "successful"].into_iter().zip(counts) {
                let labels = [
                    ("container", container.as_str()),
                    ("namespace", pod.namespace()),
                    ("pod", &pod.runs.key.name),
                    ("pod_uid", pod.uid.as_str()),
                    ("probe_type", kind),
                    ("result", result),
                ];
                page.value(NAME, &labels, count);
            }
        }
    }
    page.into_text()
}

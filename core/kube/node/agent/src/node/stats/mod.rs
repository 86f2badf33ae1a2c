//! The pages that a kubelet serves to monitoring, with its names and labels.
//!
//! Invariants: nothing is measured for them unless somebody asks; a figure that is unknown is left out, never zero; an
//! executor or a file server that hangs delays a page by at most [`MEASURE_TIMEOUT`].

mod cadvisor;
mod cgroup;
pub(crate) mod configz;
mod cpu_time;
mod kubelet;
mod machine;
mod storage;
mod summary;

pub(crate) use machine::machine_totals;

use crate::base::pod_logs::container_id;
use crate::context::NodeContext;
use crate::context::pod_manager::{PodManager, RunningContainer, Runs};
use crate::node::usage::{Sample, Samples, nano_cores, task_usage};
use cgroup::{Figures, Groups};
use cpu_time::CpuTime;
use futures::future::join_all;
use machine::{Machine, Traffic, Uplink};
use quorate_executor::TaskId;
use quorate_kinds::Pod;
use quorate_pod_network::PodNetwork;
use quorate_reconcile::index;
use quorate_resources::{Kind, Object};
use quorate_seams::sync::Mutex;
use quorate_seams::{spawn_blocking, timeout};
use quorate_types::Uid;
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

const MEASURE_TIMEOUT: Duration = Duration::from_secs(2);

/// A page of the kubelet API that describes the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum NodePage {
    /// `/metrics`: the agent and the volumes.
    Metrics,
    /// `/metrics/cadvisor`: all about containers.
    Cadvisor,
    /// `/metrics/resource`: CPU and memory, for metrics-server.
    Resource,
    /// `/metrics/probes`.
    Probes,
    /// `/stats/summary`.
    Summary,
    /// `/pods`.
    Pods,
    /// `/healthz`.
    Health,
    /// `/configz`: the node's settings, as fields of a `KubeletConfiguration`.
    Config,
}

impl NodePage {
    /// The page at a path.
    #[must_use]
    pub fn at(path: &str) -> Option<Self> {
        Some(match path.trim_matches('/') {
            "metrics" => Self::Metrics,
            "metrics/cadvisor" => Self::Cadvisor,
            "metrics/resource" => Self::Resource,
            "metrics/probes" => Self::Probes,
            "stats/summary" => Self::Summary,
            "pods" => Self::Pods,
            "healthz" => Self::Health,
            "configz" => Self::Config,
            _ => return None,
        })
    }

    /// Its `Content-Type`.
    #[must_use]
    pub fn media_type(self) -> &'static str {
        match self {
            Self::Summary | Self::Pods | Self::Config => "application/json",
            Self::Health => "text/plain",
            _ => quorate_metrics::FORMAT,
        }
    }
}

#[derive(Debug)]
pub(crate) struct Stats {
    node: Arc<NodeContext>,
    pods: Arc<PodManager>,
    samples: Samples,
    /// Where the kernel counts for each container that ran at the last scrape.
    groups: Mutex<BTreeMap<TaskId, Arc<Groups>>>,
    cpu_times: Mutex<BTreeMap<Uid, CpuTime>>,
    machine: Machine,
    storage: storage::Storage,
    /// The text of [`NodePage::Config`], which never changes.
    config: String,
}

/// What has been measured for a page.
#[derive(Default)]
struct Scrape {
    pods: Vec<PodStats>,
    uplink: Uplink,
}

struct PodStats {
    uid: Uid,
    runs: Runs,
    object: Option<Arc<Object>>,
    containers: Vec<ContainerStats>,
    /// Its CPU time, with that of containers that have ended.
    cpu_us: Option<u64>,
    /// Set if it has a network of its own.
    network: Option<Traffic>,
}

struct ContainerStats {
    run: RunningContainer,
    groups: Arc<Groups>,
    figures: Figures,
}

impl PodStats {
    fn namespace(&self) -> &str {
        self.runs.key.namespace.as_deref().unwrap_or_default()
    }

    /// The items of a list in its spec.
    fn list(&self, name: &str) -> &[Value] {
        self.object
            .as_ref()
            .and_then(|pod| pod.body.get("spec")?[name].as_array())
            .map_or(&[], Vec::as_slice)
    }

    /// The sums for its running containers.
    fn total(&self) -> Figures {
        let all = || self.containers.iter().map(|it| &it.figures);
        let sum =
            |of: fn(&Figures) -> Option<u64>| all().filter_map(of).reduce(u64::saturating_add);
        Figures {
            at_ms: all().map(|it| it.at_ms).max().unwrap_or_default(),
            cpu_at_ms: all().map(Figures::cpu_at_ms).max(),
            cpu_us: self.cpu_us,
            nano_cores: sum(|it| it.nano_cores),
            memory: sum(|it| it.memory),
            working_set: sum(|it| it.working_set),
            rss: sum(|it| it.rss),
            swap: sum(|it| it.swap),
            page_faults: sum(|it| it.page_faults),
            major_page_faults: sum(|it| it.major_page_faults),
            threads: sum(|it| it.threads),
            ..Figures::default()
        }
    }

    /// One of the `limits` of a container.
    fn limit(&self, container: &ContainerStats, resource: &str) -> Option<quorate_types::Quantity> {
        let mut all = self.list("containers").iter().chain(self.list("initContainers"));
        all.find(|it| it["name"] == container.run.task.name)?["resources"]["limits"][resource]
            .as_str()?
            .parse()
            .ok()
    }
}

impl Stats {
    pub(crate) fn new(
        node: Arc<NodeContext>,
        pods: Arc<PodManager>,
        samples: Samples,
        config: String,
    ) -> Self {
        let (groups, cpu_times, machine, storage) = Default::default();
        Self { node, pods, samples, groups, cpu_times, machine, storage, config }
    }

    pub(crate) async fn page(self: &Arc<Self>, page: NodePage) -> String {
        match page {
            NodePage::Metrics => kubelet::metrics(self).await,
            NodePage::Probes => kubelet::probes(self),
            NodePage::Cadvisor => cadvisor::all(self, &self.measure(page).await),
            NodePage::Resource => cadvisor::resource(self, &self.measure(page).await.pods),
            NodePage::Summary => summary::summary(self, &self.measure(page).await).await,
            NodePage::Health => "ok".to_owned(),
            NodePage::Config => self.config.clone(),
            NodePage::Pods => {
                let all = self
                    .node
                    .cache
                    .snapshot()
                    .map(|it| it.objects_by(index::NODE, &self.node.options.node_name));
                let items = serde_json::to_string(&all.unwrap_or_default()).unwrap_or_default();
                format!(r#"{{"kind":"PodList","apiVersion":"v1","metadata":{{}},"items":{items}}}"#)
            }
        }
    }

    fn now_ms(&self) -> i64 {
        self.node.seams.clock.wall().as_millis()
    }

    /// The pods that have not ended, without figures.
    fn active(&self) -> Vec<PodStats> {
        let (snapshot, kind) = (self.node.cache.snapshot(), Pod::group_kind());
        let mut pods = self.pods.active();
        // Of two pods with one name, the older is about to end. Their series would be the same.
        pods.sort_by(|(_, a), (_, b)| a.key.cmp(&b.key).then(b.accepted_ms.cmp(&a.accepted_ms)));
        pods.dedup_by(|(_, a), (_, b)| a.key == b.key);
        let pods = pods.into_iter().map(|(uid, runs)| {
            let object = snapshot.as_ref().and_then(|all| all.object(&kind, &runs.key));
            PodStats { uid, runs, object, containers: Vec::new(), cpu_us: None, network: None }
        });
        pods.collect()
    }

    /// The pods with running containers, and the figures that a page needs.
    async fn measure(self: &Arc<Self>, page: NodePage) -> Scrape {
        let this = Arc::clone(self);
        let Scrape { mut pods, uplink } =
            spawn_blocking(move || this.read_kernel(page)).await.unwrap_or_default();
        let (at_ms, mut unmeasured) = (self.now_ms(), Vec::new());
        for PodStats { runs, containers, .. } in &mut pods {
            for container in containers.iter_mut().filter(|it| !it.figures.is_complete()) {
                unmeasured.push(async {
                    let task = &container.run.task;
                    if let Some(Ok(usage)) = task_usage(&self.node, &runs.executor, task).await {
                        let sample = Sample { at_ms, usage, nano_cores: None };
                        let sample = *self.samples.lock().entry(task.clone()).or_insert(sample);
                        container.complete(Some(&sample));
                    }
                });
            }
        }
        timeout(&*self.node.seams.clock, MEASURE_TIMEOUT, join_all(unmeasured)).await;
        let mut times = self.cpu_times.lock();
        let mut former = std::mem::take(&mut *times);
        for pod in &mut pods {
            let (uid, mut time) = former
                .remove_entry(&pod.uid)
                .unwrap_or_else(|| (pod.uid.clone(), CpuTime::default()));
            let runs = pod.containers.iter().map(|it| (&it.run.task, it.figures.cpu_us));
            pod.cpu_us =
                runs.filter_map(|(task, us)| Some(time.add(&task.name, task.attempt, us?))).max();
            times.insert(uid, time);
        }
        Scrape { pods, uplink }
    }

    /// Blocks.
    fn read_kernel(&self, page: NodePage) -> Scrape {
        let (mut pods, mut known, mut reader) =
            (self.active(), self.groups.lock(), cgroup::Reader::default());
        let mut former = std::mem::take(&mut *known);
        let interfaces =
            if page == NodePage::Resource { BTreeMap::new() } else { machine::interfaces() };
        pods.retain(|pod| !pod.runs.running.is_empty());
        for pod in &mut pods {
            for run in pod.runs.running.iter() {
                let found = || Arc::new(reader.find(run, container_id(&run.task, &run.started)));
                let groups = former.remove(&run.task).unwrap_or_else(found);
                known.insert(run.task.clone(), groups.clone());
                let figures = Figures {
                    at_ms: self.now_ms(),
                    ..reader.read(&groups, page == NodePage::Cadvisor)
                };
                let mut container = ContainerStats { run: run.clone(), groups, figures };
                container.complete(self.samples.lock().get(&run.task));
                pod.containers.push(container);
            }
            if let Some(IpAddr::V4(address)) = pod.runs.address {
                // This is the machine's end of the pod's interface.
                pod.network = interfaces
                    .get(&PodNetwork::interface_to(address))
                    .map(|&[from, to]| [to, from]);
            }
        }
        Scrape { pods, uplink: machine::uplink(interfaces) }
    }
}

impl ContainerStats {
    /// Adds the executor's measurement where the container has no control group.
    fn complete(&mut self, sample: Option<&Sample>) {
        let own = &mut self.figures;
        if let Some(Sample { at_ms, usage, nano_cores }) = sample {
            if own.cpu_us.is_none() {
                (own.cpu_us, own.cpu_at_ms) = (Some(usage.cpu_us), Some(*at_ms));
            }
            for figure in [&mut own.memory, &mut own.working_set, &mut own.rss] {
                figure.get_or_insert(usage.memory_bytes);
            }
            (own.threads, own.nano_cores) = (Some(usage.pids), *nano_cores);
        }
        let age =
            Duration::from_millis(own.cpu_at_ms().abs_diff(self.run.started.started_ms).max(1000));
        own.nano_cores = own.nano_cores.or(own.cpu_us.map(|spent| nano_cores(spent, age)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_executor::{Started, Usage};

    #[test]
    fn fresh_memory_does_not_get_the_time_of_an_older_cpu_sample() {
        let task = TaskId { pod: Uid::from_stored("u"), name: "main".into(), attempt: 0 };
        let started = Started { started_ms: 0, pid: None, external_id: String::new() };
        let run = RunningContainer { task, started, image: String::new() };
        let figures = Figures { at_ms: 9000, working_set: Some(7), ..Figures::default() };
        let mut container = ContainerStats { run, groups: Arc::default(), figures };
        container.complete(Some(&Sample {
            at_ms: 2000,
            usage: Usage::default(),
            nano_cores: None,
        }));
        let figures = container.figures;
        assert_eq!(
            (figures.working_set, figures.at_ms, figures.cpu_at_ms()),
            (Some(7), 9000, 2000)
        );
    }
}

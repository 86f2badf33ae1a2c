//! `/stats/summary`, the kubelet's Summary API.

use super::cgroup::Figures;
use super::machine::{self, Traffic};
use super::storage::{Filesystem, Written, claim_of};
use super::{MEASURE_TIMEOUT, PodStats, Scrape, Stats};
use quorate_resources::timestamp;
use quorate_seams::timeout;
use quorate_types::ObjectKey;
use serde::Serialize;
use std::collections::BTreeMap;

/// A JSON object that is written field by field, without the fields that are unknown.
struct Fields<'a>(&'a mut Vec<u8>);

impl Fields<'_> {
    fn separate(&mut self) {
        if !matches!(self.0.last(), None | Some(b'{' | b'[' | b':')) {
            self.0.push(b',');
        }
    }

    fn name(&mut self, name: &str) -> &mut Self {
        self.separate();
        ["\"", name, "\":"].iter().for_each(|it| self.0.extend_from_slice(it.as_bytes()));
        self
    }

    fn put(&mut self, name: &str, value: impl Serialize) -> &mut Self {
        // Writing a string or a number to memory cannot fail.
        let _ = serde_json::to_writer(&mut *self.name(name).0, &value);
        self
    }

    fn known(&mut self, name: &str, value: Option<u64>) -> &mut Self {
        value.into_iter().fold(self, |this, value| this.put(name, value))
    }

    fn object(&mut self, fill: impl FnOnce(&mut Self) -> &mut Self) -> &mut Self {
        self.separate();
        self.0.push(b'{');
        fill(self).0.push(b'}');
        self
    }

    fn list<T>(
        &mut self,
        name: &str,
        items: impl IntoIterator<Item = T>,
        fill: impl Fn(&mut Self, T) -> &mut Self,
    ) -> &mut Self {
        self.name(name).0.push(b'[');
        items
            .into_iter()
            .fold(&mut *self, |this, item| this.object(|it| fill(it, item)))
            .0
            .push(b']');
        self
    }

    fn usage(&mut self, started_ms: i64, of: &Figures, memory_limit: Option<u64>) -> &mut Self {
        let (at, nanos) = (&time(of.at_ms), of.cpu_us.map(|it| it.saturating_mul(1000)));
        let available =
            memory_limit.zip(of.working_set).map(|(all, used)| all.saturating_sub(used));
        self.put("startTime", time(started_ms));
        self.name("cpu").object(|it| {
            it.put("time", time(of.cpu_at_ms()))
                .known("usageNanoCores", of.nano_cores)
                .known("usageCoreNanoSeconds", nanos)
        });
        self.name("memory").object(|it| {
            it.put("time", at).known("availableBytes", available).known("usageBytes", of.memory);
            it.known("workingSetBytes", of.working_set).known("rssBytes", of.rss);
            it.known("pageFaults", of.page_faults).known("majorPageFaults", of.major_page_faults)
        });
        self.name("swap").object(|it| it.put("time", at).known("swapUsageBytes", of.swap))
    }

    fn interface(&mut self, (name, [received, sent]): (&str, Traffic)) -> &mut Self {
        self.put("name", name).put("rxBytes", received[0]).put("rxErrors", received[2]);
        self.put("txBytes", sent[0]).put("txErrors", sent[2])
    }

    fn network(&mut self, now: &str, interface: Option<(&str, Traffic)>) -> &mut Self {
        let Some(only) = interface else { return self };
        self.name("network").object(|it| {
            it.put("time", now).interface(only).list("interfaces", [only], Self::interface)
        })
    }

    /// A file system of which something has a part.
    fn part(&mut self, now: &str, of: &Filesystem, bytes: u64) -> &mut Self {
        self.put("time", now)
            .put("availableBytes", of.available_bytes)
            .put("capacityBytes", of.capacity_bytes);
        self.put("usedBytes", bytes).put("inodesFree", of.inodes_free).put("inodes", of.inodes)
    }

    fn whole(&mut self, now: &str, of: &Filesystem) -> &mut Self {
        self.part(now, of, of.used_bytes).put("inodesUsed", of.inodes_used)
    }

    fn pod(
        &mut self,
        now: &str,
        pod: &PodStats,
        written: Option<&Written>,
        claims: &BTreeMap<ObjectKey, Filesystem>,
        uplink: Option<(&str, Traffic)>,
    ) -> &mut Self {
        let (namespace, total) = (pod.namespace(), pod.total());
        let limit = |container| u64::try_from(pod.limit(container, "memory")?.units()).ok();
        self.name("podRef").object(|it| {
            it.put("name", &pod.runs.key.name).put("namespace", namespace).put("uid", &pod.uid)
        });
        self.usage(pod.runs.accepted_ms, &total, pod.containers.iter().map(limit).sum());
        self.list("containers", &pod.containers, |it, container| {
            let name = &container.run.task.name;
            it.put("name", name).usage(
                container.run.started.started_ms,
                &container.figures,
                limit(container),
            );
            let Some((of, [layer, log])) =
                written.and_then(|it| Some((&it.ephemeral, it.containers.get(name)?)))
            else {
                return it;
            };
            it.name("rootfs")
                .object(|it| it.part(now, of, *layer))
                .name("logs")
                .object(|it| it.part(now, of, *log))
        });
        let volumes = pod.list("volumes").iter().filter_map(|volume| {
            let (name, claim) = (volume["name"].as_str()?, claim_of(pod, volume));
            let measured =
                claim.as_ref().map_or_else(|| written?.volumes.get(name), |key| claims.get(key));
            Some((name, measured?, claim))
        });
        self.list("volume", volumes, |it, (name, measured, claim)| {
            if let Some(claim) = claim {
                it.name("pvcRef")
                    .object(|it| it.put("name", &claim.name).put("namespace", namespace));
            }
            it.put("name", name).whole(now, measured)
        });
        if let Some(written) = written {
            self.name("ephemeral-storage").object(|it| it.whole(now, &written.ephemeral));
        }
        self.name("process_stats").object(|it| it.known("process_count", total.threads));
        self.network(
            now,
            pod.network
                .map(|traffic| ("eth0", traffic))
                .or(uplink.filter(|_| pod.runs.address.is_none())),
        )
    }
}

fn time(at_ms: i64) -> String {
    timestamp::from_unix(at_ms / 1000)
}

pub(super) async fn summary(stats: &Stats, Scrape { pods, uplink }: &Scrape) -> String {
    let (node, storage) = (&stats.node, &stats.storage);
    let image_dir = timeout(&*node.seams.clock, MEASURE_TIMEOUT, async {
        for executor in &node.options.executors {
            if let Ok(Some(dir)) = executor.image_filesystem().await {
                return Some(dir);
            }
        }
        None
    });
    let (claims, written, image_dir) =
        tokio::join!(storage.claims(node, pods), storage.written(node, pods), image_dir);
    let disk = Filesystem::at(&node.options.dir).unwrap_or_default();
    let images = image_dir.flatten().and_then(|dir| Filesystem::at(&dir)).unwrap_or(disk);
    let (whole, now) = (stats.machine.measure(stats.now_ms()), &time(stats.now_ms()));
    let uplink = uplink.as_ref().map(|(name, traffic)| (name.as_str(), *traffic));
    let max_pid = machine::read("sys/kernel/pid_max").trim().parse().ok();
    let mut text = Vec::new();
    Fields(&mut text).object(|it| {
        it.name("node").object(|it| {
            it.put("nodeName", &node.options.node_name).usage(
                whole.booted_ms,
                &whole.figures,
                whole.memory,
            );
            it.network(now, uplink);
            it.name("fs").object(|it| it.whole(now, &disk));
            it.name("runtime").object(|it| {
                it.name("imageFs").object(|it| it.whole(now, &images));
                it.name("containerFs").object(|it| it.whole(now, &images))
            });
            it.name("rlimit").object(|it| {
                it.put("time", now).known("maxpid", max_pid).known("curproc", whole.figures.threads)
            })
        });
        it.list("pods", pods, |it, pod| {
            it.pod(now, pod, written.get(&pod.uid).map(|it| &**it), &claims, uplink)
        })
    });
    String::from_utf8(text).unwrap_or_default()
}

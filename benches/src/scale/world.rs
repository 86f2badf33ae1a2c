//! A cluster with its client. Measures how long pods take to reach a state.

use super::Bench;
use crate::Outcome;
use crate::figure::print;
use crate::usage::{cpu_seconds, resident_mib};
use futures::{StreamExt, TryStreamExt, stream};
use quorate::resources::{Change, Object};
use quorate::seams::{SharedClock, timeout};
use quorate::{Cluster, ClusterBuilder, json};
use quorate_reconcile::{CacheChange, Changes};
use std::cell::Cell;
use std::future::{Future, ready};
use std::ops::Range;
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// Maximum number of concurrent batches of the client.
const CLIENTS: usize = 8;
/// More than any scenario needs.
const QUOTA: u64 = 16 << 30;
/// Time limit for a cluster to become ready. Scenarios have shorter limits.
const READY: Duration = Duration::from_secs(600);
/// A cluster is idle when it uses less than this percentage of a core.
const IDLE_CPU_PERCENT: f64 = 25.0;
/// How long it must stay below this limit, and the maximum number of attempts.
const PAUSE: Duration = Duration::from_secs(1);
const MAX_IDLE_POLLS: u32 = 30;

/// A cluster in its own directory.
pub(crate) struct World<'b> {
    pub(crate) cluster: Cluster,
    pub(crate) bench: &'b Bench,
    dir: TempDir,
    nodes: u32,
}

/// A number of pods, and the state that they should reach.
pub(crate) struct PodTarget<'r> {
    pub(crate) pods: u32,
    pub(crate) reached: &'r dyn Fn(&Object) -> bool,
    /// The time limit, after which the pods so far count. Without one, wait for all.
    pub(crate) time_limit: Option<Duration>,
}

impl<'b> World<'b> {
    /// A cluster with all controllers and simulated nodes that run pods.
    pub(crate) async fn start(bench: &'b Bench, nodes: u32) -> Outcome<Self> {
        let dir = bench.dir()?;
        let cluster = start(full(nodes), &dir).await?;
        Ok(Self { cluster, bench, dir, nodes })
    }

    /// A cluster in which only the scheduler acts on pods.
    pub(crate) async fn only_scheduler(bench: &'b Bench) -> Outcome<Self> {
        let dir = bench.dir()?;
        // The smallest controller, because a control plane without controllers never becomes ready.
        let builder = Cluster::builder()
            .disable(quorate::Component::Controllers)
            .enable(quorate::Component::controller("priorityclass"))
            .disable(quorate::Component::ServiceProxy);
        let cluster = start(builder, &dir).await?;
        Ok(Self { cluster, bench, dir, nodes: 0 })
    }

    /// Shuts the cluster down and starts it again from its directory. Returns the seconds from the
    /// start until its controllers run.
    pub(crate) async fn restart(self) -> Outcome<(Self, f64)> {
        let Self { cluster, bench, dir, nodes } = self;
        cluster.shutdown().await?;
        let begin = Instant::now();
        let cluster = start(full(nodes), &dir).await?;
        let took = begin.elapsed().as_secs_f64();
        Ok((Self { cluster, bench, dir, nodes }, took))
    }

    pub(crate) fn clock(&self) -> &SharedClock {
        &self.cluster.objects().seams().clock
    }

    /// Runs the writes, and measures the time until the pods have reached a state.
    pub(crate) async fn measure(
        &self,
        until: PodTarget<'_>,
        writes: impl Future<Output = Outcome<()>>,
    ) -> Outcome<Elapsed> {
        let (changes, count, begin) =
            (self.cluster.cache().changes(), Cell::new(0), Stopwatch::now()?);
        let both = async { tokio::try_join!(writes, self.follow(changes, &until, &count)) };
        let done = match until.time_limit {
            None => Some(both.await),
            Some(time_limit) => timeout(&**self.clock(), time_limit, both).await,
        };
        if let Some(done) = done {
            done?;
        } else if count.get() == 0 {
            return Err(format!("none of {} pods got there", until.pods).into());
        }
        Ok(Elapsed { pods: count.get(), ..begin.passed()? })
    }

    /// Counts the pods that reach a state, until there are enough.
    async fn follow(
        &self,
        mut changes: Changes,
        until: &PodTarget<'_>,
        count: &Cell<u32>,
    ) -> Outcome<()> {
        let newly = |change: &&CacheChange| {
            let is = |object: Option<&Object>| object.is_some_and(until.reached);
            change.kind.kind == "Pod" && is(change.new.as_deref()) && !is(change.old.as_deref())
        };
        while count.get() < until.pods {
            let update = changes.next().await.ok_or("the cache has ended")?;
            let more = update.changes.iter().filter(newly).count();
            count.set(count.get().saturating_add(u32::try_from(more)?));
            self.bench.say(format!("{} of {} pods", count.get(), until.pods));
        }
        Ok(())
    }

    /// Creates objects. Fails if one is rejected.
    pub(crate) async fn write(
        &self,
        new: impl IntoIterator<Item = Object>,
    ) -> Outcome<Vec<Object>> {
        let groups = new.into_iter().map(|object| vec![Change::Create(object)]).collect();
        let mut written = Vec::new();
        for committed in self.cluster.objects().commit_each(groups).await? {
            written.extend(committed?.objects.into_iter().flatten());
        }
        Ok(written)
    }

    /// Creates numbered objects in a few concurrent batches.
    pub(crate) async fn create(
        &self,
        numbers: Range<u32>,
        object: impl Fn(u32) -> Object,
    ) -> Outcome<()> {
        self.in_batches(numbers, |batch| {
            let new: Vec<Object> = batch.map(&object).collect();
            async move { self.write(new).await.map(drop) }
        })
        .await
    }

    /// Calls a function for each batch of numbers, with a few calls at a time.
    pub(crate) async fn in_batches<F: Future<Output = Outcome<()>>>(
        &self,
        numbers: Range<u32>,
        work: impl FnMut(Range<u32>) -> F,
    ) -> Outcome<()> {
        let (size, end) = (self.bench.options.batch(), numbers.end);
        let batches =
            numbers.step_by(size as usize).map(|first| first..end.min(first.saturating_add(size)));
        let works = stream::iter(batches).map(work).buffer_unordered(CLIENTS);
        works.try_for_each(|()| ready(Ok(()))).await
    }

    /// Fills the cluster with running pods, without the scheduler. Returns how many are running
    /// within the time limit.
    pub(crate) async fn fill(
        &self,
        pods: Range<u32>,
        time_limit: Option<Duration>,
    ) -> Outcome<u32> {
        let nodes = self.nodes.max(1);
        // A cluster may be filled repeatedly, if the time was too short.
        let name = format!("filled-{}", pods.start);
        let bound = |number: u32| {
            let mut pod = pod(&name, number);
            pod.body["spec"]["nodeName"] = json!(format!("simulated-{}", number % nodes + 1));
            pod
        };
        let count = u32::try_from(pods.len())?;
        let until = PodTarget { pods: count, reached: &runs, time_limit };
        Ok(self.measure(until, self.create(pods, bound)).await?.pods)
    }

    /// Prints the CPU use and resident memory of this process once the cluster is idle.
    pub(crate) async fn measure_idle(&self, name: &str, duration: Duration) -> Outcome<()> {
        self.rest().await?;
        self.bench.say("measuring the idle cluster");
        let begin = Stopwatch::now()?;
        self.clock().sleep(duration).await;
        print(format!("{name}, idle: CPU"), "%", [begin.passed()?.share()]);
        print(format!("{name}, idle: memory"), "MiB", [resident_mib(std::process::id())?]);
        Ok(())
    }

    /// Waits until the cluster is idle.
    pub(crate) async fn rest(&self) -> Outcome<()> {
        for _ in 0..MAX_IDLE_POLLS {
            self.bench.say("waiting until it is at rest");
            let begin = Stopwatch::now()?;
            self.clock().sleep(PAUSE).await;
            if begin.passed()?.share() < IDLE_CPU_PERCENT {
                break;
            }
        }
        Ok(())
    }
}

fn full(nodes: u32) -> ClusterBuilder {
    Cluster::builder().simulated_nodes(nodes)
}

async fn start(builder: ClusterBuilder, dir: &TempDir) -> Outcome<Cluster> {
    let cluster = builder.data_dir(dir.path()).store(|store| store.quota(QUOTA)).start().await?;
    cluster.ready(READY).await?;
    Ok(cluster)
}

/// A small web server, a typical pod.
pub(crate) fn pod(name: &str, number: u32) -> Object {
    let key = quorate::types::ObjectKey::namespaced("default", format!("{name}-{number}"));
    let mut pod = Object::new::<quorate::kinds::Pod>(key);
    pod.metadata.labels.insert("app".to_owned(), name.to_owned());
    let requests = json!({ "cpu": "100m", "memory": "128Mi" });
    let container =
        json!({ "name": "main", "image": "web:1", "resources": { "requests": requests } });
    pod.body.insert("spec".to_owned(), json!({ "containers": [container] }));
    pod
}

pub(crate) fn is_bound(pod: &Object) -> bool {
    pod.pointer("/spec/nodeName").is_some()
}

fn runs(pod: &Object) -> bool {
    pod.pointer("/status/phase").is_some_and(|phase| phase == "Running")
}

/// The duration of a measurement in seconds, with its number of pods.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Elapsed {
    pub(crate) pods: u32,
    pub(crate) seconds: f64,
    pub(crate) cpu: f64,
}

impl Elapsed {
    /// Prints the time, the pods per second, and the CPU time of the whole process per pod.
    pub(crate) fn print(&self, name: &str) {
        let pods = f64::from(self.pods);
        print(format!("{name}: time"), "s", [self.seconds]);
        print(format!("{name}: rate"), "/s", [pods / self.seconds]);
        print(format!("{name}: CPU per pod"), "ms", [self.cpu * 1e3 / pods]);
    }

    /// CPU use in percent of a core.
    pub(crate) fn share(&self) -> f64 {
        self.cpu / self.seconds * 100.0
    }
}

/// The start of a measurement.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stopwatch {
    at: Instant,
    cpu: f64,
}

impl Stopwatch {
    pub(crate) fn now() -> Outcome<Self> {
        Ok(Self { at: Instant::now(), cpu: cpu_seconds()? })
    }

    pub(crate) fn passed(self) -> Outcome<Elapsed> {
        let (seconds, cpu) = (self.at.elapsed().as_secs_f64(), cpu_seconds()? - self.cpu);
        Ok(Elapsed { pods: 0, seconds, cpu })
    }
}

//! The cluster of the showcase, and functions that all steps need.

use crate::pods::{NAMESPACE, describe, node, pods, ready};
use crate::rates::Rates;
use crate::report::Failure;
use crate::workspace::Workspace;
use movie_recommender::Viewers;
use movie_recommender::web::HttpClient;
use quorate::kinds::{CronJob, Deployment, Job, Namespace, PersistentVolume, Service};
use quorate::reconcile::Snapshot;
use quorate::resources::{DeleteOptions, Kind, Object};
use quorate::types::ObjectKey;
use quorate::{Cluster, NodeTiming, json};
use quorate_seams::{SharedClock, SystemClock, Task};
use std::path::PathBuf;
use std::time::Duration;

/// Limit on the time of any single wait.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);
const NODES: u8 = 3;
const PAUSE: Duration = Duration::from_millis(50);

pub(crate) struct Stage {
    pub(crate) cluster: Cluster,
    pub(crate) workspace: Workspace,
    pub(crate) viewers: Viewers,
    pub(crate) caller: HttpClient,
    pub(crate) clock: SharedClock,
    /// The number of viewers in the data set.
    pub(crate) population: u32,
    _rates: Task<()>,
}

impl Stage {
    /// Starts three members and three nodes. If there is a component, it serves the recommendations.
    pub(crate) async fn set(population: u32, component: Option<PathBuf>) -> Result<Self, Failure> {
        let (workspace, rates) = (Workspace::create(component)?, Rates::default());
        let started = Cluster::builder()
            .data_dir(workspace.root().join("data"))
            .members(3)
            .agents(NODES)
            .images(workspace.root().join("images"))
            .metrics(rates.clone())
            .nodes(|nodes| {
                nodes.timing(NodeTiming {
                    heartbeat: Duration::from_secs(1),
                    lease: Duration::from_secs(4),
                    evict_after: Duration::from_secs(1),
                })
            })
            .serve("127.0.0.1:0")
            .start();
        let cluster = started.await?;
        cluster.ready(TIMEOUT).await?;
        let api = cluster.api_url().ok_or("the API is not served")?;
        let viewers = Viewers::connect(api, NAMESPACE)?;
        let (caller, clock) = (HttpClient::default(), SystemClock::shared());
        let _rates = rates.follow(cluster.cache().clone());
        Ok(Self { cluster, workspace, viewers, caller, clock, population, _rates })
    }

    /// Applies all manifests, and the objects that tell pods how to reach the API.
    pub(crate) async fn apply(&self) -> Result<String, Failure> {
        let mut count = 0;
        for (file, text) in self.workspace.manifests(self.population) {
            count += self.cluster.load(file, &text).await?.len();
            if file.starts_with("01") {
                self.announce().await?;
            }
        }
        Ok(format!("{count} objects"))
    }

    /// Creates a Service for the API, which every pod can reach, and a ConfigMap with its address.
    async fn announce(&self) -> Result<(), Failure> {
        let port = self.cluster.api_address().ok_or("the API is not served")?.port();
        let service = include_str!("api.yaml").replace("8001", &port.to_string());
        self.cluster.load("api.yaml", &service).await?;
        let address = self.observe("the API's Service", async || self.address("api").ok()).await?;
        let data = json!({ "API_SERVER": format!("http://{address}"), "NAMESPACE": NAMESPACE });
        let metadata = json!({ "name": "cluster", "namespace": NAMESPACE });
        let map =
            json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data });
        self.cluster.load("cluster.json", &map.to_string()).await?;
        Ok(())
    }

    /// Waits until a Job has imported the data set.
    pub(crate) async fn import(&self) -> Result<String, Failure> {
        self.job_done("import").await?;
        let all = self.viewers.all().await?;
        let ratings: usize = all.iter().map(|viewer| viewer.spec.ratings.0.len()).sum();
        if all.len() != usize::try_from(self.population)? {
            return Err(format!("{} viewers are in the store", all.len()).into());
        }
        Ok(format!("{ratings} ratings of {} viewers are in the store", all.len()))
    }

    /// Starts the scheduled Job manually, as `kubectl create job --from` does.
    pub(crate) async fn features(&self) -> Result<String, Failure> {
        let key = ObjectKey::namespaced(NAMESPACE, "features");
        let cron = self.cluster.objects().get(&CronJob::group_kind(), &key).await?;
        let spec = cron.pointer("/spec/jobTemplate/spec").ok_or("it has no template")?;
        let by_hand = json!({ "cronjob.kubernetes.io/instantiate": "manual" });
        let metadata =
            json!({ "name": "features-first", "namespace": NAMESPACE, "annotations": by_hand });
        let job =
            json!({ "apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec });
        self.cluster.objects().create(Object::from_value(job)?).await?;
        self.job_done("features-first").await?;
        Ok("a job has counted all ratings".to_owned())
    }

    /// Waits until the schedule has started a Job, and that has succeeded.
    pub(crate) async fn schedule(&self) -> Result<String, Failure> {
        let key = ObjectKey::namespaced(NAMESPACE, "features");
        let ran = |snapshot: &Snapshot| {
            snapshot.get::<CronJob>(&key)?.status.as_ref()?.last_successful_time.clone()
        };
        // It is due once a minute.
        self.until("a scheduled job", 2 * TIMEOUT, ran).await?;
        Ok("the job runs every minute by itself".to_owned())
    }

    async fn job_done(&self, name: &str) -> Result<(), Failure> {
        let key = ObjectKey::namespaced(NAMESPACE, name);
        let done = |snapshot: &Snapshot| {
            let job = snapshot.get::<Job>(&key)?;
            job.status.as_ref()?.succeeded.filter(|count| *count > 0).map(drop)
        };
        self.until(&format!("job {name}"), TIMEOUT, done).await
    }

    /// Waits until every Deployment has exactly the pods that it should have. Returns their numbers.
    pub(crate) async fn settled(&self) -> Result<String, Failure> {
        let settled = |snapshot: &Snapshot| {
            let exact = |app: &str, wanted: usize| pods(snapshot, app).len() == wanted;
            (is_whole(snapshot, "") && wanted(snapshot).all(|(app, wanted)| exact(&app, wanted)))
                .then_some(())
        };
        self.until("all pods", TIMEOUT, settled).await?;
        let count = |(app, wanted): (String, usize)| format!("{wanted} × {app}");
        Ok(wanted(&self.cluster.snapshot()).map(count).collect::<Vec<_>>().join(", "))
    }

    /// Waits until the objects meet a condition.
    pub(crate) async fn until<T>(
        &self,
        what: &str,
        limit: Duration,
        condition: impl FnMut(&Snapshot) -> Option<T>,
    ) -> Result<T, Failure> {
        let seen = self.cluster.until(limit, condition).await;
        seen.ok_or_else(|| {
            let pods = describe(&self.cluster.snapshot());
            format!("waited {} s for {what}; pods: {pods}", limit.as_secs()).into()
        })
    }

    /// Polls for a condition that no object shows.
    pub(crate) async fn observe<T>(
        &self,
        what: &str,
        mut look: impl AsyncFnMut() -> Option<T>,
    ) -> Result<T, Failure> {
        let end = self.clock.now() + TIMEOUT;
        loop {
            if let Some(found) = look().await {
                return Ok(found);
            }
            if self.clock.now() > end {
                return Err(format!("waited {} s for {what}", TIMEOUT.as_secs()).into());
            }
            self.clock.sleep(PAUSE).await;
        }
    }

    /// The address of a service of the recommender.
    pub(crate) fn address(&self, service: &str) -> Result<String, Failure> {
        let key = ObjectKey::namespaced(NAMESPACE, service);
        let found = self.cluster.snapshot().get::<Service>(&key);
        let address = found.as_ref().and_then(|found| {
            let spec = found.spec.as_ref()?;
            Some(format!("{}:{}", spec.cluster_ip.as_ref()?, spec.ports.as_ref()?.first()?.port))
        });
        address.ok_or_else(|| format!("Service {service} has no address").into())
    }

    /// Kills the pods, which would outlive this process, and keeps the files for an investigation.
    pub(crate) async fn abandon(self) {
        for number in 1..=NODES {
            // A step may have killed one of them already.
            let _ = self.cluster.kill_node(&format!("node-{number}")).await;
        }
        self.workspace.keep();
    }

    /// Deletes all objects and stops the cluster.
    pub(crate) async fn clear(self) -> Result<(), Failure> {
        for (kind, name) in
            [(Namespace::group_kind(), NAMESPACE), (PersistentVolume::group_kind(), NAMESPACE)]
        {
            let key = ObjectKey::cluster(name);
            let _ = self.cluster.objects().delete(&kind, &key, DeleteOptions::default()).await?;
            let gone = |snapshot: &Snapshot| snapshot.object(&kind, &key).is_none().then_some(());
            self.until(&format!("the end of {kind} {name}"), TIMEOUT, gone).await?;
        }
        self.cluster.shutdown().await?;
        self.workspace.remove()
    }
}

/// The Deployments, and the number of pods that each should have.
fn wanted(snapshot: &Snapshot) -> impl Iterator<Item = (String, usize)> {
    snapshot.list_in::<Deployment>(NAMESPACE).map(|deployment| {
        let wanted = deployment.spec.replicas.unwrap_or(1);
        (deployment.metadata().name.clone(), usize::try_from(wanted).unwrap_or(0))
    })
}

/// Whether every Deployment has enough ready pods, not counting those on the node `without`.
pub(crate) fn is_whole(snapshot: &Snapshot, without: &str) -> bool {
    wanted(snapshot).all(|(app, wanted)| {
        let pods = ready(snapshot, &app);
        pods.iter().filter(|pod| node(pod) != Some(without)).count() >= wanted
    })
}

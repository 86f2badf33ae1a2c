//! A server: a member of the store, and beside it cache, controllers and scheduler, wired as in `quorate`.

use crate::cluster::Cluster;
use crate::plan::LEASE;
use futures::StreamExt;
use futures::future::{BoxFuture, pending};
use quorate_controllers::{ControllerOptions, NodeLifecycleOptions};
use quorate_reconcile::{Cache, Runtime, while_leading};
use quorate_resources::Objects;
use quorate_scheduler::{Scheduler, SchedulerOptions};
use quorate_seams::{Host, SimDisk, TaskSet};
use quorate_store::{KeyRange, SharedStore, WatchRequest};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// The wait before something that has failed is tried again.
const RETRY: Duration = Duration::from_millis(100);

/// A request of a client, which the server runs.
pub(crate) type Request = Box<dyn FnOnce(Objects) -> BoxFuture<'static, ()> + Send>;

/// Starts a server from its disk, with an empty cache.
pub(crate) fn start(cluster: &Arc<Cluster>, host: Host) {
    cluster.members.start(host);
    drop(cluster.control.spawn_on(host, serve(Arc::clone(cluster), host)));
}

async fn serve(cluster: Arc<Cluster>, host: Host) {
    let store = loop {
        if let Some(store) = cluster.members.store(host) {
            break store;
        }
        cluster.clock.sleep(RETRY).await;
    };
    let seams = cluster.seams(host, SimDisk::new().shared());
    let objects = Objects::new(Arc::clone(&store), Arc::clone(&cluster.registry), seams);
    let objects =
        quorate_controllers::admission().into_iter().fold(objects, Objects::with_admission);
    let tasks = TaskSet::new();
    tasks.spawn(observe(Arc::clone(&cluster), store));
    tasks.spawn(control_plane(objects.clone()));
    let (sender, mut requests) = mpsc::unbounded_channel::<Request>();
    cluster.state().servers.insert(host, sender);
    while let Some(request) = requests.recv().await {
        tasks.spawn(request(objects.clone()));
    }
}

async fn control_plane(objects: Objects) {
    let cache = loop {
        if let Ok(cache) = Cache::start(objects.clone()).await {
            break cache;
        }
        objects.seams().clock.sleep(RETRY).await;
    };
    let node = NodeLifecycleOptions { grace: LEASE, ..NodeLifecycleOptions::default() };
    let reconcilers = quorate_controllers::all(ControllerOptions::default().node(node));
    let _controllers =
        Runtime::builder(objects.clone(), Arc::clone(&cache)).reconcilers(reconcilers).start();
    let _scheduler = while_leading(Arc::clone(objects.store()), move |term| {
        let options = SchedulerOptions::default();
        Scheduler::new(objects.fenced(Some(term)), Arc::clone(&cache), options).run()
    });
    pending::<()>().await;
}

/// Adds what this member applies to the history, unless another one was quicker.
async fn observe(cluster: Arc<Cluster>, store: SharedStore) {
    loop {
        let next = cluster.observed.borrow().next();
        let request = WatchRequest::new(KeyRange::prefix("/")).from(next).with_progress();
        if let Ok(mut batches) = store.watch(request).await {
            while let Some(Ok(batch)) = batches.next().await {
                let seen = *cluster.observed.borrow();
                let revisions =
                    batch.events.chunk_by(|a, b| a.kv.mod_revision == b.kv.mod_revision);
                for events in revisions.filter(|events| events[0].kv.mod_revision > seen) {
                    cluster.state().commit(&cluster.registry, events);
                }
                cluster.observed.send_replace(seen.max(batch.revision));
            }
        }
        cluster.clock.sleep(RETRY).await;
    }
}

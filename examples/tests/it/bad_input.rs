//! Mistakes of users, on a whole cluster: each error names the mistake, and everything else keeps working.

use super::support::{TIMEOUT, builder, container, remove, start};
use futures::future::BoxFuture;
use quorate::Cluster;
use quorate::kinds::{ConfigMap, Pod};
use quorate::seams::{Clock, Monotonic, Seams, SharedClock, SystemClock, WallTime};
use quorate::types::ObjectKey;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

fn pod(name: &str, image: &str) -> String {
    format!(
        "apiVersion: v1\nkind: Pod\nmetadata: {{name: {name}, namespace: default}}\n\
         spec:\n  terminationGracePeriodSeconds: 1\n  runtimeClassName: process\n  containers:\n  \
         - name: main\n    image: {image}\n    args: [\"3600\"]\n"
    )
}

fn config_map(metadata: &str, rest: &str) -> String {
    format!("apiVersion: v1\nkind: ConfigMap\nmetadata: {{{metadata}}}\n{rest}")
}

/// The reason and the message that explain why the pod's container waits.
async fn waiting(cluster: &Cluster, name: &str) -> (String, String) {
    let reason = cluster.until(TIMEOUT, |snapshot| {
        let waiting = container(snapshot, name)?.state?.waiting?;
        let (reason, message) = (waiting.reason?, waiting.message?);
        (reason != "ContainerCreating").then_some((reason, message))
    });
    reason.await.expect("the status says why")
}

async fn runs(cluster: &Cluster, name: &str) {
    let key = ObjectKey::namespaced("default", name);
    let running = cluster.until(TIMEOUT, |snapshot| {
        let pod = snapshot.get::<Pod>(&key)?;
        let phase = pod.status.as_ref()?.phase.clone()?;
        (phase == "Running").then_some(())
    });
    running.await.unwrap_or_else(|| panic!("pod {name} does not run"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missing_executable_is_named_in_the_pods_status_and_the_rest_runs() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = start(builder(dir.path())).await;
    cluster.load("missing.yaml", &pod("missing", "file:///no/such/program")).await.unwrap();
    cluster.load("sleeper.yaml", &pod("sleeper", "file:///bin/sleep")).await.unwrap();
    runs(&cluster, "sleeper").await;
    let (reason, message) = waiting(&cluster, "missing").await;
    assert!(matches!(reason.as_str(), "ErrImagePull" | "ImagePullBackOff"), "{reason}");
    assert!(message.contains("/no/such/program"), "{message}");
    cluster.load("later.yaml", &pod("later", "file:///bin/sleep")).await.unwrap();
    runs(&cluster, "later").await;
    for name in ["missing", "sleeper", "later"] {
        remove(&cluster, name).await;
    }
    cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn apply_stops_at_an_invalid_document_and_keeps_earlier_ones() {
    let good = config_map("name: good, namespace: default", "data: {a: b}\n");
    let bad = [
        ("spec: [".to_owned(), "line"),
        ("apiVersion: v1\nkind: Cauldron\nmetadata: {name: bad}\n".to_owned(), "Cauldron"),
        (config_map("name: bad, namespace: default", "date: {a: b}\n"), "date"),
        (config_map("name: bad, namespace: default", "data: {a: [1]}\n"), "data.a"),
        (config_map("name: bad, namespace: nowhere", "data: {a: b}\n"), "nowhere"),
        (config_map("name: Bad_Name, namespace: default", ""), "metadata.name"),
        (config_map("name: bad, namespace: default, labels: {a: \"no spaces\"}", ""), "labels"),
    ];
    let cluster = Cluster::builder().start().await.unwrap();
    for (number, (text, expected)) in bad.into_iter().enumerate() {
        let file = format!("case-{number}.yaml");
        let error = cluster.load(&file, &format!("{good}---\n{text}")).await.unwrap_err();
        let error = error.to_string();
        assert!(error.contains(&file), "{error:?} names the file {file}");
        assert!(error.contains("document 2"), "{error:?} names the document");
        assert!(error.contains(expected), "{error:?} says {expected:?}");
        let seen = cluster.until(TIMEOUT, |snapshot| {
            snapshot.get::<ConfigMap>(&ObjectKey::namespaced("default", "good"))
        });
        assert!(seen.await.is_some(), "the first document of case {number} stays applied");
        let snapshot = cluster.snapshot();
        let names: Vec<_> =
            snapshot.list::<ConfigMap>().map(|map| map.metadata().name.clone()).collect();
        assert_eq!(names, ["good"], "nothing of the bad document of case {number}");
    }
    let data = format!("data: {{a: {}}}\n", "x".repeat(10 << 20));
    let huge = format!("{good}---\n{}", config_map("name: huge, namespace: default", &data));
    let error = cluster.load("huge.yaml", &huge).await.unwrap_err().to_string();
    assert!(
        error.contains("huge.yaml") && error.len() < 1000,
        "a short error for 10 MB: {error:.300}"
    );
    cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_directory_of_another_cluster_or_in_use_is_refused_and_goes_on_working() {
    let dir = tempfile::tempdir().unwrap();
    let first = start(builder(dir.path()).agents(0)).await;
    let error = builder(dir.path()).agents(0).start().await.unwrap_err().to_string();
    assert!(error.contains("in use") || error.contains("127."), "{error}");
    first.load("map.yaml", &config_map("name: kept, namespace: default", "")).await.unwrap();
    first.shutdown().await.unwrap();

    let other = Cluster::builder().data_dir(dir.path()).members(3).start().await;
    let error = other.unwrap_err().to_string();
    assert!(error.contains("cluster of 1 members, but 3 are configured"), "{error}");

    let again = start(builder(dir.path()).agents(0)).await;
    let key = ObjectKey::namespaced("default", "kept");
    let kept = again.until(TIMEOUT, |snapshot| snapshot.get::<ConfigMap>(&key));
    assert!(kept.await.is_some(), "what was there is still there");
    again.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_data_directory_that_cannot_be_used_is_named_with_the_reason() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("file");
    std::fs::write(&file, "mine").unwrap();
    // Nobody can create files in /sys, not even root.
    for path in [file.as_path(), &file.join("below"), Path::new("/sys/quorate-data")] {
        let error = builder(path).start().await.unwrap_err().to_string();
        let names = error.contains(path.to_str().unwrap());
        assert!(names && error.contains("choose another directory"), "{error}");
    }
    assert_eq!(std::fs::read_to_string(&file).unwrap(), "mine");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_clock_that_was_set_back_a_day_stops_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let first = start(builder(dir.path())).await;
    first.load("kept.yaml", &pod("kept", "file:///bin/sleep")).await.unwrap();
    runs(&first, "kept").await;
    let process = container(&first.snapshot(), "kept").unwrap().container_id;
    first.shutdown().await.unwrap();

    let seams = Seams { clock: Arc::new(DayBefore(SystemClock::shared())), ..Seams::system() };
    let again = start(builder(dir.path()).seams(seams)).await;
    again.load("new.yaml", &pod("new", "file:///bin/sleep")).await.unwrap();
    runs(&again, "new").await;
    runs(&again, "kept").await;
    let found = container(&again.snapshot(), "kept").unwrap().container_id;
    assert_eq!(found, process, "it was not restarted");
    for name in ["kept", "new"] {
        remove(&again, name).await;
    }
    again.shutdown().await.unwrap();
}

/// The machine's clock, set back by a day.
#[derive(Debug)]
struct DayBefore(SharedClock);

impl Clock for DayBefore {
    fn now(&self) -> Monotonic {
        self.0.now()
    }

    fn wall(&self) -> WallTime {
        WallTime(self.0.wall().0.saturating_sub(Duration::from_secs(24 * 3600)))
    }

    fn sleep_until(&self, deadline: Monotonic) -> BoxFuture<'static, ()> {
        self.0.sleep_until(deadline)
    }
}

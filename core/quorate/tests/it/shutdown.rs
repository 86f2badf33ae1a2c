//! A cluster that has been shut down leaves nothing in its process.

use quorate::ServeOptions;
use quorate::prelude::*;
use quorate::seams::SystemClock;
use quorate_test_support::fake_executor::FakeExecutor;
use std::sync::Arc;

#[derive(Debug)]
struct Holder {
    _held: Arc<FakeExecutor>,
}

impl Plugin for Holder {
    type State = ();

    fn name(&self) -> &'static str {
        "Holder"
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_task_cache_file_or_extension_is_left() {
    let (dir, executor) = (tempfile::tempdir().unwrap(), FakeExecutor::new());
    let (of_nodes, plugin) = (executor.clone(), Holder { _held: executor.clone() });
    let builder = Cluster::builder()
        .data_dir(dir.path())
        .agents(1)
        .plugin(plugin)
        .executor(move |_| Ok(of_nodes.clone()));
    let cluster = builder.serve(ServeOptions::new("127.0.0.1:0").tls()).start().await.unwrap();
    let pod = "{apiVersion: v1, kind: Pod, metadata: {name: web}, spec: {runtimeClassName: fake, containers: [{name: a, image: a}]}}";
    cluster.load("pod.yaml", pod).await.unwrap();
    cluster.until(Duration::from_secs(60), |_| executor.state().starts.pop_first()).await.unwrap();
    let cache = Arc::downgrade(cluster.cache());
    cluster.shutdown().await.unwrap();
    let left = || {
        let open = std::fs::read_dir("/proc/self/fd")
            .unwrap()
            .filter_map(|fd| fd.ok()?.path().read_link().ok());
        let files = open.filter(|path| path.starts_with(dir.path())).count();
        let tasks = tokio::runtime::Handle::current().metrics().num_alive_tasks();
        [tasks, files, cache.strong_count(), Arc::strong_count(&executor) - 1]
    };
    for _ in (0..2000).take_while(|_| left() != [0; 4]) {
        SystemClock::shared().sleep(Duration::from_millis(10)).await;
    }
    assert_eq!(left(), [0; 4], "tasks, files, caches and extensions");
}

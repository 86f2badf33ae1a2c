//! Starting and stopping one instance on disk.

use crate::loopback::Loopback;
use crate::notes::{Command, Notes, client, wait_for_text, write};
use quorate_runtime::{Error, Instance};
use quorate_test_support::eventually;
use std::net::TcpListener;
use std::time::Duration;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lone_instance_needs_only_a_directory() {
    let dir = tempfile::tempdir().unwrap();
    let builder = Instance::builder(dir.path().join("data")).machine(Notes);
    let first = builder.clone().start().await.unwrap();
    write(&first, 0, "text").await;
    assert!(matches!(builder.clone().start().await, Err(Error::DataDir { .. })));
    assert!(matches!(first.leave().await, Err(Error::Membership(_))));
    first.shutdown().await.unwrap();

    let second = builder.start().await.unwrap();
    assert_eq!(second.cluster_id(), first.cluster_id());
    wait_for_text(&second, 0, "text").await;
    assert!(second.maintenance().verify().await.unwrap().is_whole());

    std::fs::rename(dir.path().join("data"), dir.path().join("moved")).unwrap();
    let error = second.run_until_signal().await.unwrap_err();
    assert!(
        matches!(&error, Error::Failed(cause) if matches!(**cause, Error::DataDir { .. })),
        "{error}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_does_not_keep_a_dropped_instance_running() {
    let loopback = Loopback::new(1);
    let instance = loopback.builder(0).start().await.unwrap();
    write(&instance, 0, "text").await;
    let notes = client(&instance);
    let address = instance.address().to_owned();
    drop(instance);
    eventually("a free port", async || TcpListener::bind(&address).is_ok()).await;

    let instance = loopback.builder(0).start().await.unwrap();
    notes.execute(Command::Remove(0)).await.unwrap_err();
    wait_for_text(&instance, 0, "text").await;
}

#[tokio::test]
async fn an_invalid_setting_is_named() {
    let loopback = Loopback::new(1);
    let bare = || Instance::builder(loopback.path("0"));
    let in_memory = Instance::in_memory().start().await.unwrap();
    for (expected, builder) in [
        ("secret", bare().address("127.0.0.1:0")),
        ("address", bare().seeds(["127.0.0.1:1"])),
        ("address", loopback.builder(0).address("no port")),
        ("seeds", loopback.builder(0).seeds::<&str>([])),
        ("voters", bare().voters(2)),
        ("name", bare().name("../a")),
        ("lease", bare().lease(Duration::ZERO)),
        ("quota", bare().quota(1)),
        ("data_dir", Instance::builder("")),
        ("beside", bare().beside(&in_memory)),
    ] {
        let error = builder.start().await.unwrap_err();
        assert!(
            matches!(error, Error::Setting { field, .. } if field == expected),
            "{expected}: {error}"
        );
    }
}

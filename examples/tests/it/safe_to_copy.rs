//! Examples are safe to copy: the pods of the first program serve no file of the machine, and can be stopped.

use super::manual::{blocks, files, here, manual};
use super::support::builder;
use quorate::kinds::{Pod, Service};
use quorate::prelude::*;
use quorate_test_support::{Need, eventually, require, tcp};
use std::fs;
use std::path::Path;

const LIMIT: Duration = Duration::from_secs(120);
const PAGE: &str = include_str!("../../../docs/getting-started/first-program.md");

/// Waits until three pods are ready after this many restarts. Returns their entries in `/proc`.
async fn processes(cluster: &Cluster, restarts: i32) -> Vec<String> {
    let process = |pod: Typed<Pod>| {
        let status = pod.status.as_ref()?.container_statuses.as_ref()?.first()?;
        let id = status.container_id.as_ref()?.replace("process://", "/proc/");
        (status.ready && status.restart_count == restarts).then_some(id)
    };
    let ready = cluster.until(LIMIT, |objects| {
        Some(objects.list::<Pod>().filter_map(process).collect::<Vec<_>>())
            .filter(|it| it.len() == 3)
    });
    ready.await.expect("three pods are ready")
}

/// The response to a request, as soon as the Service has an endpoint.
async fn get(address: &str, path: &str) -> String {
    let request = format!("GET {path} HTTP/1.0\r\n\r\n");
    let attempt = async || tcp::exchange((address, 8080), &request);
    eventually(&format!("{address} responds"), attempt).await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_programs_pods_serve_no_file_of_the_machine_and_can_be_stopped() {
    let python = "/usr/bin/python3";
    let Some(()) = require(Need::Peer(python), Path::new(python).exists()) else { return };
    let dir = tempfile::tempdir().unwrap();
    let (data, private) = (dir.path().join("data"), dir.path().join("private"));
    fs::write(&private, "for nobody else").unwrap();
    let manifest = blocks(PAGE, "```yaml\n")[0];
    let cluster = builder(&data).agents(3).start().await.unwrap();
    cluster.load("app.yaml", manifest).await.unwrap();
    let first = processes(&cluster, 0).await;
    let service = cluster.snapshot().get::<Service>(&ObjectKey::namespaced("default", "web"));
    let address = service.unwrap().spec.clone().unwrap().cluster_ip.unwrap();
    for path in ["/", "/etc/passwd", private.to_str().unwrap()] {
        let response = get(&address, path).await;
        let (_, body) = response.split_once("\r\n\r\n").unwrap();
        assert!(body.starts_with("hello from web-") && body.lines().count() == 1, "{path}: {body}");
    }

    let refused = builder(&data).offline().stop_pods().await.unwrap_err().to_string();
    assert!(refused.contains("is in use"), "{refused}");
    cluster.shutdown().await.unwrap();
    let running = |all: &[String]| all.iter().filter(|it| Path::new(it).exists()).count();
    assert_eq!(running(&first), 3);
    assert_eq!(builder(&data).offline().stop_pods().await.unwrap(), 3);
    assert_eq!(running(&first), 0);
    assert_eq!(builder(&data).offline().stop_pods().await.unwrap(), 0);

    let cluster = builder(&data).agents(3).start().await.unwrap();
    let second = processes(&cluster, 1).await;
    cluster.shutdown().await.unwrap();
    // A node in a process of its own has such a directory.
    let mut stopped = 0;
    for node in fs::read_dir(data.join("nodes")).unwrap() {
        stopped += builder(&node.unwrap().path()).offline().stop_pods().await.unwrap();
    }
    assert_eq!((stopped, running(&second)), (3, 0));
    let refused = builder(dir.path()).offline().stop_pods().await.unwrap_err().to_string();
    assert!(refused.contains("contains no node"), "{refused}");
}

#[test]
fn examples_expose_no_files_tokens_or_unauthenticated_nodes() {
    // Numbered examples and the game: the applications and tests in other folders are not meant to be copied.
    let folders = [here(""), here("game")];
    let examples = ["rs", "md"].into_iter().flat_map(|extension| files(&here(""), extension));
    let examples = examples.filter(|(path, _)| folders.iter().any(|it| path.parent() == Some(it)));
    let mut count = 0;
    for (path, text) in manual().into_iter().chain(examples) {
        let path = path.display();
        for line in text.lines() {
            let serves_root = line.contains("\"http.server\"") && !line.contains("--directory");
            assert!(!serves_root, "{path} serves the machine's files: {line}");
            let shows_token = line.starts_with("mini-kube ") && line.contains("--token ");
            assert!(!shows_token, "{path} shows a token to `ps`: {line}");
        }
        for code in text.split("```").filter(|it| it.contains(".serve(") && it.contains(".agents("))
        {
            assert!(code.contains(".tls()"), "{path} lets every user run programs: {code}");
            count += 1;
        }
    }
    assert!(count > 3, "{count}");
}

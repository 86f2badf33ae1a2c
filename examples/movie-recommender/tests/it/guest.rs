//! Serving as WebAssembly: all but two lines of the manifest are the same, and so are the responses.

use crate::world::{NAMESPACE, World, publish};
use hyper::{Method, StatusCode};
use movie_recommender::ingestion::import;
use movie_recommender::web::HttpClient;
use movie_recommender::{Catalogue, Stars, Viewers};
use movie_recommender_guest::{Source, serve};
use quorate::Cluster;
use quorate::kinds::{Pod, Service};
use quorate::types::ObjectKey;
use quorate_test_support::{Need, eventually, require};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(120);

/// The program of the component also runs natively, which makes it easy to compare with the service.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_program_with_one_thread_answers_as_the_service_does() {
    let world = World::new().await;
    world.publish_any().await;
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let guest = listener.local_addr().unwrap().to_string();
    let source = Source {
        servers: vec!["http://127.0.0.1:1".to_owned(), world.api.clone()],
        namespace: NAMESPACE.to_owned(),
        volume: world.volume().to_owned(),
    };
    // The thread runs until this process ends.
    drop(std::thread::spawn(move || serve(&listener, source)));
    world.asked(&guest, "readyz", StatusCode::OK).await;

    let film = Catalogue::get().films()[0].id;
    let rated = world.viewers.rate("viewer-0007", film, Stars::try_from(1.5).unwrap()).await;
    let last = format!("recommendations/viewer-0007?revision={}", rated.unwrap());
    for path in [
        last.as_str(),
        "recommendations/viewer-0007?revision=x",
        "recommendations/nobody",
        "popular",
        "popular/films",
    ] {
        let ask = async |server: &str| {
            world.ask(Method::GET, &format!("http://{server}/{path}"), "").await
        };
        assert_eq!(ask(&guest).await, ask(&world.serving).await, "{path}");
    }
    let metrics = crate::world::get(&format!("http://{guest}/metrics")).await;
    assert!(metrics.contains("\nhttp_requests_total 5\n"), "{metrics}");
    assert!(metrics.contains("\nviewers 200\n"), "{metrics}");
    let (status, _) = world.ask(Method::PUT, &format!("http://{guest}/popular"), "text").await;
    assert_eq!(status, StatusCode::NOT_FOUND);
}

/// Builds the component; `None` if the target is not installed.
fn component() -> Option<PathBuf> {
    const TARGET: &str = "wasm32-wasip2";
    let rustc = |words: &[&str]| Command::new("rustc").args(words).output().unwrap();
    let library = rustc(&["--print", "target-libdir", "--target", TARGET]).stdout;
    let found = Path::new(String::from_utf8(library).unwrap().trim()).is_dir();
    require(Need::Platform("the Rust target wasm32-wasip2"), found)?;
    let to = Path::new(env!("CARGO_TARGET_TMPDIR")).join("guest");
    let mut cargo = Command::new("cargo");
    cargo.args(["build", "--release", "--target", TARGET, "--package", "movie-recommender-guest"]);
    cargo.arg("--target-dir").arg(&to).current_dir(env!("CARGO_MANIFEST_DIR"));
    // The variables of the surrounding build must not affect this one.
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text != "CARGO_HOME" && (text.contains("CARGO") || text.starts_with("RUSTC")) {
            cargo.env_remove(&name);
        }
    }
    let built = cargo.output().unwrap();
    assert!(built.status.success(), "{}", String::from_utf8_lossy(&built.stderr));
    Some(to.join(TARGET).join("release/recommender-serving.wasm"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_lines_of_the_manifest_make_serving_webassembly() {
    let Some(component) = component() else { return };
    let (data, volume) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    // Nodes need a shim for processes, although no process runs here.
    let builder = Cluster::builder()
        .data_dir(data.path())
        .nodes(|nodes| nodes.shim(env!("CARGO_BIN_EXE_showcase")));
    let cluster = builder.agents(1).serve("127.0.0.1:0").start().await.unwrap();
    cluster.ready(TIMEOUT).await.unwrap();
    let api = cluster.api_address().unwrap();
    let place = volume.path().display().to_string();
    let apply = async |text: &str| {
        cluster.load("test.yaml", &text.replace("/srv/movies", &place)).await.unwrap();
    };
    apply(include_str!("../../manifests/01-movies.yaml")).await;
    let service = include_str!("../../showcase/api.yaml");
    apply(&service.replace("8001", &api.port().to_string())).await;
    let address = async |name: &str| {
        let key = ObjectKey::namespaced(NAMESPACE, name);
        let found = cluster.until(TIMEOUT, |objects| {
            let service = objects.get::<Service>(&key)?;
            let spec = service.spec.as_ref()?;
            Some(format!("{}:{}", spec.cluster_ip.as_ref()?, spec.ports.as_ref()?.first()?.port))
        });
        found.await.unwrap()
    };
    let map = format!(
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: cluster, namespace: {NAMESPACE}}}\n\
         data: {{API_SERVER: 'http://{}', NAMESPACE: {NAMESPACE}}}\n",
        address("api").await
    );
    apply(&map).await;
    let viewers = Viewers::connect(&format!("http://{api}"), NAMESPACE).unwrap();
    import(&viewers, 100).await.unwrap();
    let model = publish(&viewers, volume.path()).await;

    let serving = include_str!("../../manifests/05-serving.yaml");
    let image = format!("image: file://{}", component.display());
    let changed = serving.replace("runtimeClassName: process", "runtimeClassName: wasm");
    let changed = changed.replace("image: recommender:1.0", &image);
    let lines = serving.lines().zip(changed.lines()).filter(|(old, new)| old != new);
    assert_eq!(lines.count(), 2);
    apply(&changed).await;
    let address = address("serving").await;
    let url = format!("http://{address}/recommendations/viewer-0042");
    let statuses =
        || Vec::from_iter(cluster.snapshot().list_in::<Pod>(NAMESPACE).map(|it| it.status.clone()));
    let answered = async || match HttpClient::default().get(&url).await {
        Ok(answer) if answer.status.is_success() => Ok(answer.body),
        _ => Err(format!("{:?}", statuses())),
    };
    let body = eventually("a pod answers", answered).await;
    let found: Value = serde_json::from_slice(&body).unwrap();
    assert_eq!((&found["model"], found["films"].as_array().unwrap().len()), (&model.into(), 20));
    cluster.shutdown().await.unwrap();
}

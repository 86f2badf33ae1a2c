//! The conformance suite for executors.

use crate::bench::{Bench, clear, socket};
use bollard::{API_DEFAULT_VERSION, Docker};
use bytes::Bytes;
use futures::StreamExt;
use quorate_conformance::{Case, Probe, Quirks, Report, Subject, cases, run_with_quirks};
use quorate_docker::DockerExecutor;
use quorate_executor::{Error, Executor, Pull, PullPolicy, SharedExecutor};
use quorate_seams::Seams;
use std::path::Path;
use std::sync::Arc;

/// An archive of an image, as the engine writes it.
async fn archive(image: &str) -> Bytes {
    let docker = Docker::connect_with_unix(&socket(), 120, API_DEFAULT_VERSION).unwrap();
    let pieces: Vec<Bytes> = docker.export_image(image).map(|piece| piece.unwrap()).collect().await;
    pieces.concat().into()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_image_comes_back_from_its_archive() {
    let dir = tempfile::tempdir().unwrap();
    let Some(bench) = Bench::open(dir.path()).await else { return };
    let (executor, image) = (&bench.executor, &bench.image);
    let archive = archive(image).await;
    executor.remove_image(image).await.unwrap();
    let present = Pull { policy: PullPolicy::Never, ..Pull::default() };
    let missing = executor.pull(image, &present).await;
    executor.load(archive).await.unwrap();
    let loaded = executor.pull(image, &present).await;
    let nonsense = executor.load(Bytes::from_static(b"no archive")).await;
    bench.clean().await;
    assert!(matches!(missing, Err(Error::Artifact { .. })), "{missing:?}");
    assert!(loaded.is_ok(), "{loaded:?}");
    assert!(matches!(nonsense, Err(Error::Artifact { .. })), "{nonsense:?}");
}

/// Cases that run at the same time, each on its own node, because they mostly wait for the engine.
const CONCURRENCY: usize = 4;

fn subject(bench: &Bench, dir: &Path) -> Subject {
    let options = bench.neighbour(dir);
    let link = bench.link(&options);
    let open = Subject::opener(move || {
        let options = options.clone();
        async move { Ok(DockerExecutor::connect(options, Seams::system()).await? as SharedExecutor) }
    });
    let mut subject = Subject::new(open, &bench.image, Path::new(Probe::IN_IMAGE), dir.join("kit"));
    subject.cut = Some(Arc::new(link));
    subject.missing_image = "quorate-conformance-missing:1".to_owned();
    subject
}

/// Runs cases, prints the report, and removes what they have left.
pub(crate) async fn run(bench: &Bench, dir: &Path, quirks: Quirks, cases: &[Case]) -> Report {
    let subjects = (0..CONCURRENCY).map(|at| subject(bench, &dir.join(at.to_string())));
    let subjects: Vec<Subject> = subjects.collect();
    let report = run_with_quirks(&subjects, quirks, cases).await;
    println!("{report}");
    for subject in &subjects {
        clear(&*(subject.open)().await.unwrap()).await;
    }
    bench.clean().await;
    report
}

#[tokio::test(flavor = "multi_thread")]
async fn the_docker_executor_holds_to_the_contract() {
    let dir = tempfile::tempdir().unwrap();
    let Some(bench) = Bench::open(dir.path()).await else { return };
    let report = run(&bench, dir.path(), Quirks::default(), &cases()).await;
    assert!(report.failures().next().is_none(), "{report}");
    assert!(report.passed() > 100, "{report}");
}

//! A device of a test's own in the machine's specs of the Container Device Interface. That takes root.

use futures::TryStreamExt;
use quorate_executor::{Job, JobEvent, Runner};
use quorate_seams::{OsRandom, Random};
use std::fs;
use std::path::PathBuf;

const DIR: &str = "/var/run/cdi";

/// Removes its spec when it is dropped.
struct Spec(PathBuf);

impl Drop for Spec {
    fn drop(&mut self) {
        // The test has its result.
        let _ = fs::remove_file(&self.0);
    }
}

/// Checks that a job of the [probe](crate::Probe) gets the one of two GPUs that is assigned to it, with the spec's variable.
///
/// # Panics
/// It does not.
#[allow(clippy::unwrap_used, reason = "a test fails by panicking")]
pub async fn assert_job_gets_its_device(runner: &dyn Runner, job: Job) {
    let id = format!("GPU-{:016x}", OsRandom.next_u64());
    let device = |number| {
        format!(
            "- name: {id}-{number}\n  containerEdits:\n    deviceNodes: [{{path: /dev/own{number}, hostPath: /dev/null}}]\n"
        )
    };
    let text = format!(
        "cdiVersion: 0.6.0\nkind: nvidia.com/gpu\ncontainerEdits: {{env: [DRIVER=loaded]}}\ndevices:\n{}{}",
        device(0),
        device(1)
    );
    fs::create_dir_all(DIR).unwrap();
    let spec = Spec(format!("{DIR}/{id}.yaml").into());
    fs::write(&spec.0, text).unwrap();

    let mut job = job
        .args(["env", "read=/dev/own1", "out=has its own", "read=/dev/own0", "out=has the other"])
        .spec()
        .clone();
    job.assign(Vec::new(), &[("gpu".to_owned(), vec![format!("{id}-1")])].into());
    let mut session = runner.launch(&job).await.unwrap();
    let mut said = Vec::new();
    while let Some(event) = session.events.try_next().await.unwrap() {
        if let JobEvent::Stdout(bytes) = event {
            said.extend_from_slice(&bytes);
        }
    }
    drop(session.events);
    if let Some(cleanup) = session.cleanup {
        cleanup.await;
    }
    let said = String::from_utf8(said).unwrap();
    for line in [&format!("env CUDA_VISIBLE_DEVICES={id}-1"), "env DRIVER=loaded", "has its own"] {
        assert!(said.lines().any(|it| it == line), "{line:?} is not in {said}");
    }
    assert!(!said.contains("has the other"), "{said}");
}

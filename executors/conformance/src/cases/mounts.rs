//! Host paths that are mounted into a task.

use crate::failure::{holds, same};
use crate::{Bench, Case, Failure, Need, Verdict};
use quorate_executor::{Error, Observed, TaskMount};
use std::path::{Path, PathBuf};

pub(super) const CASES: &[Case] = &[
    case!("mounts.a_directory_at_its_own_path", own_path, [Files]),
    case!("mounts.a_directory_at_another_path", moved, [Mounts]),
    case!("mounts.a_file", file, [Mounts]),
    case!("mounts.read_only_is_read_only", read_only, [Mounts]),
    case!("mounts.a_missing_host_path_is_an_error", missing, [Mounts]),
    case!("mounts.one_that_cannot_be_given_is_unsupported", unsupported).without(Need::Mounts),
];

/// Creates a host directory with a file in it.
fn host_dir(b: &Bench<'_>) -> Result<PathBuf, Failure> {
    let dir = b.file("volume");
    std::fs::create_dir_all(&dir).map_err(Failure::kit("make a directory"))?;
    std::fs::write(dir.join("given"), "from the host").map_err(Failure::kit("write a file"))?;
    Ok(dir)
}

async fn own_path(b: &Bench<'_>) -> Verdict {
    let dir = host_dir(b)?;
    reads_and_writes(b, &dir, None).await
}

async fn moved(b: &Bench<'_>) -> Verdict {
    let dir = host_dir(b)?;
    reads_and_writes(b, &dir, Some(mount(&dir, "/volume", false))).await
}

/// Fails unless a task can use a host directory: through this mount, or else at its own path.
async fn reads_and_writes(b: &Bench<'_>, dir: &Path, mount: Option<TaskMount>) -> Verdict {
    let seen = mount.as_ref().map_or(dir, |mount| &mount.task_path).display();
    let (read, write) = (format!("read={seen}/given"), format!("write={seen}/made:from the task"));
    let mut spec = b.new_task("main", &[&read, &write]);
    spec.mounts.extend(mount);
    same("the code", Some(0), b.run_out(&spec).await?.code)?;
    same("what it read", vec!["read from the host".to_owned()], b.texts(&spec)?)?;
    let made = std::fs::read_to_string(dir.join("made"));
    let made = made.map_err(Failure::kit("read what the task wrote"))?;
    same("what it wrote", "from the task", made.as_str())
}

async fn file(b: &Bench<'_>) -> Verdict {
    let dir = host_dir(b)?;
    let mut spec = b.new_task("main", &["read=/run/given"]);
    spec.mounts.push(mount(&dir.join("given"), "/run/given", true));
    same("the code", Some(0), b.run_out(&spec).await?.code)?;
    same("what it read", vec!["read from the host".to_owned()], b.texts(&spec)?)
}

async fn read_only(b: &Bench<'_>) -> Verdict {
    let dir = host_dir(b)?;
    let mut spec = b.new_task("main", &["read=/volume/given", "refused=/volume/given"]);
    spec.mounts.push(mount(&dir, "/volume", true));
    b.run_out(&spec).await?;
    let expected = ["read from the host", "refused"].map(str::to_owned).to_vec();
    same("what it could do", expected, b.texts(&spec)?)?;
    let kept = std::fs::read_to_string(dir.join("given"));
    same("the file", "from the host", kept.map_err(Failure::kit("read a file"))?.as_str())
}

async fn missing(b: &Bench<'_>) -> Verdict {
    let mut spec = b.new_task("main", &["out=ran"]);
    spec.mounts.push(mount(&b.file("nowhere"), "/volume", false));
    let answer = match b.try_create(&spec).await {
        Ok(()) => b.executor().start(&spec.id).await.map(drop),
        refused => refused,
    };
    holds("it does not run", answer.is_err(), &answer)?;
    same("its output", Vec::<String>::new(), b.texts(&spec)?)?;
    holds("nothing is made on the host", !b.file("nowhere").exists(), "a directory")
}

async fn unsupported(b: &Bench<'_>) -> Verdict {
    let dir = host_dir(b)?;
    for mount in [mount(&dir, "/volume", false), mount(&dir, &dir.to_string_lossy(), true)] {
        let mut spec = b.new_task("main", &["exit=0"]);
        spec.mounts.push(mount);
        let answer = b.try_create(&spec).await;
        holds("it is refused", matches!(answer, Err(Error::Unsupported { .. })), &answer)?;
        same("the task", Observed::Absent, b.observe(&spec.id).await)?;
    }
    Ok(())
}

fn mount(host: &Path, task: &str, read_only: bool) -> TaskMount {
    TaskMount::new(host, task).with_read_only(read_only)
}

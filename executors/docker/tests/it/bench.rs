//! This machine's engine with the probe's image.

use bytes::Bytes;
use quorate_conformance::testing::task_id;
use quorate_conformance::{Cut, Probe};
use quorate_docker::{DockerExecutor, DockerOptions, PullPolicy};
use quorate_executor::{Executor, Health, Observed, Stop, TaskConfig};
use quorate_seams::{OsRandom, Random, Seams};
use quorate_test_support::{Need, eventually, require};
use quorate_types::Uid;
use std::error::Error;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The socket of the engine that `DOCKER_HOST` specifies, or Docker's default.
pub(crate) fn socket() -> String {
    let named = std::env::var("DOCKER_HOST").unwrap_or_default();
    named.strip_prefix("unix://").unwrap_or("/var/run/docker.sock").to_owned()
}

/// A symbolic link to the engine's socket, which a test can remove to disconnect the executor.
#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) path: PathBuf,
    pub(crate) socket: PathBuf,
}

impl Cut for Link {
    fn cut(&self) {
        // The link may already be gone.
        let _ = std::fs::remove_file(&self.path);
    }

    fn restore(&self) {
        // The link may already exist.
        let _ = symlink(&self.socket, &self.path);
    }
}

/// An engine with the probe's image. `clean` removes what the test has created.
pub(crate) struct Bench {
    pub(crate) executor: Arc<DockerExecutor>,
    pub(crate) options: DockerOptions,
    pub(crate) image: String,
    dir: PathBuf,
}

impl Bench {
    /// Requires this machine's engine.
    pub(crate) async fn open(dir: &Path) -> Option<Self> {
        let socket = PathBuf::from(socket());
        require(Need::Peer("a Docker Engine"), Self::on(dir, socket).await)
    }

    /// Connects to the engine behind a socket.
    pub(crate) async fn on(dir: &Path, socket: PathBuf) -> Result<Self, Box<dyn Error>> {
        let unique = format!("{:016x}", OsRandom.next_u128() >> 64);
        let mut options = DockerOptions::new(format!("test-{unique}"), dir.join("notes"));
        options.pull = PullPolicy::Never;
        options.socket = socket;
        let executor = DockerExecutor::connect(options.clone(), Seams::system()).await?;
        if let Health::Unhealthy(reason) = executor.health().await {
            return Err(reason.into());
        }
        let probe = Probe::build(dir)?;
        let rootfs = Bytes::from(probe.rootfs()?);
        let image = format!("quorate-conformance-{unique}:1");
        executor.import(rootfs, &image, &[Probe::IN_IMAGE.to_owned()]).await?;
        Ok(Self { executor, options, image, dir: dir.to_owned() })
    }

    /// A task whose probe runs these steps.
    pub(crate) fn task(&self, pod: &Uid, name: &str, steps: &[&str]) -> TaskConfig {
        let mut task = TaskConfig::new(task_id(pod, name), &self.image, &self.dir);
        task.args = steps.iter().map(ToString::to_string).collect();
        task
    }

    /// Settings for another node on the same engine, with the same images and its own link.
    pub(crate) fn neighbour(&self, dir: &Path) -> DockerOptions {
        let mut options = self.options.clone();
        options.node = format!("{}-{}", options.node, dir.file_name().unwrap().display());
        (options.dir, options.socket) = (dir.join("notes"), dir.join("engine.sock"));
        std::fs::create_dir(dir).unwrap();
        self.link(&options).restore();
        options
    }

    /// The link of a neighbour.
    pub(crate) fn link(&self, neighbour: &DockerOptions) -> Link {
        Link { path: neighbour.socket.clone(), socket: self.options.socket.clone() }
    }

    /// Removes the containers with this test's node label, and its image.
    pub(crate) async fn clean(&self) {
        clear(&*self.executor).await;
        let removed = self.executor.remove_image(&self.image).await;
        assert!(removed.is_ok(), "{removed:?}");
    }
}

/// Kills and removes all containers of a node.
pub(crate) async fn clear(executor: &dyn Executor) {
    for found in executor.adopt().await.into_iter().flatten() {
        // If this fails, so does the removal of the image.
        let _ = executor.stop(&found.task, Stop::Kill).await;
        let runs = async || matches!(executor.observe(&found.task).await, Observed::Running(_));
        eventually("it has ended", async || !runs().await).await;
        let _ = executor.remove(&found.task).await;
    }
}

//! Sandboxes: an additional container for each pod that has its own network, or whose tasks share
//! their IPC or PID namespace. It holds these namespaces and the host name, and does nothing else.
//! The containers of the pod's tasks join it.
//!
//! Invariant: a marker file exists for as long as the container may exist. Without it, removing a
//! pod needs no call to the engine.

use crate::calls::engine_error;
use crate::engine::{Container, ContainerConfig, EngineError, EngineResult, Phase, SHAREABLE};
use crate::executor::Shared;
use crate::start::{POLL_INTERVAL, REMOVAL_POLLS};
use crate::{names, pause};
use bytes::Bytes;
use quorate_executor::{Error, Security};
use quorate_types::Uid;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

/// A running sandbox.
pub(crate) struct Sandbox {
    pub(crate) pid: u32,
    /// Whether tasks can join its IPC namespace. Those of earlier releases do not allow that.
    pub(crate) shares_ipc: bool,
}

impl Shared {
    /// A pod's sandbox, which is created and started if necessary.
    pub(crate) async fn sandbox(
        &self,
        pod: &Uid,
        host_name: Option<&str>,
    ) -> Result<Sandbox, Error> {
        let name = names::sandbox(pod);
        let _turn = self.turns.take(&name).await;
        let note = self.sandbox_note(pod);
        File::create(&note)
            .map_err(|error| Error::io(format!("writing {}", note.display()), error))?;
        let running = self.run_sandbox(&name, pod, host_name).await;
        running.map_err(|fault| engine_error(&format!("starting sandbox {name}"), &fault))
    }

    async fn run_sandbox(
        &self,
        name: &str,
        pod: &Uid,
        host_name: Option<&str>,
    ) -> EngineResult<Sandbox> {
        let engine = &self.calls.engine;
        for _ in 0..REMOVAL_POLLS {
            match self.calls.ask(engine.inspect(name)).await? {
                Some(Container { phase: Phase::Running, pid: Some(pid), shares_ipc, .. }) => {
                    return Ok(Sandbox { pid, shares_ipc });
                }
                Some(Container { phase: Phase::Created | Phase::Exited, .. }) => {
                    self.calls.ask(engine.start(name)).await?;
                }
                // Being removed, or started just now.
                Some(_) => self.calls.clock.sleep(POLL_INTERVAL).await,
                None => self.create_sandbox(name, self.container_config(pod, host_name)).await?,
            }
        }
        Err(EngineError::Lost("the container is not running".to_owned()))
    }

    async fn create_sandbox(
        &self,
        name: &str,
        container_config: ContainerConfig,
    ) -> EngineResult<()> {
        let engine = &self.calls.engine;
        match self.calls.ask(engine.create(name, &container_config)).await {
            Err(EngineError::Missing(_)) => {
                let program = [pause::PROGRAM.to_owned()];
                let rootfs =
                    pause::rootfs().map_err(|error| EngineError::Failed(error.to_string()))?;
                let image = engine.import(Bytes::from(rootfs), pause::IMAGE, &program);
                self.calls.ask(image).await
            }
            Err(EngineError::Conflict(_)) => {
                // Created by another call: the next iteration finds it.
                self.calls.clock.sleep(POLL_INTERVAL).await;
                Ok(())
            }
            created => created,
        }
    }

    /// Removes a pod's sandbox, if it has one.
    pub(crate) async fn close_sandbox(&self, pod: &Uid) -> Result<(), Error> {
        let note = self.sandbox_note(pod);
        if !note.exists() {
            return Ok(());
        }
        let name = names::sandbox(pod);
        let _turn = self.turns.take(&name).await;
        let failed = |fault: EngineError| engine_error(&format!("removing sandbox {name}"), &fault);
        let engine = &self.calls.engine;
        for _ in 0..REMOVAL_POLLS {
            let done = match self.calls.ask(engine.inspect(&name)).await.map_err(failed)? {
                None => return forget(&note),
                Some(Container { phase: Phase::Running, .. }) => {
                    self.calls.ask(engine.kill(&name, crate::signal::KILL)).await
                }
                Some(_) => self.calls.ask(engine.remove(&name)).await,
            };
            match done {
                // Its state has changed meanwhile: try again.
                Ok(()) | Err(EngineError::Missing(_) | EngineError::Conflict(_)) => {}
                Err(fault) => return Err(failed(fault)),
            }
            self.calls.clock.sleep(POLL_INTERVAL).await;
        }
        Err(failed(EngineError::Lost("the container still exists".to_owned())))
    }

    fn sandbox_note(&self, pod: &Uid) -> PathBuf {
        self.options.dir.join(format!("{pod}.sandbox"))
    }

    /// A container without privileges, whose network has only a loopback interface.
    fn container_config(&self, pod: &Uid, host_name: Option<&str>) -> ContainerConfig {
        ContainerConfig {
            image: pause::IMAGE.to_owned(),
            labels: names::sandbox_labels(pod, &self.options.node),
            cgroup_parent: self.pod_groups.parent(pod),
            network: "none".to_owned(),
            ipc: Some(SHAREABLE.to_owned()),
            log_driver: "none".to_owned(),
            host_name: host_name.map(str::to_owned),
            user: Some("65535:65535".to_owned()),
            security: Security {
                read_only_root: true,
                no_new_privileges: true,
                drop_capabilities: vec!["ALL".to_owned()],
                ..Security::default()
            },
            ..ContainerConfig::default()
        }
    }
}

fn forget(note: &Path) -> Result<(), Error> {
    match fs::remove_file(note) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(Error::io(format!("removing {}", note.display()), error))
        }
        _ => Ok(()),
    }
}

//! An in-memory engine with scripted failures.

use crate::engine::{
    Container, ContainerConfig, ContainerEvent, Engine, EngineError, EngineInfo, EngineResult,
    EngineStream, Image, Message, Phase, Resources, SHAREABLE, Session, Terminal,
};
use bytes::Bytes;
use futures::channel::mpsc;
use futures::stream::{StreamExt, iter, once, pending};
use quorate_executor::{ExecConfig, Login, TerminalSize, Usage};
use quorate_macros::async_impl;
use quorate_seams::SharedClock;
use quorate_seams::sync::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

/// The sizes of an image in its description and in the list, as with the containerd image store.
const PACKED_BYTES: u64 = 300;
const UNPACKED_BYTES: u64 = 1000;

/// How one call fails.
#[derive(Clone, Debug)]
pub(crate) enum Injection {
    /// The request is not carried out, and there is no response.
    LostBefore,
    /// The request is carried out, but there is no response.
    LostAfter,
    /// The request is not carried out, and this is the response.
    Answers(EngineError),
    /// The request is carried out twice, and the second response is returned.
    Twice,
    /// The request is not carried out, and the call hangs.
    Hangs,
    /// The container exits first, so the request fails.
    Exits,
}

/// The state of the engine.
#[derive(Debug, Default)]
pub(crate) struct EngineState {
    pub(crate) containers: BTreeMap<String, Container>,
    /// What each container was created from.
    pub(crate) configs: BTreeMap<String, ContainerConfig>,
    pub(crate) images: BTreeSet<String>,
    /// The user that images specify.
    pub(crate) user: String,
    /// The archive of any image.
    pub(crate) saved: Vec<u8>,
    /// The images in the registry.
    pub(crate) registry: BTreeSet<String>,
    pub(crate) messages: BTreeMap<String, Vec<Message>>,
    /// Numbers of messages after which the next log streams break.
    pub(crate) break_logs_after: Vec<usize>,
    /// How long each message of a log takes to arrive.
    pub(crate) message_delay: Option<(SharedClock, Duration)>,
    pub(crate) injections: Vec<(&'static str, Injection)>,
    /// All calls that were carried out.
    pub(crate) done: Vec<String>,
    /// The engine is down.
    pub(crate) down: bool,
    /// Names that are taken although the container is not yet visible, and for how many checks.
    pub(crate) reserved: BTreeMap<String, (usize, ContainerConfig)>,
    listeners: Vec<mpsc::UnboundedSender<EngineResult<ContainerEvent>>>,
}

/// The engine. Clones share its state.
#[derive(Clone, Debug, Default)]
pub(crate) struct FakeEngine(Arc<Mutex<EngineState>>);

impl FakeEngine {
    pub(crate) fn world(&self) -> MutexGuard<'_, EngineState> {
        self.0.lock()
    }

    /// Makes the next call of this operation fail.
    pub(crate) fn inject(&self, operation: &'static str, injection: Injection) {
        self.world().injections.push((operation, injection));
    }

    /// Makes the engine answer the next call of this operation with an error.
    pub(crate) fn fail(&self, operation: &'static str, kind: fn(String) -> EngineError, why: &str) {
        self.inject(operation, Injection::Answers(kind(why.to_owned())));
    }

    /// The calls of an operation that were carried out.
    pub(crate) fn calls(&self, operation: &str) -> Vec<String> {
        let is_one = |done: &&String| done.split(' ').next() == Some(operation);
        self.world().done.iter().filter(is_one).cloned().collect()
    }

    /// How often an operation was carried out.
    pub(crate) fn count(&self, operation: &str) -> usize {
        self.calls(operation).len()
    }

    /// Ends a container.
    pub(crate) fn exit(&self, name: &str, exit_code: i32) {
        let mut world = self.world();
        if let Some(container) = world.containers.get_mut(name) {
            (container.phase, container.exit_code) = (Phase::Exited, exit_code);
            container.finished_ms = 200;
        }
        world.notify(name);
    }

    /// Ends all event streams, like an engine that goes down.
    pub(crate) fn break_events(&self) {
        self.world().listeners.clear();
    }

    /// Carries out a call, or fails as the next matching injection says.
    async fn act<T>(
        &self,
        operation: &'static str,
        about: &str,
        mut act: impl FnMut(&mut EngineState) -> EngineResult<T>,
    ) -> EngineResult<T> {
        let lost = || EngineError::Lost("connection closed".to_owned());
        let injection = {
            let mut world = self.world();
            if world.down {
                return Err(lost());
            }
            let at = world.injections.iter().position(|(name, _)| *name == operation);
            at.map(|at| world.injections.remove(at).1)
        };
        let mut perform = || {
            let mut world = self.world();
            world.done.push(format!("{operation} {about}"));
            act(&mut world)
        };
        match injection {
            None => perform(),
            Some(Injection::LostBefore) => Err(lost()),
            Some(Injection::LostAfter) => perform().and(Err(lost())),
            Some(Injection::Answers(fault)) => Err(fault),
            Some(Injection::Twice) => {
                // Only the second response is returned.
                let _ = perform();
                perform()
            }
            Some(Injection::Hangs) => std::future::pending().await,
            Some(Injection::Exits) => {
                self.exit(about, 0);
                Err(EngineError::Failed("container is stopped".to_owned()))
            }
        }
    }
}

impl EngineState {
    fn image(&self, name: &str, bytes: u64) -> Image {
        let (id, names) = (format!("sha256:{name}"), vec![name.to_owned()]);
        Image { id, names, user: self.user.clone(), bytes }
    }

    fn container(&mut self, name: &str) -> Result<&mut Container, EngineError> {
        let missing = || EngineError::Missing(format!("no such container: {name}"));
        self.containers.get_mut(name).ok_or_else(missing)
    }

    fn notify(&mut self, name: &str) {
        let labels = self.containers.get(name).map(|found| found.labels.clone());
        let happening = ContainerEvent { labels: labels.unwrap_or_default(), wall_secs: 1 };
        self.listeners.retain(|listener| listener.unbounded_send(Ok(happening.clone())).is_ok());
    }

    fn create(&mut self, name: &str, container_config: &ContainerConfig) -> EngineResult<()> {
        if !self.images.contains(&container_config.image) {
            return Err(EngineError::Missing(format!("no such image: {}", container_config.image)));
        }
        if self.containers.contains_key(name) || self.reserved.contains_key(name) {
            return Err(EngineError::Conflict(format!("the name {name} is in use")));
        }
        self.configs.insert(name.to_owned(), container_config.clone());
        let container = Container {
            id: format!("id-of-{name}"),
            labels: container_config.labels.clone(),
            stop_signal: container_config.stop_signal.map(|signal| signal.to_string()),
            shares_ipc: container_config.ipc.as_deref() == Some(SHAREABLE),
            created_ms: 50,
            ..Container::default()
        };
        self.containers.insert(name.to_owned(), container);
        self.notify(name);
        Ok(())
    }

    fn start(&mut self, name: &str) -> EngineResult<()> {
        let container = self.container(name)?;
        if container.phase == Phase::Running {
            return Ok(());
        }
        container.phase = Phase::Running;
        container.started_ms = 100;
        container.pid = Some(std::process::id());
        self.notify(name);
        Ok(())
    }

    fn pull(&mut self, image: &str) -> EngineResult<()> {
        let unknown = || EngineError::Missing(format!("manifest of {image} is unknown"));
        self.images.insert(self.registry.get(image).ok_or_else(unknown)?.clone());
        Ok(())
    }

    fn reveal(&mut self, name: &str) {
        if let Some((looks, container_config)) = self.reserved.remove(name) {
            match looks.checked_sub(1) {
                Some(left) => drop(self.reserved.insert(name.to_owned(), (left, container_config))),
                None => self.create(name, &container_config).unwrap(),
            }
        }
    }
}

#[async_impl]
impl Engine for FakeEngine {
    async fn probe(&self) -> EngineResult<EngineInfo> {
        self.act("probe", "", |_| Ok(EngineInfo::default())).await
    }

    async fn image(&self, image: &str) -> EngineResult<Option<Image>> {
        self.act("image", image, |world| {
            Ok(world.images.contains(image).then(|| world.image(image, PACKED_BYTES)))
        })
        .await
    }

    async fn images(&self) -> EngineResult<Vec<Image>> {
        self.act("images", "", |world| {
            Ok(world.images.iter().map(|image| world.image(image, UNPACKED_BYTES)).collect())
        })
        .await
    }

    fn pull(&self, image: &str, login: Option<&Login>) -> EngineStream<()> {
        let user = login.map(|login| format!(" as {}", login.user)).unwrap_or_default();
        let (engine, image) = (self.clone(), image.to_owned());
        let pulling = async move {
            let answer = engine.act("pull", &format!("{image}{user}"), |it| it.pull(&image)).await;
            // A pull takes time: let other tasks run.
            tokio::task::yield_now().await;
            answer
        };
        once(pulling).boxed()
    }

    async fn load(&self, archive: Bytes) -> EngineResult<()> {
        let image = String::from_utf8_lossy(&archive).into_owned();
        self.act("load", &image, |world| Ok(world.images.insert(image.clone()))).await.map(drop)
    }

    async fn import(&self, _rootfs: Bytes, image: &str, _entry: &[String]) -> EngineResult<()> {
        self.load(Bytes::from(image.to_owned())).await
    }

    fn save(&self, _image: &str) -> EngineStream<Bytes> {
        let saved = self.world().saved.clone();
        let pieces: Vec<_> = saved.chunks(700).map(Bytes::copy_from_slice).collect();
        iter(pieces).map(Ok).boxed()
    }

    async fn remove_image(&self, image: &str) -> EngineResult<()> {
        self.act("remove_image", image, |world| Ok(world.images.remove(image))).await.map(drop)
    }

    async fn create(&self, name: &str, container_config: &ContainerConfig) -> EngineResult<()> {
        self.act("create", name, |world| world.create(name, container_config)).await
    }

    async fn start(&self, name: &str) -> EngineResult<()> {
        let answer = self.act("start", name, |world| world.start(name)).await;
        tokio::task::yield_now().await;
        answer
    }

    async fn update(&self, name: &str, _resources: &Resources) -> EngineResult<()> {
        self.act("update", name, |world| world.container(name).map(drop)).await
    }

    async fn inspect(&self, name: &str) -> EngineResult<Option<Container>> {
        self.act("inspect", name, |world| {
            let found = world.containers.get(name).cloned();
            world.reveal(name);
            Ok(found)
        })
        .await
    }

    async fn kill(&self, name: &str, signal: i32) -> EngineResult<()> {
        self.act("kill", &format!("{name} {signal}"), |world| {
            let container = world.container(name)?;
            if container.phase != Phase::Running {
                return Err(EngineError::Conflict("it does not run".to_owned()));
            }
            if signal == 9 {
                (container.phase, container.exit_code) = (Phase::Exited, 137);
                world.notify(name);
            }
            Ok(())
        })
        .await
    }

    async fn remove(&self, name: &str) -> EngineResult<()> {
        self.act("remove", name, |world| {
            world.container(name)?;
            world.containers.remove(name);
            Ok(())
        })
        .await
    }

    async fn destroy(&self, name: &str) -> EngineResult<()> {
        self.remove(name).await
    }

    async fn list(&self, labels: &[(String, String)]) -> EngineResult<Vec<String>> {
        self.act("list", "", |world| {
            let fits = |found: &Container| {
                labels.iter().all(|(name, value)| found.labels.get(name) == Some(value))
            };
            let fitting = world.containers.iter().filter(|(_, found)| fits(found));
            Ok(fitting.map(|(name, _)| name.clone()).collect())
        })
        .await
    }

    fn logs(&self, name: &str, _since_secs: i64, follow: bool) -> EngineStream<Message> {
        let mut world = self.world();
        if world.down {
            return iter([Err(EngineError::Lost("connection refused".to_owned()))]).boxed();
        }
        let messages = world.messages.get(name).cloned().unwrap_or_default();
        let ended = world.containers.get(name).is_none_or(|found| found.phase != Phase::Running);
        if let Some(most) = world.break_logs_after.pop() {
            let broken = Err(EngineError::Lost("connection reset".to_owned()));
            return iter(messages.into_iter().take(most).map(Ok).chain([broken])).boxed();
        }
        let delay = world.message_delay.clone();
        let all = iter(messages).then(move |message| {
            let arrival = delay.as_ref().map(|(clock, delay)| clock.sleep(*delay));
            async move {
                futures::future::OptionFuture::from(arrival).await;
                Ok(message)
            }
        });
        if follow && !ended { all.chain(pending()).boxed() } else { all.boxed() }
    }

    fn events(
        &self,
        _labels: &[(String, String)],
        _since_secs: i64,
    ) -> EngineStream<ContainerEvent> {
        let (sender, receiver) = mpsc::unbounded();
        self.world().listeners.push(sender);
        receiver.boxed()
    }

    async fn exec(&self, _name: &str, _exec: &ExecConfig) -> EngineResult<Session> {
        Err(EngineError::Failed("not in this engine".to_owned()))
    }

    async fn attach(&self, _name: &str, _stdin: bool) -> EngineResult<Session> {
        Err(EngineError::Failed("not in this engine".to_owned()))
    }

    async fn resize(&self, _terminal: &Terminal, _size: TerminalSize) -> EngineResult<()> {
        Err(EngineError::Failed("not in this engine".to_owned()))
    }

    async fn exec_code(&self, _id: &str) -> EngineResult<Option<i32>> {
        Ok(None)
    }

    async fn exec_process(&self, _id: &str) -> EngineResult<Option<(i32, String)>> {
        Ok(None)
    }

    async fn usage(&self, name: &str) -> EngineResult<Usage> {
        self.act("usage", name, |_| Ok(Usage::default())).await
    }

    async fn written(&self, name: &str) -> EngineResult<u64> {
        self.act("written", name, |_| Ok(7)).await
    }
}

//! The client for an engine behind a Unix socket. The only file that calls bollard.

use super::convert::{body, container, fault, happening, message, update, usage};
use super::{
    Container, ContainerConfig, ContainerEvent, Enforced, Engine, EngineError, EngineResult, Image,
    Message, Resources, Session, Terminal,
};
use crate::image::{name_and_tag, registry};
use async_trait::async_trait;
use bollard::auth::DockerCredentials;
use bollard::exec::{CreateExecOptions, ResizeExecOptions, StartExecOptions, StartExecResults};
use bollard::query_parameters::{
    AttachContainerOptions, CreateContainerOptions, CreateImageOptions, EventsOptions,
    ImportImageOptions, InspectContainerOptions, KillContainerOptions, ListContainersOptions,
    ListImagesOptions, LogsOptions, RemoveContainerOptions, RemoveImageOptions,
    ResizeContainerTTYOptions, StartContainerOptions, StatsOptions, TagImageOptions,
};
use bollard::{API_DEFAULT_VERSION, ClientVersion, Docker, body_full};
use bytes::Bytes;
use futures::channel::mpsc;
use futures::sink::SinkExt;
use futures::stream::{BoxStream, StreamExt, TryStreamExt, once};
use quorate_executor::{Error, ExecInput, Login, TerminalSize, Usage};
use quorate_seams::sync::Mutex;
use quorate_seams::{Moment, sleep_until, spawn_detached};
use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncWrite, AsyncWriteExt};

/// How long bollard waits for a response to begin, in seconds. The executor has its own time limits
/// for everything except streams.
const RESPONSE_TIMEOUT_SECS: u64 = 3600;

/// The events that change the observed state of a container.
const ACTIONS: [&str; 5] = ["create", "start", "die", "oom", "destroy"];

/// The error of container runtimes if a container's program cannot be executed.
const NO_PROCESS: &str = "unable to start container process";

/// How often to check a container that is being cleaned up, and the time between two checks.
const CLEANUP_POLLS: u32 = 500;
const CLEANUP_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Chunks of input that are buffered for a command.
const STDIN_BUFFER_CHUNKS: usize = 8;

/// An engine behind a socket. Connects for every request, so that it finds an engine that has
/// restarted.
#[derive(Clone, Debug)]
pub(crate) struct Client {
    socket: PathBuf,
    /// The newest version of the API that both sides support, once negotiated.
    version: Arc<Mutex<Option<ClientVersion>>>,
}

impl Client {
    pub(crate) fn new(socket: PathBuf) -> Self {
        Self { socket, version: Arc::default() }
    }

    async fn docker(&self) -> EngineResult<Docker> {
        let known = *self.version.lock();
        match known {
            Some(version) => self.connect(&version),
            None => self.negotiate().await,
        }
    }

    /// Negotiates the version of the API. The engine may have been replaced by another version
    /// since.
    async fn negotiate(&self) -> EngineResult<Docker> {
        let docker = self.connect(API_DEFAULT_VERSION)?.negotiate_version().await.map_err(fault)?;
        let version = docker.client_version();
        *self.version.lock() = Some(version);
        Ok(docker)
    }

    fn connect(&self, version: &ClientVersion) -> EngineResult<Docker> {
        let path = path_text(&self.socket)?;
        Docker::connect_with_unix(path, RESPONSE_TIMEOUT_SECS, version).map_err(fault)
    }
}

fn path_text(path: &Path) -> Result<&str, EngineError> {
    path.to_str().ok_or_else(|| EngineError::Lost(format!("{} is not UTF-8", path.display())))
}

fn label_filters(labels: &[(String, String)]) -> HashMap<String, Vec<String>> {
    let labels = labels.iter().map(|(name, value)| format!("{name}={value}")).collect();
    HashMap::from([("label".to_owned(), labels)])
}

/// A stream that connects first.
fn connected<T: Send + 'static>(
    client: &Client,
    open: impl FnOnce(Docker) -> BoxStream<'static, EngineResult<T>> + Send + 'static,
) -> BoxStream<'static, EngineResult<T>> {
    let client = client.clone();
    once(async move { client.docker().await.map(open) }).try_flatten().boxed()
}

/// Waits for the end of a long operation that reports its progress.
async fn finish<T>(
    progress: impl futures::Stream<Item = Result<T, bollard::errors::Error>>,
) -> EngineResult<()> {
    progress.map_err(fault).try_for_each(async |_| Ok(())).await
}

#[async_trait]
impl Engine for Client {
    async fn probe(&self) -> EngineResult<Enforced> {
        let info = self.negotiate().await?.info().await.map_err(fault)?;
        let yes = |flag: Option<bool>| flag.unwrap_or_default();
        let cpu = yes(info.cpu_cfs_quota) && yes(info.cpu_cfs_period);
        Ok(Enforced { cpu, memory: yes(info.memory_limit), pids: yes(info.pids_limit) })
    }

    async fn image(&self, image: &str) -> EngineResult<Option<Image>> {
        match self.docker().await?.inspect_image(image).await.map_err(fault) {
            Ok(found) => {
                let user = found.config.and_then(|config| config.user).unwrap_or_default();
                let bytes =
                    found.size.and_then(|size| u64::try_from(size).ok()).unwrap_or_default();
                Ok(Some(Image { user, bytes }))
            }
            Err(EngineError::Missing(_)) => Ok(None),
            Err(other) => Err(other),
        }
    }

    async fn images(&self) -> EngineResult<BTreeMap<String, u64>> {
        let listed = self.docker().await?.list_images(None::<ListImagesOptions>).await;
        let named = listed.map_err(fault)?.into_iter().flat_map(|image| {
            let bytes = u64::try_from(image.size).unwrap_or_default();
            image.repo_tags.into_iter().map(move |name| (name, bytes))
        });
        // An image that has lost its name to a newer one is listed as `<none>`.
        Ok(named.filter(|(name, _)| !name.starts_with("<none>")).collect())
    }

    fn pull(&self, image: &str, login: Option<&Login>) -> BoxStream<'static, EngineResult<()>> {
        // Without a tag, the engine would pull all tags.
        let (name, tag) = name_and_tag(image);
        let (from_image, tag) = (Some(name.to_owned()), tag.map(str::to_owned));
        let options = CreateImageOptions { from_image, tag, ..Default::default() };
        let login = login.map(|login| {
            // The engine may compare the address with the registry's.
            let is_pattern = login.registry.contains('*');
            let address = if is_pattern { registry(image) } else { &login.registry };
            DockerCredentials {
                username: Some(login.user.clone()),
                password: Some(login.password.clone()),
                serveraddress: Some(address.to_owned()),
                ..Default::default()
            }
        });
        connected(self, move |docker| {
            let progress = docker.create_image(Some(options), None, login);
            progress.map(|step| step.map(drop).map_err(fault)).boxed()
        })
    }

    async fn load(&self, archive: Bytes) -> EngineResult<()> {
        let options = ImportImageOptions { quiet: true, ..Default::default() };
        finish(self.docker().await?.import_image(options, body_full(archive), None)).await
    }

    async fn import(&self, rootfs: Bytes, image: &str, entrypoint: &[String]) -> EngineResult<()> {
        let (repo, tag) = name_and_tag(image);
        let entrypoint = serde_json::to_string(entrypoint)
            .map_err(|error| EngineError::Refused(format!("entry point: {error}")))?;
        let options = CreateImageOptions {
            from_src: Some("-".to_owned()),
            repo: Some(repo.to_owned()),
            tag: tag.map(str::to_owned),
            changes: vec![format!("ENTRYPOINT {entrypoint}")],
            ..Default::default()
        };
        let docker = self.docker().await?;
        finish(docker.create_image(Some(options), Some(body_full(rootfs)), None)).await?;
        if let Some(tag) = tag
            && self.image(image).await?.is_none()
        {
            // Podman always imports as `latest`.
            let options =
                TagImageOptions { repo: Some(repo.to_owned()), tag: Some(tag.to_owned()) };
            docker.tag_image(repo, Some(options)).await.map_err(fault)?;
        }
        Ok(())
    }

    async fn remove_image(&self, image: &str) -> EngineResult<()> {
        let removed =
            self.docker().await?.remove_image(image, None::<RemoveImageOptions>, None).await;
        removed.map(drop).map_err(fault)
    }

    async fn create(&self, name: &str, blueprint: &ContainerConfig) -> EngineResult<()> {
        let options = CreateContainerOptions { name: Some(name.to_owned()), ..Default::default() };
        let created = self.docker().await?.create_container(Some(options), body(blueprint)).await;
        created.map(drop).map_err(fault)
    }

    async fn start(&self, name: &str) -> EngineResult<()> {
        let docker = self.docker().await?;
        match docker.start_container(name, None::<StartContainerOptions>).await.map_err(fault) {
            // Podman reports a missing program as an internal error.
            Err(EngineError::Failed(reason)) if reason.contains(NO_PROCESS) => {
                Err(EngineError::Refused(reason))
            }
            started => started,
        }
    }

    async fn update(&self, name: &str, resources: &Resources) -> EngineResult<()> {
        self.docker().await?.update_container(name, update(resources)).await.map_err(fault)
    }

    async fn inspect(&self, name: &str) -> EngineResult<Option<Container>> {
        let docker = self.docker().await?;
        let mut asks = 0;
        loop {
            let found = docker.inspect_container(name, None::<InspectContainerOptions>).await;
            match found.map_err(fault) {
                Ok(found) => return container(found).map(Some),
                Err(EngineError::Missing(_)) => return Ok(None),
                // Podman's state for a container that has exited and is being cleaned up.
                Err(EngineError::Lost(reason))
                    if reason.contains("`stopped`") && asks < CLEANUP_POLLS =>
                {
                    asks += 1;
                    sleep_until(Moment::now() + CLEANUP_POLL_INTERVAL).await;
                }
                Err(other) => return Err(other),
            }
        }
    }

    async fn kill(&self, name: &str, signal: i32) -> EngineResult<()> {
        let options = KillContainerOptions { signal: signal.to_string() };
        self.docker().await?.kill_container(name, Some(options)).await.map_err(fault)
    }

    async fn remove(&self, name: &str) -> EngineResult<()> {
        let options = RemoveContainerOptions { v: true, force: false, link: false };
        self.docker().await?.remove_container(name, Some(options)).await.map_err(fault)
    }

    async fn list(&self, labels: &[(String, String)]) -> EngineResult<Vec<String>> {
        let filters = Some(label_filters(labels));
        let options = ListContainersOptions { all: true, filters, ..Default::default() };
        let found = self.docker().await?.list_containers(Some(options)).await.map_err(fault)?;
        let first = |names: Vec<String>| names.into_iter().next();
        let names = found.into_iter().filter_map(|found| found.names.and_then(first));
        Ok(names.map(|name| name.trim_start_matches('/').to_owned()).collect())
    }

    fn logs(
        &self,
        name: &str,
        since_secs: i64,
        follow: bool,
    ) -> BoxStream<'static, EngineResult<Message>> {
        let options = LogsOptions {
            follow,
            stdout: true,
            stderr: true,
            timestamps: true,
            since: i32::try_from(since_secs).unwrap_or(0),
            ..Default::default()
        };
        let name = name.to_owned();
        connected(self, move |docker| {
            let output = docker.logs(&name, Some(options));
            output.map(|piece| piece.map_err(fault).and_then(message)).boxed()
        })
    }

    fn events(
        &self,
        labels: &[(String, String)],
        since_secs: i64,
    ) -> BoxStream<'static, EngineResult<ContainerEvent>> {
        let mut filters = label_filters(labels);
        filters.insert("type".to_owned(), vec!["container".to_owned()]);
        filters.insert("event".to_owned(), ACTIONS.map(str::to_owned).to_vec());
        let (since, filters) = (Some(since_secs.to_string()), Some(filters));
        connected(self, move |docker| {
            let events = docker.events(Some(EventsOptions { since, until: None, filters }));
            events.map(|event| event.map(happening).map_err(fault)).boxed()
        })
    }

    async fn exec(
        &self,
        name: &str,
        command: &[String],
        tty: bool,
        stdin: bool,
    ) -> EngineResult<Session> {
        let docker = self.docker().await?;
        let options = CreateExecOptions {
            cmd: Some(command.to_vec()),
            attach_stdin: Some(stdin),
            attach_stdout: Some(true),
            attach_stderr: Some(true),
            tty: Some(tty),
            ..Default::default()
        };
        let id = docker.create_exec(name, options).await.map_err(fault)?.id;
        let options = StartExecOptions { detach: false, tty, output_capacity: None };
        match docker.start_exec(&id, Some(options)).await.map_err(fault)? {
            StartExecResults::Attached { output, input } => {
                Ok(Session { id, input: sink(input), output: pieces(output) })
            }
            StartExecResults::Detached => {
                Err(EngineError::Lost("the command is detached".to_owned()))
            }
        }
    }

    async fn attach(&self, name: &str, stdin: bool) -> EngineResult<Session> {
        let (stream, stdout, stderr) = (true, true, true);
        let options =
            AttachContainerOptions { stream, stdin, stdout, stderr, ..Default::default() };
        let attached =
            self.docker().await?.attach_container(name, Some(options)).await.map_err(fault)?;
        let (input, output) = (sink(attached.input), pieces(attached.output));
        Ok(Session { id: name.to_owned(), input, output })
    }

    async fn resize(&self, terminal: &Terminal, size: TerminalSize) -> EngineResult<()> {
        let TerminalSize { columns: width, rows: height } = size;
        let docker = self.docker().await?;
        let resized = match terminal {
            Terminal::Command(id) => {
                docker.resize_exec(id, ResizeExecOptions { height, width }).await
            }
            Terminal::Container(name) => {
                let size = ResizeContainerTTYOptions { h: height.into(), w: width.into() };
                docker.resize_container_tty(name, size).await
            }
        };
        resized.map_err(fault)
    }

    async fn exec_code(&self, id: &str) -> EngineResult<Option<i32>> {
        let found = self.docker().await?.inspect_exec(id).await.map_err(fault)?;
        let running = found.running.unwrap_or_default();
        let code = found.exit_code.and_then(|code| i32::try_from(code).ok());
        Ok(code.filter(|_| !running))
    }

    async fn usage(&self, name: &str) -> EngineResult<Usage> {
        let options = StatsOptions { stream: false, one_shot: true };
        let mut stats = self.docker().await?.stats(name, Some(options)).boxed();
        match stats.next().await {
            Some(stats) => stats.map(usage).map_err(fault),
            None => Err(EngineError::Lost("no statistics in the response".to_owned())),
        }
    }

    async fn written(&self, name: &str) -> EngineResult<u64> {
        let options = InspectContainerOptions { size: true };
        let found = self.docker().await?.inspect_container(name, Some(options)).await;
        let bytes = found.map_err(fault)?.size_rw.and_then(|bytes| u64::try_from(bytes).ok());
        bytes.ok_or_else(|| EngineError::Lost("no size in the response".to_owned()))
    }
}

type Output = Pin<
    Box<
        dyn futures::Stream<Item = Result<bollard::container::LogOutput, bollard::errors::Error>>
            + Send,
    >,
>;

fn pieces(output: Output) -> BoxStream<'static, EngineResult<(bool, Bytes)>> {
    let piece = |output: bollard::container::LogOutput| {
        let stderr = matches!(output, bollard::container::LogOutput::StdErr { .. });
        (stderr, output.into_bytes())
    };
    output.map(move |output| output.map(piece).map_err(fault)).boxed()
}

/// A sink that writes to `writer`. Closing or dropping it ends the input.
fn sink(mut writer: Pin<Box<dyn AsyncWrite + Send>>) -> ExecInput {
    let (sender, mut receiver) = mpsc::channel::<Bytes>(STDIN_BUFFER_CHUNKS);
    drop(spawn_detached(async move {
        while let Some(bytes) = receiver.next().await {
            if writer.write_all(&bytes).await.is_err() || writer.flush().await.is_err() {
                return;
            }
        }
        // This fails if the command has exited and no longer reads.
        let _ = writer.shutdown().await;
    }));
    let ended =
        |_| Error::io("sending input", std::io::Error::other("the command has closed its input"));
    Box::pin(sender.sink_map_err(ended))
}

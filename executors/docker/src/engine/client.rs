//! The client for an engine behind a Unix socket.

use super::convert::{
    RUNTIME_ERRORS, body, container, fault, happening, message, names, update, usage,
};
use super::log_file::LogReader;
use super::retry::settled;
use super::{
    Container, ContainerConfig, ContainerEvent, Engine, EngineError, EngineInfo, EngineResult,
    Image, Message, Resources, Session, Terminal,
};
use super::{EngineStream, oom, streams, unless_missing};
use crate::image::name_and_tag;
use bollard::auth::DockerCredentials;
use bollard::exec::{CreateExecOptions, ResizeExecOptions, StartExecOptions, StartExecResults};
use bollard::query_parameters::{
    CreateContainerOptions, CreateImageOptions, EventsOptions, ImportImageOptions,
    InspectContainerOptions, KillContainerOptions, ListContainersOptions, ListImagesOptions,
    LogsOptions, RemoveContainerOptions, RemoveImageOptions, ResizeContainerTTYOptions,
    StartContainerOptions, StatsOptions,
};
use bollard::{API_DEFAULT_VERSION, ClientVersion, Docker, body_full};
use bytes::Bytes;
use futures::stream::{StreamExt, TryStreamExt, once};
use quorate_executor::{ExecConfig, ImageName, Login, TerminalSize, Usage};
use quorate_macros::async_impl;
use quorate_seams::sync::Mutex;
use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;

/// How long bollard waits for a response to begin, in seconds. The executor has its own time limits
/// for everything except streams.
const RESPONSE_TIMEOUT_SECS: u64 = 3600;

/// The events that change the observed state of a container. The last two are Podman's words for
/// `die` and `destroy`.
const ACTIONS: [&str; 7] = ["create", "start", "die", "oom", "destroy", "died", "remove"];

/// An engine behind a socket. Connects for every request, so that it finds an engine that has
/// restarted.
#[derive(Clone, Debug)]
pub(crate) struct Client {
    socket: PathBuf,
    known: Arc<Mutex<Option<Negotiated>>>,
}

/// The newest version of the API that both sides support, and the engine.
type Negotiated = (ClientVersion, Arc<EngineInfo>);

impl Client {
    pub(crate) fn new(socket: PathBuf) -> Self {
        Self { socket, known: Arc::default() }
    }

    async fn docker(&self) -> EngineResult<Docker> {
        Ok(self.engine().await?.0)
    }

    async fn engine(&self) -> EngineResult<(Docker, Arc<EngineInfo>)> {
        let known = self.known.lock().clone();
        let (version, info) = match known {
            Some(known) => known,
            None => self.negotiate().await?,
        };
        Ok((self.connect(&version)?, info))
    }

    /// Negotiates the version of the API. The engine may have been replaced by another version
    /// since.
    async fn negotiate(&self) -> EngineResult<Negotiated> {
        let described = self.connect_unversioned()?.version().await.map_err(fault)?;
        let offered = described.api_version.as_deref().and_then(|text| {
            let (major, minor) = text.split_once('.')?;
            let (major_version, minor_version) = (major.parse().ok()?, minor.parse().ok()?);
            Some(ClientVersion { major_version, minor_version })
        });
        let offered = offered.ok_or_else(|| EngineError::Lost("no API version".to_owned()))?;
        let version = if offered < *API_DEFAULT_VERSION { offered } else { *API_DEFAULT_VERSION };
        let info = self.connect(&version)?.info().await.map_err(fault)?;
        let mut info = EngineInfo::new(described, info);
        let process = super::peer::process(&self.socket).await;
        info.is_local = process.is_some();
        // Podman raises the limit by itself.
        if !info.is_podman {
            info.open_files = super::open_files::limit(process);
        }
        let known = (version, Arc::new(info));
        *self.known.lock() = Some(known.clone());
        Ok(known)
    }

    /// The file with a container's output, if the engine is Podman and this process may read it.
    async fn log_file(&self, name: &str) -> EngineResult<Option<LogReader>> {
        let (docker, info) = self.engine().await?;
        if !info.is_podman {
            return Ok(None);
        }
        let found = settled(|| docker.inspect_container(name, None::<InspectContainerOptions>));
        Ok(found.await?.log_path.and_then(|path| LogReader::open(path.into()).ok()))
    }

    /// bollard drops the version from its requests, for which an engine answers with its newest API.
    fn connect(&self, version: &ClientVersion) -> EngineResult<Docker> {
        let prefix = format!("/v{}.{}", version.major_version, version.minor_version);
        Ok(self.connect_unversioned()?.with_request_modifier(move |mut request| {
            let mut parts = request.uri().clone().into_parts();
            let versioned =
                parts.path_and_query.map(|path| format!("{prefix}{}", unversioned(path.as_str())));
            parts.path_and_query = versioned.and_then(|path| path.parse().ok());
            if let Ok(uri) = parts.try_into() {
                *request.uri_mut() = uri;
            }
            request
        }))
    }

    fn connect_unversioned(&self) -> EngineResult<Docker> {
        let lost = || EngineError::Lost(format!("{} is not UTF-8", self.socket.display()));
        let path = self.socket.to_str().ok_or_else(lost)?;
        Docker::connect_with_unix(path, RESPONSE_TIMEOUT_SECS, API_DEFAULT_VERSION).map_err(fault)
    }
}

/// A request's path without the version that a later bollard may keep.
fn unversioned(path: &str) -> &str {
    path.strip_prefix("/v1.").map_or(path, |rest| rest.trim_start_matches(char::is_numeric))
}

fn label_filters(labels: &[(String, String)]) -> HashMap<String, Vec<String>> {
    let labels = labels.iter().map(|(name, value)| format!("{name}={value}")).collect();
    HashMap::from([("label".to_owned(), labels)])
}

/// A stream that connects first.
fn connected<T: Send + 'static>(
    client: &Client,
    open: impl FnOnce(Docker) -> EngineStream<T> + Send + 'static,
) -> EngineStream<T> {
    let client = client.clone();
    once(async move { client.docker().await.map(open) }).try_flatten().boxed()
}

/// Waits for the end of a long operation that reports its progress.
async fn finish<T>(
    progress: impl futures::Stream<Item = Result<T, bollard::errors::Error>>,
) -> EngineResult<()> {
    progress.map_err(fault).try_for_each(async |_| Ok(())).await
}

#[async_impl]
impl Engine for Client {
    async fn probe(&self) -> EngineResult<EngineInfo> {
        Ok(EngineInfo::clone(&self.negotiate().await?.1))
    }

    fn known(&self) -> Option<EngineInfo> {
        self.known.lock().as_ref().map(|(_, info)| EngineInfo::clone(info))
    }

    fn forget(&self) {
        *self.known.lock() = None;
    }

    async fn image(&self, image: &str) -> EngineResult<Option<Image>> {
        let found = self.docker().await?.inspect_image(image).await.map_err(fault);
        let Some(found) = unless_missing(found)? else { return Ok(None) };
        let user = found.config.and_then(|config| config.user).unwrap_or_default();
        let bytes = found.size.and_then(|size| u64::try_from(size).ok()).unwrap_or_default();
        let names = names(found.repo_tags.unwrap_or_default());
        Ok(Some(Image { id: found.id.unwrap_or_default(), names, user, bytes }))
    }

    async fn images(&self) -> EngineResult<Vec<Image>> {
        let listed = self.docker().await?.list_images(None::<ListImagesOptions>).await;
        let images = listed.map_err(fault)?.into_iter().map(|image| {
            let bytes = u64::try_from(image.size).unwrap_or_default();
            Image { id: image.id, names: names(image.repo_tags), user: String::new(), bytes }
        });
        Ok(images.collect())
    }

    fn pull(&self, image: &str, login: Option<&Login>) -> EngineStream<()> {
        // Without a tag, the engine would pull all tags.
        let (name, tag) = name_and_tag(image);
        let (from_image, tag) = (Some(name.to_owned()), tag.map(str::to_owned));
        let options = CreateImageOptions { from_image, tag, ..Default::default() };
        let login = login.map(|login| {
            // The engine may compare the address with the registry's.
            let is_pattern = login.registry.contains('*');
            let address =
                if is_pattern { ImageName::split(image).registry } else { &login.registry };
            let token = login.identity_token();
            DockerCredentials {
                username: token.is_none().then(|| login.user.clone()),
                password: token.is_none().then(|| login.password.clone()),
                identitytoken: token.map(str::to_owned),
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
        let entrypoint = serde_json::to_string(entrypoint)
            .map_err(|error| EngineError::Refused(format!("entry point: {error}")))?;
        let options = CreateImageOptions {
            from_src: Some("-".to_owned()),
            // With its tag, because Podman ignores one that is passed separately.
            repo: Some(image.to_owned()),
            changes: vec![format!("ENTRYPOINT {entrypoint}")],
            ..Default::default()
        };
        let docker = self.docker().await?;
        finish(docker.create_image(Some(options), Some(body_full(rootfs)), None)).await
    }

    fn save(&self, image: &str) -> EngineStream<Bytes> {
        let image = image.to_owned();
        connected(self, move |docker| docker.export_image(&image).map_err(fault).boxed())
    }

    async fn remove_image(&self, image: &str) -> EngineResult<()> {
        let removed =
            self.docker().await?.remove_image(image, None::<RemoveImageOptions>, None).await;
        removed.map(drop).map_err(fault)
    }

    async fn create(&self, name: &str, container_config: &ContainerConfig) -> EngineResult<()> {
        let options = CreateContainerOptions { name: Some(name.to_owned()), ..Default::default() };
        let (docker, info) = self.engine().await?;
        let created = docker
            .create_container(Some(options), oom::label(body(container_config, &info)?))
            .await;
        created.map(drop).map_err(fault)
    }

    async fn start(&self, name: &str) -> EngineResult<()> {
        let docker = self.docker().await?;
        match docker.start_container(name, None::<StartContainerOptions>).await.map_err(fault) {
            // Podman reports a missing program as an internal error.
            Err(EngineError::Failed(reason))
                if RUNTIME_ERRORS.iter().any(|it| reason.contains(it)) =>
            {
                Err(EngineError::Refused(reason))
            }
            started => started,
        }
    }

    async fn update(&self, name: &str, resources: &Resources) -> EngineResult<()> {
        self.docker().await?.update_container(name, update(resources)).await.map_err(fault)
    }

    async fn inspect(&self, name: &str) -> EngineResult<Option<Container>> {
        let (docker, info) = self.engine().await?;
        let found =
            settled(|| docker.inspect_container(name, None::<InspectContainerOptions>)).await;
        let Some(found) = unless_missing(found)? else { return Ok(None) };
        Ok(Some(oom::doubt(container(found, &info)?, oom::kills)))
    }

    async fn kill(&self, name: &str, signal: i32) -> EngineResult<()> {
        let options = KillContainerOptions { signal: signal.to_string() };
        self.docker().await?.kill_container(name, Some(options)).await.map_err(fault)
    }

    async fn remove(&self, name: &str) -> EngineResult<()> {
        let options = RemoveContainerOptions { v: true, force: false, link: false };
        self.docker().await?.remove_container(name, Some(options)).await.map_err(fault)
    }

    async fn destroy(&self, name: &str) -> EngineResult<()> {
        // Podman would wait for a grace period. This fails if the container is not running.
        let _ = self.kill(name, crate::signal::KILL).await;
        let options = RemoveContainerOptions { v: true, force: true, link: false };
        self.docker().await?.remove_container(name, Some(options)).await.map_err(fault)
    }

    async fn list(&self, labels: &[(String, String)]) -> EngineResult<Vec<String>> {
        let filters = Some(label_filters(labels));
        let options = ListContainersOptions { all: true, filters, ..Default::default() };
        let docker = self.docker().await?;
        let found = settled(|| docker.list_containers(Some(options.clone()))).await?;
        let first = |names: Vec<String>| names.into_iter().next();
        let names = found.into_iter().filter_map(|found| found.names.and_then(first));
        Ok(names.map(|name| name.trim_start_matches('/').to_owned()).collect())
    }

    fn logs(&self, name: &str, since_secs: i64, follow: bool) -> EngineStream<Message> {
        let options = LogsOptions {
            follow,
            stdout: true,
            stderr: true,
            timestamps: true,
            since: i32::try_from(since_secs).unwrap_or(0),
            ..Default::default()
        };
        let (client, name) = (self.clone(), name.to_owned());
        let opened = async move {
            if let Some(reader) = client.log_file(&name).await? {
                return Ok::<_, EngineError>(reader.messages(follow));
            }
            let output = client.docker().await?.logs(&name, Some(options));
            Ok(output.map(|piece| piece.map_err(fault).and_then(message)).boxed())
        };
        once(opened).try_flatten().boxed()
    }

    fn events(&self, labels: &[(String, String)], since_secs: i64) -> EngineStream<ContainerEvent> {
        let mut filters = label_filters(labels);
        filters.insert("type".to_owned(), vec!["container".to_owned()]);
        filters.insert("event".to_owned(), ACTIONS.map(str::to_owned).to_vec());
        let (since, filters) = (Some(since_secs.to_string()), Some(filters));
        connected(self, move |docker| {
            let events = docker.events(Some(EventsOptions { since, until: None, filters }));
            events.map(|event| event.map(happening).map_err(fault)).boxed()
        })
    }

    async fn exec(&self, name: &str, exec: &ExecConfig) -> EngineResult<Session> {
        let &ExecConfig { ref command, tty, stdin, .. } = exec;
        let docker = self.docker().await?;
        let options = CreateExecOptions {
            cmd: Some(command.clone()),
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
                Ok(Session { id, input: streams::sink(input), output: streams::chunks(output) })
            }
            StartExecResults::Detached => {
                Err(EngineError::Lost("the command is detached".to_owned()))
            }
        }
    }

    async fn attach(&self, name: &str, stdin: bool) -> EngineResult<Session> {
        let (docker, info) = self.engine().await?;
        if stdin && info.is_podman {
            return streams::attach_with_separate_input(&docker, name).await;
        }
        streams::attach(&docker, name, stdin).await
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

    async fn exec_process(&self, id: &str) -> EngineResult<Option<(i32, String)>> {
        let found = self.docker().await?.inspect_exec(id).await.map_err(fault)?;
        let pid = found.pid.and_then(|pid| i32::try_from(pid).ok());
        Ok(pid.filter(|pid| *pid > 0 && found.running == Some(true)).zip(found.container_id))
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
        let (docker, options) = (self.docker().await?, InspectContainerOptions { size: true });
        let found = settled(|| docker.inspect_container(name, Some(options.clone()))).await?;
        let bytes = found.size_rw.and_then(|bytes| u64::try_from(bytes).ok());
        bytes.ok_or_else(|| EngineError::Lost("no size in the response".to_owned()))
    }
}

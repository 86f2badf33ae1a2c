//! Runs a credential provider: a request on its standard input, a response on its standard output.

use super::docker_config;
use super::provider_config::ProviderConfig;
use quorate_executor::Login;
use quorate_supervisor::message;
use quorate_types::{ContextError, ErrorContext, go_duration};
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::{Value, json};
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, Command};

/// After this much, an output is closed.
const MAX_OUTPUT_BYTES: u64 = 1 << 20;

pub(super) struct Response {
    pub(super) logins: Vec<Login>,
    /// One of [`cache_keys`].
    pub(super) cache_key: String,
    pub(super) cache_duration: Duration,
}

/// For each `cacheKeyType`, the key of a response about this image.
pub(super) fn cache_keys(image: &str) -> [(&'static str, &str); 3] {
    [("Image", image), ("Registry", image.split('/').next().unwrap_or(image)), ("Global", "")]
}

/// Is killed when it is dropped, unless its leader has been waited for.
struct ProcessGroup(Child);

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        if let Some(leader) = self.0.id().and_then(|id| Pid::from_raw(id.cast_signed())) {
            // It may have ended just now.
            let _ = kill_process_group(leader, Signal::KILL);
        }
    }
}

/// Dropping the future kills the provider. Errors quote none of its output: the owners of pods see them.
pub(super) async fn run(config: &ProviderConfig, image: &str) -> Result<Response, ContextError> {
    let mut command = Command::new(&config.program);
    command.args(config.args.iter().flatten()).process_group(0);
    for variable in config.env.iter().flatten() {
        command.env(&variable.name, variable.value.as_deref().unwrap_or_default());
    }
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let ProcessGroup(child) = &mut ProcessGroup(command.spawn().context("cannot start it")?);
    let request = json!({ "apiVersion": config.api_version, "kind": "CredentialProviderRequest", "image": image });
    if let Some(mut stdin) = child.stdin.take() {
        // It need not read the request.
        let _ = stdin.write_all(format!("{request}\n").as_bytes()).await;
    }
    let (stdout, stderr) = tokio::try_join!(read(child.stdout.take()), read(child.stderr.take()))?;
    let status = child.wait().await?;
    if !status.success() {
        let stderr = message::printable(String::from_utf8_lossy(&stderr).trim());
        tracing::warn!(provider = config.name, stderr, "a credential provider has failed");
        return Err(format!("it ended with {status}; see the node's log").into());
    }
    parse(config, image, &stdout).context("invalid response")
}

async fn read(pipe: Option<impl AsyncRead + Unpin>) -> std::io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if let Some(pipe) = pipe {
        pipe.take(MAX_OUTPUT_BYTES).read_to_end(&mut bytes).await?;
    }
    Ok(bytes)
}

fn parse(config: &ProviderConfig, image: &str, bytes: &[u8]) -> Result<Response, ContextError> {
    let response: Value = serde_json::from_slice(bytes).context("not JSON")?;
    if response["apiVersion"] != config.api_version
        || response["kind"] != "CredentialProviderResponse"
    {
        return Err(
            format!("expected a CredentialProviderResponse of {}", config.api_version).into()
        );
    }
    let key = cache_keys(image).into_iter().find(|(name, _)| response["cacheKeyType"] == *name);
    let duration = match &response["cacheDuration"] {
        Value::Null => Some(config.default_cache_duration.as_str()),
        given => given.as_str(),
    };
    let nanos = duration.and_then(go_duration::parse_nanos);
    let nanos = nanos.ok_or("cacheDuration must be a time such as 12h or 0s")?;
    Ok(Response {
        logins: docker_config::entries(&response["auth"]),
        cache_key: key.ok_or("cacheKeyType must be Image, Registry or Global")?.1.to_owned(),
        cache_duration: Duration::from_nanos(nanos.try_into().unwrap_or(0)),
    })
}

//! Says which engine answers at a socket, and what is wrong with it. Changes nothing.

use crate::engine::{Client, Engine, EngineInfo};
use quorate_seams::{SystemClock, timeout};
use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;
use thiserror::Error;
use tokio::net::UnixStream;

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);

const START: &str = "start the engine with `systemctl enable --now docker`, whose socket is /var/run/docker.sock, or \
                     `systemctl enable --now podman.socket`, whose socket is /run/podman/podman.sock";

/// An engine that responds.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Diagnosis {
    /// Its name and version, such as `Podman 4.3.1`.
    pub engine: String,
    /// What will not work with it.
    pub warnings: Vec<Problem>,
}

/// Something that is wrong with an engine.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{cause}; {remedy}")]
#[non_exhaustive]
pub struct Problem {
    /// What is wrong.
    pub cause: String,
    /// What to do.
    pub remedy: String,
}

fn problem(cause: impl Into<String>, remedy: &str) -> Problem {
    Problem { cause: cause.into(), remedy: remedy.to_owned() }
}

/// Asks the engine behind a socket about itself. Creates and pulls nothing.
///
/// # Errors
/// No engine responds.
pub async fn diagnose(socket: &Path) -> Result<Diagnosis, Problem> {
    let at = socket.display();
    if let Err(error) = UnixStream::connect(socket).await {
        let remedy = match error.kind() {
            ErrorKind::PermissionDenied => "run as root, or as a member of the socket's group",
            _ => START,
        };
        return Err(problem(format!("cannot connect to {at}: {error}"), remedy));
    }
    let client = Client::new(socket.to_owned());
    let Some(answer) = timeout(&*SystemClock::shared(), RESPONSE_TIMEOUT, client.probe()).await
    else {
        let cause = format!("{at} has not responded within {RESPONSE_TIMEOUT:?}");
        return Err(problem(cause, "see `journalctl -u docker -u podman`, and restart the engine"));
    };
    let info = answer.map_err(|fault| {
        let remedy = "name the socket of Docker or Podman; containerd and CRI-O have another API";
        problem(format!("{at}: {fault}"), remedy)
    })?;
    let is_set = |name: &&str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    let needs_proxy = ["HTTPS_PROXY", "https_proxy"].iter().any(is_set);
    Ok(Diagnosis { engine: info.to_string(), warnings: warnings(&info, needs_proxy) })
}

fn warnings(info: &EngineInfo, needs_proxy: bool) -> Vec<Problem> {
    let limits = [(info.enforced.cpu, "CPU"), (info.enforced.memory, "memory")];
    let unenforced = limits.into_iter().filter(|(enforced, _)| !enforced).map(|(_, name)| {
        let remedy = "enable that controller of cgroups for the engine; on a Raspberry Pi, add \
                      `cgroup_enable=memory` to cmdline.txt";
        problem(format!("{info} does not enforce {name} limits"), remedy)
    });
    let others = [
        (
            info.rootless,
            "runs without root, so its containers cannot join the networks of pods",
            "for those, use an engine that runs as root",
        ),
        (
            needs_proxy && !info.has_proxy,
            "pulls without a proxy, although HTTPS_PROXY is set here",
            "set it for the engine too, with `systemctl edit docker` or `systemctl edit podman`",
        ),
        (
            !info.resizes(),
            "cannot change the limits of a running container",
            "to resize pods in place, upgrade to Podman 5.1 or later",
        ),
    ];
    let others = others.into_iter().filter(|(applies, ..)| *applies);
    unenforced
        .chain(others.map(|(_, it, remedy)| problem(format!("{info} {it}"), remedy)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_seams::spawn;
    use tokio::net::UnixListener;

    #[tokio::test]
    async fn a_missing_socket_and_another_server_are_told_apart() {
        let dir = tempfile::tempdir().unwrap();
        let socket = dir.path().join("engine.sock");
        assert_eq!(diagnose(&socket).await.unwrap_err().remedy, START);
        let listener = UnixListener::bind(&socket).unwrap();
        let _closing = spawn(async move { while listener.accept().await.is_ok() {} });
        let found = diagnose(&socket).await.unwrap_err();
        assert!(found.remedy.contains("another API"), "{found}");
    }

    #[test]
    fn a_missing_limit_and_a_missing_proxy_are_warnings() {
        let mut info = EngineInfo { version: "28.0".to_owned(), ..EngineInfo::default() };
        assert!(warnings(&info, false).is_empty());
        info.enforced.memory = false;
        let [limit, proxy] = &warnings(&info, true)[..] else { panic!() };
        assert_eq!(limit.cause, "Docker Engine 28.0 does not enforce memory limits");
        assert!(proxy.cause.contains("HTTPS_PROXY"), "{proxy}");
    }
}

//! The type [`Check`].

use crate::probe::{Probe, ProbeAction};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

const MIN_INTERVAL: Duration = Duration::from_millis(10);

/// A health check of a [`Program`](crate::Program). By default it runs every 5 seconds, may take 2 seconds, and counts
/// as failed after 3 failures in a row.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[must_use]
pub struct Check {
    action: Action,
    interval: Duration,
    timeout: Duration,
    failures: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Action {
    Http { port: String, path: String },
    Tcp { port: String },
    Command(Vec<String>),
}

impl Check {
    /// A GET request to the [port](crate::Program::port) of this name. It passes with a status from 200 to 399.
    pub fn http(port: impl Into<String>, path: impl Into<String>) -> Self {
        Self::of(Action::Http { port: port.into(), path: path.into() })
    }

    /// A connection to the [port](crate::Program::port) of this name.
    pub fn tcp(port: impl Into<String>) -> Self {
        Self::of(Action::Tcp { port: port.into() })
    }

    /// A command in the program's task, with its variables. It passes with the exit code 0.
    pub fn command(command: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self::of(Action::Command(command.into_iter().map(Into::into).collect()))
    }

    /// The time between two attempts; at least 10 ms.
    pub fn interval(self, interval: Duration) -> Self {
        Self { interval: interval.max(MIN_INTERVAL), ..self }
    }

    /// How long an attempt may take.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// After how many failed attempts in a row it counts as failed; at least 1.
    pub fn failures(self, count: u32) -> Self {
        Self { failures: count.max(1), ..self }
    }

    fn of(action: Action) -> Self {
        Self {
            action,
            interval: Duration::from_secs(5),
            timeout: Duration::from_secs(2),
            failures: 3,
        }
    }

    pub(crate) fn runs_command(&self) -> bool {
        matches!(self.action, Action::Command(_))
    }

    pub(crate) fn only_connects(&self) -> bool {
        matches!(self.action, Action::Tcp { .. })
    }

    pub(crate) fn path(&self) -> Option<&str> {
        match &self.action {
            Action::Http { path, .. } => Some(path),
            Action::Tcp { .. } | Action::Command(_) => None,
        }
    }

    /// What is wrong with it, in a program with these ports.
    pub(crate) fn fault(&self, ports: &[String]) -> Option<String> {
        match &self.action {
            Action::Http { port, .. } | Action::Tcp { port } if !ports.contains(port) => {
                Some(format!("a check uses the port {port:?}: add it with `port`"))
            }
            Action::Http { path, .. } if !path.starts_with('/') => {
                Some(format!("the path {path:?} of a check must begin with '/'"))
            }
            Action::Command(command) if command.is_empty() => {
                Some("the command of a check is empty".to_owned())
            }
            _ => None,
        }
    }

    pub(crate) fn to_probe(&self, ports: &BTreeMap<String, u16>) -> Probe {
        let number = |name| ports.get(name).copied().unwrap_or_default();
        let action = match &self.action {
            Action::Http { port, path } => ProbeAction::HttpGet {
                host: None,
                port: number(port),
                path: path.clone(),
                headers: Vec::new(),
                tls: false,
            },
            Action::Tcp { port } => ProbeAction::TcpSocket { host: None, port: number(port) },
            Action::Command(command) => ProbeAction::Exec { command: command.clone() },
        };
        Probe {
            action,
            initial_delay: Duration::ZERO,
            period: self.interval.max(MIN_INTERVAL),
            timeout: self.timeout,
            success_threshold: 1,
            failure_threshold: self.failures,
        }
    }
}

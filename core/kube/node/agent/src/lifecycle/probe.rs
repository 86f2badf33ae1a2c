//! Reads the probes of a container's specification. [`quorate_supervisor::probe`] runs them.

use crate::lifecycle::env::expand_probe_command;
use quorate_kinds::k8s_openapi::api::core::v1::{
    Container, ExecAction, HTTPGetAction, Probe as ProbeSpec, TCPSocketAction,
};
use quorate_kinds::k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use quorate_supervisor::probe::{ContainerProbes, Probe, ProbeAction};
use quorate_types::ContextError;
use std::time::Duration;

/// Reads the probes of a container.
///
/// # Errors
/// The field of a probe that this agent does not support, and what to use instead.
pub(crate) fn read_probes(container: &Container) -> Result<ContainerProbes, String> {
    let one = |field: &str, spec: &Option<ProbeSpec>| {
        spec.as_ref()
            .map(|spec| read_probe(container, spec))
            .transpose()
            .map_err(|reason| format!("container {:?}: {field}: {reason}", container.name))
    };
    Ok(ContainerProbes {
        startup: one("startupProbe", &container.startup_probe)?,
        readiness: one("readinessProbe", &container.readiness_probe)?,
        liveness: one("livenessProbe", &container.liveness_probe)?,
    })
}

fn read_probe(container: &Container, spec: &ProbeSpec) -> Result<Probe, ContextError> {
    let seconds = |value: Option<i32>, default: u64| {
        let value = value.and_then(|value| u64::try_from(value).ok()).unwrap_or(default);
        Duration::from_secs(value)
    };
    let count = |value: Option<i32>, default: u32| {
        value.and_then(|value| u32::try_from(value).ok()).unwrap_or(default).max(1)
    };
    Ok(Probe {
        action: read_action(container, spec)?,
        initial_delay: seconds(spec.initial_delay_seconds, 0),
        period: seconds(spec.period_seconds, 10).max(Duration::from_secs(1)),
        timeout: seconds(spec.timeout_seconds, 1).max(Duration::from_secs(1)),
        success_threshold: count(spec.success_threshold, 1),
        failure_threshold: count(spec.failure_threshold, 3),
    })
}

fn read_action(container: &Container, spec: &ProbeSpec) -> Result<ProbeAction, ContextError> {
    if let Some(grpc) = &spec.grpc {
        let port = read_port(container, &IntOrString::Int(grpc.port))?;
        let tls = match grpc.mode.as_deref() {
            None | Some("Plaintext") => false,
            Some("TLS") => true,
            Some(other) => {
                return Err(format!("grpc.mode {other:?} is neither Plaintext nor TLS").into());
            }
        };
        let service = grpc.service.clone().unwrap_or_default();
        return Ok(ProbeAction::Grpc { port, service, tls });
    }
    match read_handler(container, &spec.exec, &spec.http_get, &spec.tcp_socket)? {
        Some(ProbeAction::Exec { command }) => {
            Ok(ProbeAction::Exec { command: expand_probe_command(container, &command)? })
        }
        asked => asked.ok_or_else(|| "has no action, use exec, grpc, httpGet or tcpSocket".into()),
    }
}

/// Reads the actions that both probes and hooks have; `None` for another one, such as `sleep`.
pub(crate) fn read_handler(
    container: &Container,
    exec: &Option<ExecAction>,
    http: &Option<HTTPGetAction>,
    tcp: &Option<TCPSocketAction>,
) -> Result<Option<ProbeAction>, ContextError> {
    if let Some(exec) = exec {
        let command = exec.command.clone().unwrap_or_default();
        if command.is_empty() {
            return Err("exec.command is empty, name a program of the container".into());
        }
        return Ok(Some(ProbeAction::Exec { command }));
    }
    if let Some(http) = http {
        return read_http(container, http).map(Some);
    }
    let Some(tcp) = tcp else { return Ok(None) };
    let port = read_port(container, &tcp.port)?;
    let host = tcp.host.clone().filter(|host| !host.is_empty());
    Ok(Some(ProbeAction::TcpSocket { host, port }))
}

fn read_http(container: &Container, http: &HTTPGetAction) -> Result<ProbeAction, ContextError> {
    let tls = match http.scheme.as_deref() {
        None | Some("HTTP") => false,
        Some("HTTPS") => true,
        Some(other) => {
            return Err(format!("httpGet.scheme {other:?} is neither HTTP nor HTTPS").into());
        }
    };
    let path = http.path.clone().filter(|path| !path.is_empty()).unwrap_or_else(|| "/".to_owned());
    let path = if path.starts_with('/') { path } else { format!("/{path}") };
    let headers = http.http_headers.iter().flatten();
    Ok(ProbeAction::HttpGet {
        host: http.host.clone().filter(|host| !host.is_empty()),
        port: read_port(container, &http.port)?,
        path,
        headers: headers.map(|header| (header.name.clone(), header.value.clone())).collect(),
        tls,
    })
}

fn read_port(container: &Container, port: &IntOrString) -> Result<u16, ContextError> {
    let number = match port {
        IntOrString::Int(number) => *number,
        IntOrString::String(name) => match name.parse() {
            Ok(number) => number,
            Err(_) => container
                .ports
                .iter()
                .flatten()
                .find(|port| port.name.as_ref() == Some(name))
                .map(|port| port.container_port)
                .ok_or_else(|| format!("port {name:?} is not a named port of the container"))?,
        },
    };
    u16::try_from(number)
        .ok()
        .filter(|number| *number != 0)
        .ok_or_else(|| format!("port {number} is not between 1 and 65535").into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn probes(probe: Value) -> Result<ContainerProbes, String> {
        let container = json!({
            "name": "web",
            "ports": [{"name": "http", "containerPort": 8080}],
            "env": [{"name": "USER", "value": "ada"}, {"name": "LONG", "value": "x".repeat(1000)}],
            "readinessProbe": probe,
        });
        read_probes(&serde_json::from_value(container).unwrap())
    }

    #[test]
    fn a_named_port_is_resolved_and_defaults_are_those_of_kubernetes() {
        let probes = probes(json!({"httpGet": {"path": "healthz", "port": "http"}})).unwrap();
        let probe = probes.readiness.unwrap();
        let action = ProbeAction::HttpGet {
            host: None,
            port: 8080,
            path: "/healthz".into(),
            headers: Vec::new(),
            tls: false,
        };
        assert_eq!(probe.action, action);
        assert_eq!((probe.period.as_secs(), probe.timeout.as_secs()), (10, 1));
        assert_eq!((probe.success_threshold, probe.failure_threshold), (1, 3));
    }

    #[test]
    fn a_command_is_expanded() {
        let action = |probe| probes(probe).unwrap().readiness.unwrap().action;
        let command = ["-Uada", "$(USER)", "$(date)"].map(str::to_owned).into();
        let written = json!({"exec": {"command": ["-U$(USER)", "$$(USER)", "$(date)"]}});
        assert_eq!(action(written), ProbeAction::Exec { command });
    }

    #[test]
    fn invalid_probes_are_refused_with_the_field_and_a_remedy() {
        for (probe, wanted) in [
            (json!({"exec": {"command": []}}), "exec.command is empty"),
            (json!({"exec": {"command": ["$(LONG)".repeat(99)]}}), "expands to more than"),
            (json!({"grpc": {"port": 0}}), "port 0 is not between"),
            (json!({"tcpSocket": {"port": "metrics"}}), "\"metrics\" is not a named port"),
            (json!({"tcpSocket": {"port": 70000}}), "70000 is not between"),
            (json!({"httpGet": {"port": 1, "scheme": "FTP"}}), "\"FTP\" is neither HTTP nor"),
            (json!({}), "has no action"),
        ] {
            let error = probes(probe).unwrap_err();
            assert!(error.contains("container \"web\": readinessProbe: "), "{error}");
            assert!(error.contains(wanted), "{error}");
        }
    }
}

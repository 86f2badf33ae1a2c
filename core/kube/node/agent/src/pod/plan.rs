//! Converts a pod's specification into a plan, and rejects what this agent does not support.

use super::containers::of_ephemeral;
use super::security::security;
use crate::base::pod_spec::{MAX_CONTAINERS, grace_seconds};
use crate::lifecycle::hooks::read_hooks;
use crate::lifecycle::probe::read_probes;
use crate::volumes;
use quorate_executor::{Capabilities, Security};
use quorate_kinds::k8s_openapi::api::core::v1::{Container, Pod, PodSpec};
use quorate_supervisor::machine::{
    ContainerPlan, ContainerRestartPolicies, ContainerRestartPolicy, ExitCodes, PodPlan,
    RestartAction, RestartPolicy,
};
use quorate_supervisor::message::printable;
use quorate_types::ContextError;
use std::path::Path;
use std::time::Duration;

/// Converts a pod. `executor` holds the capabilities of the pod's executor, or the reason why there
/// is none.
pub(crate) fn read_plan(pod: &Pod, executor: Result<Capabilities, ContextError>) -> PodPlan {
    let Some(spec) = &pod.spec else {
        return PodPlan { refused: Some("pod has no spec".to_owned()), ..PodPlan::default() };
    };
    let runs_commands = executor.as_ref().is_ok_and(|capabilities| capabilities.exec);
    let mut refused = executor.and_then(|capabilities| acceptable(spec, capabilities)).err();
    let mut read = |container: &Container| {
        read_container(container, runs_commands).unwrap_or_else(|reason| {
            refused.get_or_insert(reason);
            bare(container)
        })
    };
    let init = spec.init_containers.iter().flatten().map(|container| ContainerPlan {
        sidecar: container.restart_policy.as_deref() == Some("Always"),
        ..read(container)
    });
    let init = init.collect();
    let main = spec.containers.iter().map(read).collect();
    let restart = spec.restart_policy.as_deref().and_then(read_policy).unwrap_or_default();
    let refused = refused.map(|error| printable(error.message()));
    PodPlan { restart, init, main, grace: Duration::from_secs(grace_seconds(pod)), refused }
}

/// The ephemeral containers of a pod. Their specifications are only checked when they start, so
/// that a mistake in one of them does not affect the other containers.
pub(super) fn read_ephemeral(pod: &Pod) -> Vec<ContainerPlan> {
    let containers = pod.spec.iter().flat_map(|spec| spec.ephemeral_containers.iter().flatten());
    containers.take(MAX_CONTAINERS).map(|container| bare(&of_ephemeral(container))).collect()
}

fn read_container(
    container: &Container,
    runs_commands: bool,
) -> Result<ContainerPlan, ContextError> {
    let (probes, hooks) = (read_probes(container)?, read_hooks(container)?);
    let plan = ContainerPlan { probes, hooks, ..bare(container) };
    if plan.runs_commands() && !runs_commands {
        return Err(format!(
            "container {:?}: the executor cannot run commands in its tasks; use httpGet or tcpSocket \
             instead of exec in probes and hooks",
            container.name
        ).into());
    }
    Ok(plan)
}

fn bare(container: &Container) -> ContainerPlan {
    let (name, image) = (container.name.clone(), container.image.clone().unwrap_or_default());
    ContainerPlan { name, image, ..ContainerPlan::default() }
}

/// The restart settings of single containers.
pub(super) fn read_restarts(pod: &Pod) -> ContainerRestartPolicies {
    let Some(spec) = &pod.spec else { return ContainerRestartPolicies::new() };
    let containers = spec.containers.iter().chain(spec.init_containers.iter().flatten());
    let own = containers.map(|container| (container.name.clone(), read_restart(container)));
    own.filter(|(_, own)| *own != ContainerRestartPolicy::default()).collect()
}

fn read_restart(container: &Container) -> ContainerRestartPolicy {
    let policy = container.restart_policy.as_deref().and_then(read_policy);
    let rules = container.restart_policy_rules.iter().flatten().filter_map(|rule| {
        let codes = rule.exit_codes.as_ref()?;
        let named = codes.values.iter().flatten().copied().collect();
        let action = match rule.action.as_str() {
            "RestartAllContainers" => RestartAction::RestartAllContainers,
            _ => RestartAction::Restart,
        };
        Some((ExitCodes { named, others: codes.operator == "NotIn" }, action))
    });
    ContainerRestartPolicy { policy, rules: rules.collect() }
}

fn read_policy(name: &str) -> Option<RestartPolicy> {
    match name {
        "Always" => Some(RestartPolicy::Always),
        "OnFailure" => Some(RestartPolicy::OnFailure),
        "Never" => Some(RestartPolicy::Never),
        _ => None,
    }
}

fn acceptable(spec: &PodSpec, capabilities: Capabilities) -> Result<(), ContextError> {
    if let Some(reason) = spec.volumes.iter().flatten().find_map(volumes::unsupported) {
        return Err(reason.into());
    }
    let sysctls = spec.security_context.as_ref().and_then(|context| context.sysctls.as_ref());
    if sysctls.is_some_and(|sysctls| !sysctls.is_empty()) && !capabilities.sysctls {
        return Err(
            "securityContext.sysctls: the executor cannot set them; set them on the node".into()
        );
    }
    // A new pod with more is rejected, and each start checks its container again.
    let containers = spec.init_containers.iter().flatten().chain(&spec.containers);
    containers.take(MAX_CONTAINERS).try_for_each(|it| enforceable(spec, it, capabilities))
}

/// Rejects a container that requires a feature that its executor lacks.
pub(super) fn enforceable(
    spec: &PodSpec,
    container: &Container,
    capabilities: Capabilities,
) -> Result<(), ContextError> {
    // The directory of seccomp profiles is irrelevant for this check.
    let asked = security(spec, container, Path::new(""))?;
    if asked != Security::default() && !capabilities.security {
        return Err(format!(
            "container {:?}: securityContext: the executor cannot enforce it; leave it out or pick \
             another runtimeClassName",
            container.name
        )
        .into());
    }
    let mounts = container.volume_mounts.as_ref().is_some_and(|mounts| !mounts.is_empty());
    if mounts && !capabilities.mounts {
        return Err(format!(
            "container {:?}: volumeMounts: the executor cannot mount; leave volumeMounts out and \
             read the volume at volumes/<name> in the pod's directory",
            container.name
        )
        .into());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn refusal(spec: Value) -> Option<String> {
        let pod = serde_json::from_value(json!({"metadata": {}, "spec": spec})).unwrap();
        read_plan(&pod, Ok(Capabilities::default())).refused
    }

    #[test]
    fn unsupported_specs_are_refused_before_anything_runs() {
        for (spec, wanted) in [
            (
                json!({"containers": [{"name": "a", "volumeMounts": [{"name": "v", "mountPath": "/v"}]}]}),
                "cannot mount",
            ),
            (
                json!({"containers": [{"name": "a"}], "securityContext": {"runAsUser": 7}}),
                "securityContext: the executor cannot enforce it",
            ),
            (
                json!({"containers": [], "securityContext": {"sysctls": [{"name": "a", "value": "1"}]}}),
                "sysctls: the executor cannot set them",
            ),
            (
                json!({"containers": [{"name": "a", "lifecycle": {"preStop": {}}}]}),
                "lifecycle.preStop: has no action",
            ),
            (
                json!({"containers": [{"name": "a", "livenessProbe": {"exec": {"command": ["x"]}}}]}),
                "container \"a\": the executor cannot run commands",
            ),
            (
                json!({"containers": [{"name": "a"}], "volumes": [{"name": "v", "cinder": {"volumeID": "a"}}]}),
                "volume \"v\"",
            ),
        ] {
            let refused = refusal(spec).unwrap();
            assert!(refused.contains(wanted), "{refused}");
        }
        assert_eq!(refusal(json!({"containers": [{"name": "a"}]})), None);
    }

    #[test]
    fn a_policy_of_its_own_makes_only_an_init_container_a_sidecar() {
        let rule =
            json!({"action": "Restart", "exitCodes": {"operator": "NotIn", "values": [3, 4]}});
        let main = json!([{"name": "a", "restartPolicy": "Always"}, {"name": "b", "restartPolicy": "Never", "restartPolicyRules": [rule]}]);
        let init = json!([{"name": "i", "restartPolicy": "Always"}, {"name": "j", "restartPolicy": "Never"}]);
        let spec =
            json!({"containers": main, "initContainers": init, "restartPolicy": "OnFailure"});
        let pod: Pod = serde_json::from_value(json!({"metadata": {}, "spec": spec})).unwrap();
        let plan = read_plan(&pod, Ok(Capabilities::default()));
        assert_eq!((plan.refused.as_deref(), plan.restart), (None, RestartPolicy::OnFailure));
        let sidecars: Vec<bool> = plan.containers().map(|container| container.sidecar).collect();
        assert_eq!(sidecars, [true, false, false, false]);
        let own = read_restarts(&pod);
        assert_eq!(own["a"].policy, Some(RestartPolicy::Always));
        let codes = ExitCodes { named: [3, 4].into(), others: true };
        assert_eq!(own["b"].rules, [(codes, RestartAction::Restart)]);
    }

    #[test]
    fn a_missing_executor_is_the_reason_given() {
        let pod = json!({"metadata": {}, "spec": {"containers": [{"name": "a"}]}});
        let plan = read_plan(&serde_json::from_value(pod).unwrap(), Err("no docker here".into()));
        assert_eq!(plan.refused.as_deref(), Some("no docker here"));
        assert_eq!((plan.main.len(), plan.grace.as_secs()), (1, 30));
    }
}

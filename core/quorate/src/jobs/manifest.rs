//! The pod of a job.

use quorate_executor::{JobError, JobErrorKind, JobSpec, START_ON_ATTACH, Seccomp, Security};
use quorate_kinds::Pod;
use quorate_seams::{OsRandom, Random};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The name of the job's container.
pub(super) const CONTAINER: &str = "job";

pub(super) fn pod_of(job: &JobSpec, namespace: &str) -> Result<Pod, JobError> {
    check(job).map_err(|reason| JobError::new(JobErrorKind::Refused, reason))?;
    let mut volumes = Vec::new();
    let mut mounts = Vec::new();
    for (at, mount) in job.mounts.iter().enumerate() {
        let name = format!("mount-{at}");
        volumes
            .push(json!({ "name": name, "hostPath": { "path": mount.unchecked_path().to_str() } }));
        mounts.push(json!({ "name": name, "mountPath": mount.task_path.to_str(), "readOnly": mount.read_only }));
    }
    // The caller enforces the timeout. This ends the pod if both the caller and the pod's agent have crashed.
    let deadline = job
        .timeout
        .map(|limit| limit.saturating_add(job.start_timeout).as_secs().saturating_add(1));
    let pod = json!({
        "metadata": {
            "name": format!("job-{:016x}", OsRandom.next_u64()),
            "namespace": namespace,
            "labels": { "quorate.dev/job": "true" },
            "annotations": { START_ON_ATTACH: CONTAINER },
        },
        "spec": {
            "runtimeClassName": job.runtime_class,
            "nodeSelector": job.required_labels,
            "hostNetwork": job.host_access.network.then_some(true),
            "restartPolicy": "Never",
            "activeDeadlineSeconds": deadline.and_then(|seconds| i32::try_from(seconds).ok()),
            "terminationGracePeriodSeconds": 1,
            "automountServiceAccountToken": false,
            "enableServiceLinks": false,
            "securityContext": { "supplementalGroups": job.security.groups },
            "containers": [container(job, &mounts)],
            "volumes": volumes,
        },
    });
    serde_json::from_value(pod).map_err(|error| JobError::new(JobErrorKind::Refused, error))
}

/// Refuses what a pod has no field for.
fn check(job: &JobSpec) -> Result<(), &'static str> {
    if !job.logins.is_empty() {
        return Err("a pod takes no login; set its imagePullSecrets with `with_pod`");
    }
    if job.no_network {
        return Err("a pod cannot leave its network; deny its traffic with a NetworkPolicy");
    }
    if !job.options.is_empty() {
        return Err("a pod has no options for its executor; change it with `with_pod`");
    }
    if job.resources.effective().pids.is_some() {
        return Err(
            "a pod has no limit of processes of its own; label its namespace with quorate.dev/pids-limit",
        );
    }
    if job.mounts.iter().any(|mount| mount.propagation.is_some()) {
        return Err("set the propagation of a pod's mounts with `with_pod`");
    }
    if job.mounts.iter().any(|mount| mount.exact || mount.contested) {
        return Err(
            "a hostPath volume follows links, so a mount cannot be exact or contested; set a subPath with `with_pod`",
        );
    }
    Ok(())
}

fn container(job: &JobSpec, mounts: &[Value]) -> Value {
    let resources = job.resources.effective();
    let mut limits = BTreeMap::new();
    limits.extend(resources.cpu_milli.map(|milli| ("cpu", format!("{milli}m"))));
    limits.extend(resources.memory_bytes.map(|bytes| ("memory", bytes.to_string())));
    // A node would expand `$(NAME)`, and turn `$$` into `$`.
    let literal = |text: &String| text.replace('$', "$$");
    let env = job.env.iter().map(|(name, value)| json!({ "name": name, "value": literal(value) }));
    json!({
        "name": CONTAINER,
        "image": job.image,
        "command": Value::from_iter(job.command.iter().map(literal)),
        "args": Value::from_iter(job.args.iter().map(literal)),
        "env": Value::from_iter(env),
        "workingDir": job.working_dir.as_ref().map(|dir| dir.to_string_lossy()),
        "stdin": job.stdin,
        "stdinOnce": job.stdin,
        "resources": { "limits": limits },
        "securityContext": security_context(&job.security),
        "volumeMounts": mounts,
    })
}

/// Has only the fields that differ from their defaults, so that those of the pod apply otherwise.
fn security_context(security: &Security) -> Value {
    let seccomp = match &security.seccomp {
        Seccomp::Unspecified => Value::Null,
        Seccomp::Unconfined => json!({ "type": "Unconfined" }),
        Seccomp::Localhost(path) => {
            json!({ "type": "Localhost", "localhostProfile": path.to_str() })
        }
        _ => json!({ "type": "RuntimeDefault" }),
    };
    let mut context = json!({
        "runAsUser": security.user,
        "runAsGroup": security.group,
        "capabilities": { "add": security.add_capabilities, "drop": security.drop_capabilities },
        "seccompProfile": seccomp,
    });
    for (is_set, field, value) in [
        (security.non_root, "runAsNonRoot", true),
        (security.read_only_root, "readOnlyRootFilesystem", true),
        (security.privileged, "privileged", true),
        (security.no_new_privileges, "allowPrivilegeEscalation", false),
    ] {
        if is_set {
            context[field] = json!(value);
        }
    }
    context
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_executor::TaskMount;

    #[test]
    fn settings_that_a_pod_lacks_are_refused() {
        let job = quorate_executor::Job::new("app");
        assert!(pod_of(job.spec(), "default").is_ok());
        for job in [job.clone().no_network(), job.option("gpu", "1")] {
            assert_eq!(pod_of(job.spec(), "default").unwrap_err().kind(), JobErrorKind::Refused);
        }
    }

    #[test]
    fn a_mount_that_must_not_follow_links_is_refused() {
        let is_accepted = |exact, contested| {
            let mut mount = TaskMount::new("/srv/data", "/data");
            mount.exact = exact;
            mount.contested = contested;
            let mut job = JobSpec::default();
            job.mounts.push(mount);
            pod_of(&job, "default").is_ok()
        };
        assert!(is_accepted(false, false));
        assert!(!is_accepted(true, false));
        assert!(!is_accepted(false, true));
    }
}

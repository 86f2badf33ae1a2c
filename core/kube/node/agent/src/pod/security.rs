//! The effective security context of a container. Pure.

use quorate_executor::{Capabilities, Seccomp, Security};
use quorate_kinds::k8s_openapi::api::core::v1::{
    Container, PodSecurityContext, PodSpec, SeccompProfile, SecurityContext,
};
use quorate_types::ContextError;
use std::path::{Component, Path};

/// The number of groups that Linux allows a process.
const MAX_GROUPS: usize = 65_536;
const UNMASKED: &str = "Unmasked";

/// Combines the security contexts of a container and its pod; as in Kubernetes, the container's takes
/// precedence. `profiles` is the directory of the node's seccomp profiles.
///
/// # Errors
/// The field that is unsupported or invalid, and why.
pub(super) fn security(
    spec: &PodSpec,
    container: &Container,
    profiles: &Path,
) -> Result<Security, ContextError> {
    let (no_pod, none) = (PodSecurityContext::default(), SecurityContext::default());
    let pod = spec.security_context.as_ref().unwrap_or(&no_pod);
    let own = container.security_context.as_ref().unwrap_or(&none);
    let said = |field: &str, reason: &str| {
        ContextError::new(format!(
            "container {:?}: securityContext.{field}: {reason}",
            container.name
        ))
    };
    match own.proc_mount.as_deref() {
        None | Some("Default") => {}
        Some(UNMASKED) if spec.host_users == Some(false) => {}
        Some(_) => {
            return Err(said("procMount", "must be Default, or Unmasked with hostUsers: false"));
        }
    }
    let number = |field: &'static str, id: Option<i64>| {
        let wrong = |_| said(field, "must be a number from 0 to 4294967295");
        id.map(u32::try_from).transpose().map_err(wrong)
    };
    if pod.supplemental_groups.as_ref().is_some_and(|groups| groups.len() > MAX_GROUPS) {
        return Err(said("supplementalGroups", &format!("must have at most {MAX_GROUPS} items")));
    }
    let mut groups = Vec::new();
    for id in pod.supplemental_groups.iter().flatten().copied() {
        groups.extend(number("supplementalGroups", Some(id))?);
    }
    groups.extend(number("fsGroup", pod.fs_group)?);
    let profile = own.seccomp_profile.as_ref().or(pod.seccomp_profile.as_ref());
    let seccomp = profile.map_or(Ok(Seccomp::Unspecified), |profile| seccomp(profile, profiles));
    let capabilities = own.capabilities.clone().unwrap_or_default();
    Ok(Security {
        user: number("runAsUser", own.run_as_user.or(pod.run_as_user))?,
        group: number("runAsGroup", own.run_as_group.or(pod.run_as_group))?,
        groups,
        non_root: own.run_as_non_root.or(pod.run_as_non_root) == Some(true),
        read_only_root: own.read_only_root_filesystem == Some(true),
        no_new_privileges: own.allow_privilege_escalation == Some(false),
        privileged: own.privileged == Some(true),
        add_capabilities: capabilities.add.unwrap_or_default(),
        drop_capabilities: capabilities.drop.unwrap_or_default(),
        seccomp: seccomp.map_err(|reason| said("seccompProfile", reason.message()))?,
    })
}

/// Whether a container has `procMount: Unmasked`.
///
/// # Errors
/// It has, and its executor cannot do that.
pub(super) fn unmasked_proc(
    container: &Container,
    capabilities: Capabilities,
) -> Result<bool, ContextError> {
    let asked = container.security_context.as_ref().and_then(|it| it.proc_mount.as_deref());
    let is_unmasked = asked == Some(UNMASKED);
    if is_unmasked && !capabilities.unmasked_proc {
        let why = "securityContext.procMount: the executor cannot unmask /proc; leave it out, or use the runtime class oci";
        return Err(why.into());
    }
    Ok(is_unmasked)
}

fn seccomp(profile: &SeccompProfile, profiles: &Path) -> Result<Seccomp, ContextError> {
    match profile.type_.as_str() {
        "Unconfined" => Ok(Seccomp::Unconfined),
        "RuntimeDefault" => Ok(Seccomp::RuntimeDefault),
        "Localhost" => {
            let name = Path::new(profile.localhost_profile.as_deref().unwrap_or_default());
            let plain = name.components().all(|part| matches!(part, Component::Normal(_)));
            match plain && !name.as_os_str().is_empty() {
                true => Ok(Seccomp::Localhost(profiles.join(name))),
                false => Err("localhostProfile must be a relative path without ..".into()),
            }
        }
        other => {
            Err(format!("type {other:?} is not supported, use RuntimeDefault or Unconfined").into())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn read(pod: Value, own: Value) -> Result<Security, ContextError> {
        let spec =
            json!({"securityContext": pod, "containers": [{"name": "a", "securityContext": own}]});
        let spec: PodSpec = serde_json::from_value(spec).unwrap();
        security(&spec, &spec.containers[0], Path::new("/profiles"))
    }

    #[test]
    fn a_containers_security_context_overrides_the_pods() {
        let pod = json!({"runAsUser": 1, "runAsGroup": 2, "fsGroup": 3, "supplementalGroups": [4]});
        let read = read(pod, json!({"runAsUser": 9, "readOnlyRootFilesystem": true})).unwrap();
        let expected = Security {
            user: Some(9),
            group: Some(2),
            groups: vec![4, 3],
            read_only_root: true,
            ..Security::default()
        };
        assert_eq!(read, expected);
        assert_eq!(self::read(json!({}), json!({})), Ok(Security::default()));
    }

    #[test]
    fn proc_is_unmasked_or_the_container_is_refused() {
        let container = json!({"name": "a", "securityContext": {"procMount": "Unmasked"}});
        let spec = json!({"hostUsers": false, "containers": [container, {"name": "b"}]});
        let spec: PodSpec = serde_json::from_value(spec).unwrap();
        let mut capabilities = Capabilities::default();
        assert!(security(&spec, &spec.containers[0], Path::new("")).is_ok());
        assert!(unmasked_proc(&spec.containers[0], capabilities).is_err());
        capabilities.unmasked_proc = true;
        assert_eq!(unmasked_proc(&spec.containers[0], capabilities), Ok(true));
        assert_eq!(unmasked_proc(&spec.containers[1], capabilities), Ok(false));
    }

    #[test]
    fn unsupported_security_fields_are_refused() {
        let profile =
            |name: &str| json!({"seccompProfile": {"type": "Localhost", "localhostProfile": name}});
        for (pod, own, field) in [
            (json!({"runAsUser": -1}), json!({}), "runAsUser"),
            (json!({}), profile("../secret"), "seccompProfile"),
            (json!({}), json!({"procMount": "Unmasked"}), "procMount"),
        ] {
            let error = read(pod, own).unwrap_err();
            assert!(error.message().contains(&format!("securityContext.{field}:")), "{error}");
        }
        let given = read(json!({}), profile("a/b.json")).unwrap().seccomp;
        assert_eq!(given, Seccomp::Localhost("/profiles/a/b.json".into()));
    }
}

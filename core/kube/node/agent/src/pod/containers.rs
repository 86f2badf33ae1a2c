//! Access to the containers of a pod, whichever of its lists they are in.

use quorate_kinds::k8s_openapi::api::core::v1::{Container, EphemeralContainer, PodSpec};
use std::borrow::Cow;

/// The container of this name.
pub(super) fn find<'s>(spec: &'s PodSpec, name: &str) -> Option<Cow<'s, Container>> {
    let mut all = spec.containers.iter().chain(spec.init_containers.iter().flatten());
    let found = all.find(|container| container.name == name).map(Cow::Borrowed);
    found.or_else(|| ephemeral(spec, name).map(of_ephemeral).map(Cow::Owned))
}

/// The container whose processes an ephemeral container can see.
pub(super) fn target<'s>(spec: &'s PodSpec, name: &str) -> Option<&'s str> {
    let target = ephemeral(spec, name)?.target_container_name.as_deref();
    target.filter(|target| !target.is_empty())
}

fn ephemeral<'s>(spec: &'s PodSpec, name: &str) -> Option<&'s EphemeralContainer> {
    spec.ephemeral_containers.iter().flatten().find(|container| container.name == name)
}

/// Converts an ephemeral container. The fields that the API forbids for it are left empty.
pub(super) fn of_ephemeral(container: &EphemeralContainer) -> Container {
    let own = container.clone();
    Container {
        args: own.args,
        command: own.command,
        env: own.env,
        env_from: own.env_from,
        image: own.image,
        image_pull_policy: own.image_pull_policy,
        name: own.name,
        security_context: own.security_context,
        stdin: own.stdin,
        stdin_once: own.stdin_once,
        termination_message_path: own.termination_message_path,
        termination_message_policy: own.termination_message_policy,
        tty: own.tty,
        volume_mounts: own.volume_mounts,
        working_dir: own.working_dir,
        ..Container::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn every_container_is_found_by_its_name() {
        let spec: PodSpec = serde_json::from_value(json!({
            "containers": [{ "name": "main", "image": "a" }],
            "initContainers": [{ "name": "first", "image": "b" }],
            "ephemeralContainers": [
                { "name": "look", "image": "c", "tty": true, "targetContainerName": "main" },
                { "name": "other", "image": "d", "targetContainerName": "" }],
        }))
        .unwrap();
        let image = |name: &str| find(&spec, name).and_then(|found| found.image.clone());
        let images = ["main", "first", "look", "none"].map(image);
        assert_eq!(images, [Some("a"), Some("b"), Some("c"), None].map(|it| it.map(str::to_owned)));
        assert_eq!(find(&spec, "look").unwrap().tty, Some(true));
        let targets = ["look", "other", "main"].map(|name| target(&spec, name));
        assert_eq!(targets, [Some("main"), None, None]);
    }
}

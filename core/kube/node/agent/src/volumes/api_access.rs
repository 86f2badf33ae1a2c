//! The volume with which a pod accesses the API. It is added automatically, and contains a token of
//! the pod's service account, the API's CA certificate, and the pod's namespace.
//!
//! Pods only get the volume if the ConfigMap with the CA certificate exists. Admission shows it in the spec of a new pod,
//! but it is provided in the same way as for a pod without that: so it also reaches the containers that a webhook has
//! added, and does not keep a pod from running if its executor cannot mount.

use super::claim::has_started;
use super::token::{self, TokenRequest};
use super::{Content, File, is_set_up, path_of, written};
use crate::base::error::BoxError;
use crate::context::NodeContext;
use quorate_executor::{Descriptor, memory};
use quorate_kinds::k8s_openapi::api::core::v1::{Pod, Volume, VolumeMount};
use quorate_kinds::{ConfigMap, ServiceAccount};
use quorate_reconcile::Snapshot;
use quorate_resources::{Error, Kind};
use quorate_seams::{spawn_blocking, timeout};
use quorate_types::{ErrorContext, ObjectKey};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The name of the volume.
const VOLUME: &str = "kube-api-access";
/// The path at which API clients look for their credentials.
pub(crate) const MOUNT_PATH: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const TOKEN: &str = "token";
const AUTHORITY: &str = "ca.crt";
const NAMESPACE: &str = "namespace";
/// The annotation that says where a pod comes from.
const SOURCE: &str = "kubernetes.io/config.source";
/// The ConfigMap with the API's CA certificate.
const ROOTS: (&str, &str) = ("default", "kube-root-ca.crt");
/// How long to wait for a service account that does not exist yet.
const ACCOUNT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a pod that has a CA certificate waits for the current one.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(1);

/// The directory of the volume, if the pod has it. Blocks.
pub(crate) fn api_access(pod_dir: &Path, pod: &Pod) -> Option<PathBuf> {
    // A path of the node reaches an executor only as one of the pod's mounts, which are checked.
    let is_of_node = |it: &Volume| it.host_path.is_some() || it.persistent_volume_claim.is_some();
    if own_volume(pod).is_some_and(is_of_node) {
        return None;
    }
    let volume = Descriptor::open(path_of(pod_dir, VOLUME)).ok()?;
    let path = volume.real_path().ok()?;
    // After a reboot, the token may come later.
    let is_in_memory = memory::roots().iter().any(|root| path.starts_with(root));
    (is_in_memory || volume.beneath(TOKEN).is_ok()).then_some(path)
}

fn own_volume(pod: &Pod) -> Option<&Volume> {
    pod.spec.iter().flat_map(|spec| &spec.volumes).flatten().find(|volume| volume.name == VOLUME)
}

/// The pod without the volume that admission has added. That stays an ordinary volume if it is mounted at another
/// path, too, or if it is not what admission adds.
pub(crate) fn without_api_access(mut pod: Pod) -> Pod {
    let Some(spec) = &mut pod.spec else { return pod };
    let Some(at) = spec.volumes.iter().flatten().position(is_admitted) else { return pod };
    let Some(volumes) = &mut spec.volumes else { return pod };
    let name = &volumes[at].name;
    let containers = spec.containers.iter_mut().chain(spec.init_containers.iter_mut().flatten());
    let ephemeral = spec.ephemeral_containers.iter_mut().flatten();
    let lists = containers.map(|it| &mut it.volume_mounts);
    let lists: Vec<_> = lists.chain(ephemeral.map(|it| &mut it.volume_mounts)).flatten().collect();
    let is_elsewhere = |mount: &VolumeMount| mount.name == *name && mount.mount_path != MOUNT_PATH;
    if spec.automount_service_account_token != Some(false)
        && !lists.iter().any(|mounts| mounts.iter().any(is_elsewhere))
    {
        lists.into_iter().for_each(|mounts| mounts.retain(|mount| mount.name != *name));
        volumes.remove(at);
        spec.automount_service_account_token = Some(true);
    }
    pod
}

fn is_admitted(volume: &Volume) -> bool {
    let sources = volume.projected.as_ref().and_then(|projected| projected.sources.as_deref());
    let Some([token, _, _]) = sources else { return false };
    let token = token.service_account_token.as_ref();
    volume.name.strip_prefix(VOLUME).is_some_and(|suffix| suffix.starts_with('-'))
        && token.is_some_and(|it| it.expiration_seconds == Some(3607) && it.audience.is_none())
}

/// The token in the volume.
pub(super) fn token_request() -> TokenRequest {
    TokenRequest { path: (VOLUME.to_owned(), TOKEN.into()), audience: None, seconds: None }
}

/// The current contents of the volume; `None` if the pod should not have it, or has its own volume
/// of that name.
///
/// # Errors
/// The pod should have access to the API, but the token or the certificate is not available yet.
pub(super) async fn read(
    node: &NodeContext,
    pod_dir: &Path,
    pod: &Pod,
) -> Result<Option<(String, Content)>, BoxError> {
    let source = pod.metadata.annotations.as_ref().and_then(|annotations| annotations.get(SOURCE));
    let Some(spec) = pod.spec.as_ref().filter(|spec| {
        // Static pods run without the API and have no service account.
        source.is_none_or(|source| source == "api")
            && own_volume(pod).is_none()
            && spec.automount_service_account_token != Some(false)
    }) else {
        return Ok(None);
    };
    if !node.objects.issues_tokens() {
        return Ok(None);
    }
    let certificate = match former_certificate(pod_dir).await {
        Some(former) => Some(current_certificate(node).await.unwrap_or(former)),
        None => match certificate(node, pod, spec.automount_service_account_token).await {
            // A pod that has run without access may run again without it.
            Err(Error::Store(error)) if has_started(pod) => {
                tracing::info!(%error, "restarting a pod without a service account token");
                // If a reboot has taken its files, it gets them back as soon as there is a token.
                let pod_dir = pod_dir.to_owned();
                let had_access = spawn_blocking(move || is_set_up(&pod_dir, VOLUME)).await;
                let empty = (VOLUME.to_owned(), Content::Secret(BTreeMap::new()));
                return Ok((had_access == Some(true)).then_some(empty));
            }
            found => found.context("access to the API")?,
        },
    };
    let Some(certificate) = certificate else { return Ok(None) };
    let tokens = token::renew(node, pod_dir, pod, vec![token_request()]).await?;
    let namespace = pod.metadata.namespace.clone().unwrap_or_default();
    let file = |name: &str, bytes| (PathBuf::from(name), File { bytes, mode: 0o644, owner: None });
    let mut files =
        BTreeMap::from([file(AUTHORITY, certificate), file(NAMESPACE, namespace.into_bytes())]);
    files.extend(tokens.into_values().map(|token| file(TOKEN, token)));
    Ok(Some((VOLUME.to_owned(), Content::Secret(files))))
}

/// The CA certificate that the pod already has. After a power failure, its file may be empty.
async fn former_certificate(pod_dir: &Path) -> Option<Vec<u8>> {
    let pod_dir = pod_dir.to_owned();
    let read = spawn_blocking(move || written(&pod_dir, VOLUME, AUTHORITY.as_ref())).await;
    read.flatten().filter(|certificate| !certificate.is_empty())
}

/// The API's CA certificate, if it can be had at once. It changes when an authority is added or renewed.
async fn current_certificate(node: &NodeContext) -> Option<Vec<u8>> {
    let kind = ConfigMap::group_kind();
    let key = ObjectKey::namespaced(ROOTS.0, ROOTS.1);
    let cached = node.cache.snapshot().and_then(|all| all.object(&kind, &key));
    let roots = match cached {
        Some(roots) => roots,
        None => {
            let read = timeout(&*node.seams.clock, REFRESH_TIMEOUT, node.objects.get(&kind, &key));
            read.await?.ok()?.into()
        }
    };
    let certificate = roots.body.get("data")?.get(AUTHORITY)?.as_str()?;
    Some(Vec::from(certificate)).filter(|bytes| !bytes.is_empty())
}

/// Whether this is the ConfigMap from which all pods get the API's CA certificate.
pub(crate) fn is_root_ca(key: &ObjectKey) -> bool {
    key.name == ROOTS.1 && key.namespace.as_deref() == Some(ROOTS.0)
}

/// The API's CA certificate; `None` if pods cannot access the API, or if this one should not.
async fn certificate(
    node: &NodeContext,
    pod: &Pod,
    wanted: Option<bool>,
) -> Result<Option<Vec<u8>>, Error> {
    let key = ObjectKey::namespaced(ROOTS.0, ROOTS.1);
    let roots = match node.objects.get(&ConfigMap::group_kind(), &key).await {
        Err(error) if error.is_not_found() => return Ok(None),
        found => found?.decode::<ConfigMap>()?,
    };
    let Some(certificate) = roots.data.unwrap_or_default().remove(AUTHORITY) else {
        return Ok(None);
    };
    let account = account(node, &token::account(pod)).await?;
    let mounts = wanted.or(account.automount_service_account_token) != Some(false);
    Ok(mounts.then(|| certificate.into_bytes()))
}

/// Reads a service account. In a new namespace, it may be created shortly after the first pods.
async fn account(node: &NodeContext, key: &ObjectKey) -> Result<ServiceAccount, Error> {
    let kind = ServiceAccount::group_kind();
    let mut found = node.objects.get(&kind, key).await;
    if found.as_ref().is_err_and(Error::is_not_found) {
        let made = |snapshot: &Snapshot| snapshot.object(&kind, key).map(drop);
        // A node in a process of its own does not see service accounts in its cache, so it reads
        // again after the timeout.
        if let Some(cache) = node.cache.get() {
            cache.until(&node.seams.clock, ACCOUNT_TIMEOUT, made).await;
        }
        found = node.objects.get(&kind, key).await;
    }
    found?.decode()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_admitted_volume_is_implicit_unless_it_is_used_otherwise() {
        for (path, seconds, stays) in
            [(MOUNT_PATH, 3607, false), ("/token", 3607, true), (MOUNT_PATH, 600, true)]
        {
            let token = json!({ "path": "token", "expirationSeconds": seconds });
            let sources = json!([{ "serviceAccountToken": token }, { "configMap": { "name": ROOTS.1 } }, { "downwardAPI": {} }]);
            let name = "kube-api-access-bcdfg";
            let spec = json!({
                "containers": [{ "name": "a", "volumeMounts": [{ "name": name, "mountPath": path }] }],
                "volumes": [{ "name": name, "projected": { "sources": sources } }],
            });
            let pod = serde_json::from_value(json!({ "metadata": {}, "spec": spec })).unwrap();
            let spec = without_api_access(pod).spec.unwrap();
            let mounts = spec.containers[0].volume_mounts.iter().flatten().count();
            assert_eq!([spec.volumes.unwrap().len(), mounts], [usize::from(stays); 2], "{path}");
        }
    }
}

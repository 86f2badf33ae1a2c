//! Kubernetes' admission plugin `ServiceAccount`: gives each new pod an account, its pull secrets, and a volume with its
//! token.

use super::NAME;
use crate::admission::local_read;
use crate::objects::{canonical, edit, field, pods};
use quorate_kinds::{ConfigMap, Pod, ServiceAccount};
use quorate_macros::async_impl;
use quorate_resources::{
    Admission, AdmissionRule, Claims, Error, Kind, Object, Objects, Operation,
};
use quorate_types::ObjectKey;
use serde_json::{Value, json};
use std::sync::Arc;

/// The ConfigMap with the API's CA certificate. It exists only if pods can reach the API.
const ROOT_CA: &str = "kube-root-ca.crt";
const VOLUME_PREFIX: &str = "kube-api-access-";
const MOUNT_PATH: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// The most bytes of a service account's `imagePullSecrets`, which each of its pods gets a copy of.
const MAX_PULL_SECRETS_BYTES: usize = 32 << 10;

/// Sets the service account of new pods that name none to `default`, and rejects pods whose account does not exist. The
/// account `default` is accepted before it exists, because a new namespace gets that account a moment after its creation.
#[derive(Debug)]
pub(crate) struct ServiceAccountAdmission;

#[async_impl]
impl Admission for ServiceAccountAdmission {
    fn name(&self) -> &'static str {
        "ServiceAccount"
    }

    fn admission_rules(&self) -> Option<Vec<AdmissionRule<'static>>> {
        Some(vec![AdmissionRule::Create("Pod")])
    }

    async fn admit(
        &self,
        objects: &Objects,
        operation: Operation,
        pod: &mut Object,
        _: Option<&Object>,
    ) -> Result<Claims, Error> {
        if !needs_account(operation, pod) {
            return Ok(Claims::default());
        }
        let account = assign(objects, pod).await?;
        let of_account = |field| Option::as_ref(&account)?.body.get(field);
        if let Some(secrets) = of_account("imagePullSecrets").filter(|secrets| !is_empty(secrets))
            && pod.pointer("/spec/imagePullSecrets").is_none_or(is_empty)
        {
            if secrets.to_string().len() > MAX_PULL_SECRETS_BYTES {
                let reason = format!(
                    "the imagePullSecrets of its service account take more than {MAX_PULL_SECRETS_BYTES} bytes"
                );
                return Err(Error::denied(pod, reason));
            }
            edit::set_field(pod, &["spec", "imagePullSecrets"], secrets.clone());
        }
        let own = pod.pointer("/spec/automountServiceAccountToken").and_then(Value::as_bool);
        let automount = own.or_else(|| of_account("automountServiceAccountToken")?.as_bool());
        let root_ca = ObjectKey::namespaced("default", ROOT_CA);
        if automount != Some(false)
            && local_read::get(objects, &ConfigMap::group_kind(), &root_ca, true).await?.is_some()
        {
            mount_token(pod);
        }
        Ok(Claims::default())
    }
}

/// A static pod runs without the API, and its mirror must not refer to other objects.
fn needs_account(operation: Operation, object: &Object) -> bool {
    operation == Operation::Create
        && object.group_kind() == Pod::group_kind()
        && !pods::is_mirror(object)
}

/// Names the account of a pod in both of its fields, and returns it.
async fn assign(objects: &Objects, pod: &mut Object) -> Result<Arc<Option<Object>>, Error> {
    let (kind, name) = (ServiceAccount::group_kind(), account(pod).to_owned());
    let key = ObjectKey::namespaced(pod.metadata.namespace.as_deref().unwrap_or_default(), &name);
    let optional = name == NAME || objects.registry().kind(&kind).is_none();
    let account = local_read::get(objects, &kind, &key, optional).await?;
    if account.is_none() && !optional {
        let reason =
            format!("error looking up service account {key}: serviceaccount {name:?} not found");
        return Err(Error::denied(pod, reason));
    }
    for field in ["serviceAccountName", "serviceAccount"] {
        edit::set_field(pod, &["spec", field], json!(name));
    }
    Ok(account)
}

fn is_empty(list: &Value) -> bool {
    list.as_array().is_none_or(Vec::is_empty)
}

/// The service account of a pod, from the current field or the deprecated one.
fn account(pod: &Object) -> &str {
    let fields = ["/spec/serviceAccountName", "/spec/serviceAccount"];
    let mut named = fields.iter().filter_map(|field| pod.pointer(field)?.as_str());
    named.find(|name| !name.is_empty()).unwrap_or(NAME)
}

/// Mounts the token in the containers that have nothing at its path.
fn mount_token(pod: &mut Object) {
    let volumes = field::items(pod, "/spec/volumes");
    let mut names = volumes.filter_map(|volume| volume["name"].as_str());
    let present = names.find(|name| name.starts_with(VOLUME_PREFIX)).map(str::to_owned);
    let name = present.clone().unwrap_or_else(|| {
        // The replicas of one controller keep equal specs, which the scheduler reads only once.
        let owner = pod.metadata.controller().map_or(&pod.metadata.name, |owner| &owner.name);
        format!("{VOLUME_PREFIX}{}", canonical::short_name(canonical::hash(&json!(owner)), 5))
    });
    let Some(spec) = pod.body.get_mut("spec") else { return };
    let mut is_needed = false;
    for list in ["initContainers", "containers"] {
        for container in spec.get_mut(list).and_then(Value::as_array_mut).into_iter().flatten() {
            let mut mounts = container["volumeMounts"].as_array().into_iter().flatten();
            if !mounts.any(|mount| mount["mountPath"] == MOUNT_PATH) {
                let mount = json!({ "name": name, "readOnly": true, "mountPath": MOUNT_PATH });
                edit::push(container, "volumeMounts", mount);
                is_needed = true;
            }
        }
    }
    if is_needed && present.is_none() {
        let namespace = json!({ "apiVersion": "v1", "fieldPath": "metadata.namespace" });
        let volume = json!({ "name": name, "projected": { "defaultMode": 0o644, "sources": [
            { "serviceAccountToken": { "expirationSeconds": 3607, "path": "token" } },
            { "configMap": { "name": ROOT_CA, "items": [{ "key": "ca.crt", "path": "ca.crt" }] } },
            { "downwardAPI": { "items": [{ "path": "namespace", "fieldRef": namespace }] } },
        ] } });
        edit::push(spec, "volumes", volume);
    }
}

#[cfg(test)]
mod tests;

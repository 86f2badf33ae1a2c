//! Admission of requests to subresources. Webhooks and policies get the object that the subresource has in Kubernetes.

use super::Change;
use super::configured::Hooks;
use crate::handlers::Call;
use crate::handlers::scale::scale_of;
use crate::protocol::request::Target;
use crate::protocol::response::Failure;
use crate::served::Served;
use hyper::Method;
use quorate_resources::{Error, GroupKind, Metadata, Object, ObjectKey, PartRequest};
use serde_json::{Map, Value, json};

impl Change<'_> {
    /// Admits a new status. Webhooks can change nothing else.
    pub(super) async fn admit_status(
        &self,
        hooks: &Hooks,
        object: &mut Object,
        old: &Object,
    ) -> Result<(), Error> {
        let mut admitted = object.clone();
        self.admit(hooks, &mut admitted, Some(old)).await?;
        object.body.remove("status");
        object.body.extend(admitted.body.remove_entry("status"));
        Ok(())
    }

    /// Admits a change of the number of replicas as the update of a `Scale`.
    pub(super) async fn admit_scale(
        &self,
        hooks: &Hooks,
        object: &mut Object,
        old: &Object,
    ) -> Result<(), Error> {
        let Some(paths) = &self.info.in_version(&object.api_version).scale else { return Ok(()) };
        let scale = |object: &Object| {
            let scale = Object::from_value(scale_of(object, paths));
            scale.map_err(|fault| self.rejected(500, format!("invalid Scale: {fault}")))
        };
        let mut admitted = scale(object)?;
        self.admit(hooks, &mut admitted, Some(&scale(old)?)).await?;
        let (top, rest) = paths.spec_replicas.trim_start_matches('/').split_once('/').unzip();
        let top = top.and_then(|top| object.body.get_mut(top));
        if let Some(replicas) =
            top.and_then(|top| top.pointer_mut(&format!("/{}", rest.unwrap_or_default())))
        {
            let wanted = admitted.pointer("/spec/replicas").map_or(Some(0), Value::as_u64);
            let wanted = wanted.and_then(|wanted| i32::try_from(wanted).ok());
            let invalid =
                || self.rejected(500, "a webhook has set an invalid spec.replicas".into());
            *replicas = json!(wanted.ok_or_else(invalid)?);
        }
        Ok(())
    }

    /// Admits the assignment of a pod to a node as the creation of a `Binding`. The pod gets the annotations that
    /// webhooks add to that.
    pub(super) async fn admit_binding(self, hooks: &Hooks, pod: &mut Object) -> Result<(), Error> {
        let node = json!({ "kind": "Node", "name": pod.pointer("/spec/nodeName") });
        let Metadata { name, namespace, uid, .. } = pod.metadata.clone();
        let mut binding = Object {
            api_version: "v1".to_owned(),
            kind: "Binding".to_owned(),
            metadata: Metadata { name, namespace, uid, ..Metadata::default() },
            body: Map::from_iter([("target".to_owned(), node)]),
        };
        let change = Change { operation: "CREATE", part: "binding", ..self };
        change.admit(hooks, &mut binding, None).await?;
        pod.metadata.annotations.extend(binding.metadata.annotations);
        Ok(())
    }
}

/// Admits a request for the token of a service account. Other requests pass.
pub(crate) async fn admit_token(
    api: &Served,
    call: &Call,
    target: &Target<'_>,
) -> Result<(), Failure> {
    let is_token = target.subresource.as_deref() == Some("token") && call.method == Method::POST;
    let Some(name) = target.name.clone().filter(|_| is_token) else { return Ok(()) };
    let request = json!({
        "apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest",
        "spec": call.peek()?.get("spec"),
    });
    let key = ObjectKey { namespace: target.namespace.clone(), name };
    let request = PartRequest::new(target.info.group_kind(), key, "token", request);
    Ok(call.writing(api, "token", call.dry_run()?).admit_part(&request).await?)
}

/// Admits a request to the `proxy` of a `Pod`, `Service` or `Node`.
pub(crate) async fn admit_proxy(
    api: &Served,
    call: &Call,
    kind: &str,
    key: &ObjectKey,
    path: &str,
) -> Result<(), Failure> {
    let options =
        json!({ "apiVersion": "v1", "kind": format!("{kind}ProxyOptions"), "path": path });
    let request = PartRequest::new(GroupKind::new("", kind), key.clone(), "proxy", options);
    Ok(call.writing(api, "proxy", false).admit_part(&request.connecting()).await?)
}

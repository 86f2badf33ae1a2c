//! Applies a driver's CSIDriver object to a volume that is about to be published.

use super::{Drivers, Wanted, nfs};
use crate::base::control_plane::if_found;
use crate::base::error::BoxError;
use crate::volumes::token::{self, TokenRequest};
use quorate_kinds::csi::requires_attachment;
use quorate_kinds::{CSIDriver, Pod};
use quorate_resources::{Error, Kind, Object, timestamp};
use quorate_types::ObjectKey;
use serde_json::{Value, json};

impl Drivers {
    /// Completes a volume, and waits until it is attached. Changes nothing on the node, so the caller may give up.
    pub(crate) async fn prepare(&self, pod: &Pod, wanted: &mut Wanted) -> Result<(), BoxError> {
        let volume = &mut wanted.volume;
        let (name, is_inline) = (volume.data.driver_name.clone(), volume.data.inline);
        let plugin = self.get(&name)?.plugin.clone();
        let listed = pod.spec.iter().flat_map(|spec| &spec.volumes).flatten();
        if name == nfs::NAME && listed.flat_map(|it| &it.csi).any(|it| it.driver == name) {
            return Err(format!("{name} is no CSI driver").into());
        }
        if name == nfs::NAME || (plugin.is_none() && !is_inline) {
            return Ok(());
        }
        if volume.is_block {
            // The driver would format it.
            return Err("volumeMode Block is not supported".into());
        }
        let object = self.find::<CSIDriver>(&ObjectKey::cluster(&name)).await?;
        let spec = object.as_ref().and_then(|it| it.body.get("spec")).unwrap_or(&Value::Null);
        let (mode, default) =
            (if is_inline { "Ephemeral" } else { "Persistent" }, vec![json!("Persistent")]);
        if !spec["volumeLifecycleModes"].as_array().unwrap_or(&default).contains(&json!(mode)) {
            return Err(format!(
                "driver {name} needs a CSIDriver with {mode} in its volumeLifecycleModes"
            )
            .into());
        }
        let mode = &volume.capability.access_mode;
        volume.read_only |= mode == "ReadOnlyMany";
        let suits_group = match spec["fsGroupPolicy"].as_str() {
            Some("File") => true,
            Some("None") => false,
            _ => !volume.capability.fs_type.is_empty() && mode.starts_with("ReadWriteOnce"),
        };
        wanted.needs_chown =
            suits_group && !volume.read_only && plugin.as_ref().is_some_and(|it| !it.sets_group);
        volume.data.attached = !is_inline && object.as_ref().is_some_and(requires_attachment);
        volume.data.root = plugin.map(|it| it.root);
        if volume.data.attached {
            self.await_attachment(&volume.data).await?;
        }
        let mut context = Vec::new();
        if spec["podInfoOnMount"] == true {
            let of = &pod.metadata;
            let fields =
                [("pod.name", &of.name), ("pod.namespace", &of.namespace), ("pod.uid", &of.uid)];
            context.extend(fields.map(|(key, value)| (key, value.clone().unwrap_or_default())));
            context.extend([
                ("serviceAccount.name", token::account(pod).name),
                ("ephemeral", is_inline.to_string()),
            ]);
        }
        if let Some(requests) = spec["tokenRequests"].as_array() {
            context.push(("serviceAccount.tokens", self.tokens(pod, requests).await?));
        }
        wanted.pod_info = context
            .into_iter()
            .map(|(key, value)| (format!("csi.storage.k8s.io/{key}"), value))
            .collect();
        Ok(())
    }

    /// Reads the current state of an object that may be missing.
    pub(super) async fn find<K: Kind>(&self, key: &ObjectKey) -> Result<Option<Object>, Error> {
        if_found(self.node.objects.get(&K::group_kind(), key).await)
    }

    /// Tokens of the pod's service account as JSON, by audience.
    async fn tokens(&self, pod: &Pod, requests: &[Value]) -> Result<String, BoxError> {
        let mut tokens = json!({});
        for request in requests {
            let name = request["audience"].as_str().unwrap_or_default();
            let audience = (!name.is_empty()).then(|| name.to_owned());
            let seconds = request["expirationSeconds"].as_i64();
            let wanted = TokenRequest { path: Default::default(), audience, seconds };
            let token = token::issue(&self.node, pod, &wanted).await?;
            let ends = token::life(token.as_bytes()).map(|(_, ends)| timestamp::from_unix(ends));
            tokens[name] = json!({ "token": token, "expirationTimestamp": ends });
        }
        Ok(tokens.to_string())
    }
}

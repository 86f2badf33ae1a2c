//! Determines the contents of volumes from the pod's specification. Pure.

use super::budget::{Budget, MAX_VOLUMES};
use super::claim::{ClaimedVolume, Claims, VolumeSource};
use super::drivers::DriverVolume;
use super::host::HostPath;
use super::token::Tokens;
use super::{Content, File, Volumes};
use crate::base::pod_resources::pod_limit;
use crate::lifecycle::env::{Data, Facts, Sources, field_value, optional, resource_value};
use quorate_kinds::k8s_openapi::api::core::v1::{
    Container, DownwardAPIVolumeFile, KeyToPath, Pod, Volume, VolumeProjection,
};
use quorate_resources::pod::ephemeral_claim;
use quorate_types::{ContextError, ErrorContext, Quantity};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};

/// The input that determines the contents of volumes.
pub(crate) struct VolumeContext<'a> {
    pub(crate) pod: &'a Pod,
    pub(crate) facts: &'a Facts,
    pub(crate) sources: &'a dyn Sources,
    pub(crate) claims: &'a dyn Claims,
    /// Directories of the node that pods may mount.
    pub(crate) host_paths: &'a [PathBuf],
    /// The tokens for projected volumes.
    pub(super) tokens: &'a Tokens,
    /// The volumes whose files have been written before.
    pub(super) filled: &'a BTreeSet<String>,
    pub(super) budget: Budget,
}

/// Why a kind of volume is not supported; `None` if it is.
pub(crate) fn unsupported(volume: &Volume) -> Option<String> {
    let projections = volume.projected.iter().flat_map(|projected| &projected.sources).flatten();
    let mut others = projections.filter(|projection| !is_known(projection));
    if others.next().is_some() {
        return Some(format!(
            "volume {:?}: projected: this source is not supported, use configMap, secret, \
             downwardAPI or serviceAccountToken",
            volume.name
        ));
    }
    let known = volume.empty_dir.is_some()
        || volume.config_map.is_some()
        || volume.secret.is_some()
        || volume.projected.is_some()
        || volume.downward_api.is_some()
        || volume.host_path.is_some()
        || volume.ephemeral.is_some()
        || volume.nfs.is_some()
        || volume.csi.is_some()
        || volume.image.is_some()
        || volume.persistent_volume_claim.is_some();
    (!known).then(|| {
        format!(
            "volume {:?}: this kind is not supported, use emptyDir, configMap, secret, projected, \
             downwardAPI, hostPath, image, nfs, csi, persistentVolumeClaim or ephemeral",
            volume.name
        )
    })
}

fn is_known(projection: &VolumeProjection) -> bool {
    projection.config_map.is_some()
        || projection.secret.is_some()
        || projection.downward_api.is_some()
        || projection.service_account_token.is_some()
}

/// The contents of all volumes of a pod, except for images, and for those that keep their former files
/// because a source is gone. As with a kubelet, a pod that has run can therefore run again.
pub(crate) fn read(at: &VolumeContext<'_>) -> Result<Volumes, ContextError> {
    let volumes = at.pod.spec.iter().flat_map(|spec| &spec.volumes).flatten();
    if volumes.clone().count() > MAX_VOLUMES {
        return Err(format!("the pod has more than the limit of {MAX_VOLUMES} volumes").into());
    }
    volumes
        .filter(|volume| volume.image.is_none())
        .filter_map(|volume| match at.content(volume) {
            Ok(content) => Some(Ok((volume.name.clone(), content))),
            Err(reason) if at.filled.contains(&volume.name) => {
                tracing::info!(
                    volume = volume.name,
                    reason = reason.message(),
                    "a volume keeps its former files"
                );
                None
            }
            Err(reason) => Some(Err(reason).context(format!("volume {:?}", volume.name))),
        })
        .collect()
}

/// The `runAsUser` that all containers and init containers have.
fn sole_user(pod: &Pod) -> Option<u32> {
    let spec = pod.spec.as_ref()?;
    let default = spec.security_context.as_ref().and_then(|context| context.run_as_user);
    let containers = spec.init_containers.iter().flatten().chain(&spec.containers);
    let mut users =
        containers.map(|it| it.security_context.as_ref().and_then(|it| it.run_as_user).or(default));
    let first = users.next()?;
    u32::try_from(first.filter(|_| users.all(|user| user == first))?).ok()
}

type Files = BTreeMap<PathBuf, File>;

impl VolumeContext<'_> {
    fn content(&self, volume: &Volume) -> Result<Content, ContextError> {
        if let Some(host) = &volume.host_path {
            let host = HostPath::asked(&host.path, host.type_.as_deref(), self.host_paths)?;
            return Ok(Content::Host(host));
        }
        if let Some(claim) = &volume.persistent_volume_claim {
            let volume = self.claims.volume(&claim.claim_name, self.pod, &self.facts.node);
            return volume.map(Content::Claim);
        }
        if let Some(inline) = DriverVolume::inline(self.pod, volume) {
            let source = VolumeSource::Driver(Box::new(inline));
            return Ok(Content::Claim(ClaimedVolume { source, rivals: Vec::new() }));
        }
        if volume.ephemeral.is_some() {
            let pod = self.pod.metadata.name.as_deref().unwrap_or_default();
            let claim = ephemeral_claim(pod, &volume.name);
            self.claims.check_owner(&claim, self.pod)?;
            return self.claims.volume(&claim, self.pod, &self.facts.node).map(Content::Claim);
        }
        let files = if let Some(map) = &volume.config_map {
            let mode = mode(map.default_mode, 0o644);
            self.data(CONFIG_MAP, &map.name, map.items.as_deref(), map.optional, mode)?
        } else if let Some(secret) = &volume.secret {
            let name = secret.secret_name.as_deref().unwrap_or_default();
            let mode = mode(secret.default_mode, 0o600);
            self.data(SECRET, name, secret.items.as_deref(), secret.optional, mode)?
        } else if let Some(downward) = &volume.downward_api {
            self.fields(downward.items.as_deref(), mode(downward.default_mode, 0o644))?
        } else if let Some(projected) = &volume.projected {
            let mode = mode(projected.default_mode, 0o644);
            let sources = projected.sources.iter().flatten();
            let parts = sources.map(|source| self.projection(&volume.name, source, mode));
            parts.collect::<Result<Vec<Files>, _>>()?.into_iter().flatten().collect()
        } else {
            return self.empty(volume);
        };
        let mut projections = volume.projected.iter().flat_map(|it| &it.sources).flatten();
        let is_secret = volume.secret.is_some()
            || projections.any(|it| it.secret.is_some() || it.service_account_token.is_some());
        Ok(if is_secret { Content::Secret(files) } else { Content::Files(files) })
    }

    /// A file of a volume, if the budget allows it.
    fn file(&self, path: &str, bytes: Vec<u8>, mode: u32) -> Result<(PathBuf, File), ContextError> {
        let (path, file) = (relative(path)?, File { bytes, mode, owner: None });
        self.budget.charge_file(&path, &file)?;
        Ok((path, file))
    }

    /// An `emptyDir`. In memory, it is limited by the pod's memory limit and the node's allocatable memory.
    fn empty(&self, volume: &Volume) -> Result<Content, ContextError> {
        let source = volume.empty_dir.clone().unwrap_or_default();
        let limit = source.size_limit.map(|limit| limit.0.parse::<Quantity>());
        let limit = limit.transpose().context("emptyDir.sizeLimit")?;
        if source.medium.as_deref() != Some("Memory") {
            return Ok(Content::Empty);
        }
        let limits = [limit, self.pod.spec.as_ref().and_then(|spec| pod_limit(spec, "memory"))];
        let limit = limits
            .into_iter()
            .flatten()
            .filter(|limit| *limit > Quantity::ZERO)
            .fold(self.facts.memory, Ord::min);
        Ok(Content::Memory(u64::try_from(limit.units()).unwrap_or(u64::MAX)))
    }

    fn projection(
        &self,
        volume: &str,
        source: &VolumeProjection,
        mode: u32,
    ) -> Result<Files, ContextError> {
        if let Some(token) = &source.service_account_token {
            return self.token(volume, &token.path, mode);
        }
        if let Some(map) = &source.config_map {
            return self.data(CONFIG_MAP, &map.name, map.items.as_deref(), map.optional, mode);
        }
        if let Some(secret) = &source.secret {
            return self.data(SECRET, &secret.name, secret.items.as_deref(), secret.optional, mode);
        }
        let downward = source.downward_api.as_ref();
        self.fields(downward.and_then(|downward| downward.items.as_deref()), mode)
    }

    /// The file with a token. If the pod has an `fsGroup`, or one user for all containers, nobody else can read it.
    fn token(&self, volume: &str, path: &str, mode: u32) -> Result<Files, ContextError> {
        let source = (volume.to_owned(), relative(path)?);
        let token =
            self.tokens.get(&source).ok_or("the service account token is not issued yet")?;
        let context = self.pod.spec.as_ref().and_then(|spec| spec.security_context.as_ref());
        let grouped = context.is_some_and(|context| context.fs_group.is_some());
        let mode = if grouped { 0o600 } else { mode };
        let (path, file) = self.file(path, token.clone(), mode)?;
        Ok(Files::from([(path, File { owner: sole_user(self.pod), ..file })]))
    }

    /// The files of a ConfigMap or Secret.
    fn data(
        &self,
        kind: &str,
        name: &str,
        items: Option<&[KeyToPath]>,
        is_optional: Option<bool>,
        default: u32,
    ) -> Result<Files, ContextError> {
        // A pod that has spent its budget causes no further copies.
        self.budget.charge_source(0)?;
        let data: Data = optional(self.sources, is_optional, kind, name)?.unwrap_or_default();
        self.budget.charge_source(data.iter().map(|(key, bytes)| key.len() + bytes.len()).sum())?;
        let Some(items) = items else {
            return data.into_iter().map(|(key, bytes)| self.file(&key, bytes, default)).collect();
        };
        let mut files = Files::new();
        for item in items {
            let Some(bytes) = data.get(&item.key).cloned() else {
                if is_optional == Some(true) {
                    continue;
                }
                return Err(format!("{kind} {name:?} has no key {:?}", item.key).into());
            };
            files.extend([self.file(&item.path, bytes, mode(item.mode, default))?]);
        }
        Ok(files)
    }

    /// The files of the downward API.
    fn fields(
        &self,
        items: Option<&[DownwardAPIVolumeFile]>,
        default: u32,
    ) -> Result<Files, ContextError> {
        let items = items.into_iter().flatten();
        items
            .map(|item| {
                let value = self.field(item).with_context(|| format!("{:?}", item.path))?;
                self.file(&item.path, value.into_bytes(), mode(item.mode, default))
            })
            .collect()
    }

    fn field(&self, item: &DownwardAPIVolumeFile) -> Result<String, ContextError> {
        let metadata = &self.pod.metadata;
        if let Some(field) = &item.field_ref {
            return match field.field_path.as_str() {
                "metadata.labels" => Ok(lines(metadata.labels.as_ref())),
                "metadata.annotations" => Ok(lines(metadata.annotations.as_ref())),
                path => field_value(path, self.pod, self.facts),
            };
        }
        let resource =
            item.resource_field_ref.as_ref().ok_or("needs fieldRef or resourceFieldRef")?;
        let none = Container::default();
        resource_value(resource, self.pod, &none, self.facts, self.sources.storage())
    }
}

const CONFIG_MAP: &str = "ConfigMap";
const SECRET: &str = "Secret";

/// One line `key="value"` per entry, sorted, as written by a kubelet.
fn lines(map: Option<&BTreeMap<String, String>>) -> String {
    map.into_iter().flatten().map(|(key, value)| format!("{key}={value:?}\n")).collect()
}

fn mode(given: Option<i32>, default: u32) -> u32 {
    given.and_then(|mode| u32::try_from(mode).ok()).unwrap_or(default) & 0o777
}

/// Checks that a path is relative and does not contain `..`.
pub(super) fn relative(path: &str) -> Result<PathBuf, ContextError> {
    // Names that begin with two dots are those of the volume's own links.
    let stripped = Path::new(path).strip_prefix(".").ok();
    let path = stripped
        .filter(|rest| !rest.to_string_lossy().starts_with(".."))
        .unwrap_or(Path::new(path));
    let plain = path.components().all(|part| matches!(part, Component::Normal(_)));
    if !plain || path.as_os_str().is_empty() {
        return Err(format!("path {:?} leaves the volume", path.display().to_string()).into());
    }
    Ok(path.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::volumes::claim::{ClaimedVolume, VolumeSource};
    use serde_json::{Value, json};

    struct FakeSources;

    impl Sources for FakeSources {
        fn config_map(&self, name: &str) -> Option<Data> {
            if name == "large" {
                return Some([("all".into(), vec![1; 1 << 20]), ("none".into(), vec![])].into());
            }
            let pairs = [("a.conf", "one"), ("b.conf", "two")];
            (name == "settings")
                .then(|| pairs.map(|(k, v)| (k.to_owned(), v.as_bytes().to_vec())).into())
        }

        fn secret(&self, name: &str) -> Option<Data> {
            (name == "keys").then(|| BTreeMap::from([("key".to_owned(), b"k".to_vec())]))
        }
    }

    impl Claims for FakeSources {
        fn check_owner(&self, _: &str, _: &Pod) -> Result<(), ContextError> {
            Ok(())
        }

        fn volume(&self, claim: &str, _: &Pod, node: &str) -> Result<ClaimedVolume, ContextError> {
            let source = HostPath::of_volume(&format!("/claims/{node}/{claim}"), None)?;
            Ok(ClaimedVolume { source: VolumeSource::Host(source), rivals: Vec::new() })
        }
    }

    fn content(volume: Value) -> Result<Content, ContextError> {
        content_for(volume, Value::Null)
    }

    /// The contents for a pod with this `securityContext`.
    fn content_for(mut volume: Value, context: Value) -> Result<Content, ContextError> {
        volume["name"] = "v".into();
        let metadata = json!({"name": "web", "labels": {"app": "web", "tier": "a\"b"}});
        let spec = json!({"containers": [{"name": "main"}], "volumes": [volume], "securityContext": context});
        let pod: Pod = serde_json::from_value(json!({"metadata": metadata, "spec": spec})).unwrap();
        let facts = Facts { cpu: Quantity::from_units(2), ..crate::lifecycle::env::tests::facts() };
        let given = [PathBuf::from("/srv")];
        let at = VolumeContext {
            pod: &pod,
            facts: &facts,
            sources: &FakeSources,
            claims: &FakeSources,
            host_paths: &given,
            tokens: &Tokens::from([(("v".to_owned(), "token".into()), b"t".to_vec())]),
            filled: &BTreeSet::new(),
            budget: Budget::default(),
        };
        read(&at).map(|mut volumes| volumes.remove("v").unwrap())
    }

    fn files(volume: Value) -> Vec<(String, String, u32)> {
        let (Content::Files(files) | Content::Secret(files)) = content(volume).unwrap() else {
            panic!("no files")
        };
        let text = |file: &File| String::from_utf8(file.bytes.clone()).unwrap();
        files
            .iter()
            .map(|(path, file)| (path.display().to_string(), text(file), file.mode))
            .collect()
    }

    fn file(path: &str, text: &str, mode: u32) -> (String, String, u32) {
        (path.to_owned(), text.to_owned(), mode)
    }

    #[test]
    fn everything_that_can_be_projected_becomes_files_of_one_volume() {
        let sources = json!([
            {"configMap": {"name": "settings", "items": [{"key": "a.conf", "path": "etc/a", "mode": 0o400}]}},
            {"secret": {"name": "keys"}},
            {"secret": {"name": "none", "optional": true}},
            {"downwardAPI": {"items": [
                {"path": "labels", "fieldRef": {"fieldPath": "metadata.labels"}},
                {"path": "name", "fieldRef": {"fieldPath": "metadata.name"}},
                {"path": "cpu", "resourceFieldRef": {"containerName": "main", "resource": "limits.cpu"}},
            ]}},
        ]);
        let found = files(json!({"projected": {"sources": sources, "defaultMode": 0o440}}));
        let labels = "app=\"web\"\ntier=\"a\\\"b\"\n";
        let wanted = [
            file("cpu", "2", 0o440),
            file("etc/a", "one", 0o400),
            file("key", "k", 0o440),
            file("labels", labels, 0o440),
            file("name", "web", 0o440),
        ];
        assert_eq!(found, wanted);
        assert_eq!(files(json!({"secret": {"secretName": "keys"}})), [file("key", "k", 0o600)]);
    }

    #[test]
    fn a_projected_token_becomes_a_file() {
        let volume = |path: &str| {
            let token = json!({"serviceAccountToken": {"path": path}});
            json!({"projected": {"sources": [token], "defaultMode": 0o444}})
        };
        assert_eq!(files(volume("token")), [file("token", "t", 0o444)]);
        let Ok(Content::Secret(files)) = content_for(volume("token"), json!({"fsGroup": 7})) else {
            panic!("no files")
        };
        assert_eq!(files[Path::new("token")].mode, 0o600);
        assert!(content(volume("other")).unwrap_err().message().contains("not issued yet"));
        assert!(content(volume("../token")).unwrap_err().message().contains("leaves the volume"));
    }

    #[test]
    fn a_token_belongs_to_the_user_that_all_containers_share() {
        let user = |id: Option<u32>| json!({"runAsUser": id});
        let containers = |id| json!([{"name": "a", "securityContext": user(id)}]);
        for (of_pod, of_init, of_main, expected) in [
            (Some(7), None, None, Some(7)),
            (Some(7), Some(8), Some(8), Some(8)),
            (Some(7), Some(0), None, None),
            (None, None, Some(7), None),
            (None, None, None, None),
        ] {
            let spec = json!({"securityContext": user(of_pod), "initContainers": containers(of_init),
                "containers": containers(of_main)});
            let pod = serde_json::from_value(json!({"spec": spec})).unwrap();
            assert_eq!(sole_user(&pod), expected, "{spec}");
        }
    }

    #[test]
    fn a_directory_in_memory_has_a_limit() {
        let memory =
            |limit: Value| content(json!({"emptyDir": {"medium": "Memory", "sizeLimit": limit}}));
        assert_eq!(memory(json!("5Mi")), Ok(Content::Memory(5 << 20)));
        assert_eq!(memory(Value::Null), Ok(Content::Memory(1 << 30)), "what the node has");
        assert_eq!(memory(json!("5Ti")), Ok(Content::Memory(1 << 30)));
        assert_eq!(content(json!({"emptyDir": {"sizeLimit": "5Mi"}})), Ok(Content::Empty));
    }

    #[test]
    fn a_claim_resolves_to_its_volume() {
        let claim = content(json!({"persistentVolumeClaim": {"claimName": "data"}}));
        let source = VolumeSource::Host(HostPath::of_volume("/claims/node-1/data", None).unwrap());
        assert_eq!(claim, Ok(Content::Claim(ClaimedVolume { source, rivals: Vec::new() })));
    }

    #[test]
    fn missing_sources_and_escaping_paths_are_errors() {
        let error = content(json!({"secret": {"secretName": "other"}})).unwrap_err();
        assert_eq!(
            error.message(),
            "volume \"v\": Secret \"other\" does not exist, create it or mark it optional"
        );
        assert_eq!(relative("./a/b"), Ok("a/b".into()));
        for path in ["../x", "/etc/passwd", "", ".", "./..data", "./../x", "a/../../x"] {
            let items = json!([{"key": "a.conf", "path": path}]);
            let volume = json!({"configMap": {"name": "settings", "items": items}});
            assert!(content(volume).unwrap_err().message().contains("leaves the volume"), "{path}");
        }
        let error = content(json!({"hostPath": {"path": "/etc"}})).unwrap_err();
        assert!(error.message().contains("this node allows only"), "{error}");
    }

    #[test]
    fn unsupported_volume_types_are_refused() {
        let refusal = |volume: Value| unsupported(&serde_json::from_value(volume).unwrap());
        let far = refusal(json!({"name": "v", "cinder": {"volumeID": "a"}}));
        assert!(far.unwrap().contains("use emptyDir, configMap"));
        let bundle = json!([{"clusterTrustBundle": {"path": "roots"}}]);
        let bundle = refusal(json!({"name": "v", "projected": {"sources": bundle}}));
        assert!(bundle.unwrap().contains("use configMap"));
        assert_eq!(refusal(json!({"name": "v", "emptyDir": {}})), None);
    }

    #[test]
    fn volumes_with_a_secret_or_a_token_are_kept_off_the_disk() {
        let projected = |source: Value| json!({"projected": {"sources": [source]}});
        for (volume, expected) in [
            (json!({"secret": {"secretName": "later", "optional": true}}), true),
            (projected(json!({"secret": {"name": "keys"}})), true),
            (projected(json!({"serviceAccountToken": {"path": "token"}})), true),
            (projected(json!({"configMap": {"name": "settings"}})), false),
        ] {
            let found = content(volume.clone()).unwrap();
            assert_eq!(matches!(found, Content::Secret(_)), expected, "{volume}");
        }
    }

    #[test]
    fn what_volumes_expand_to_has_a_budget() {
        let items = |key: &str, path: &str, count: usize| {
            let item = |at| json!({"key": key, "path": format!("{path}{at}")});
            json!({"configMap": {"name": "large", "items": (0..count).map(item).collect::<Vec<_>>()}})
        };
        assert!(content(items("all", "", 64)).is_ok());
        let label =
            |at| json!({"path": format!("{at}"), "fieldRef": {"fieldPath": "metadata.name"}});
        let labels: Vec<Value> = (0..20_000).map(label).collect();
        for (volume, limit) in [
            (items("all", "", 65), "64 MiB"),
            (items("none", &"d/".repeat(1000), 20), "64 MiB"),
            (json!({"downwardAPI": {"items": labels}}), "64 MiB"),
            (json!({"projected": {"sources": vec![items("none", "", 1); 300]}}), "256 MiB"),
        ] {
            let error = content(volume).map(drop).unwrap_err();
            assert!(error.message().contains(&format!("limit of {limit}")), "{error}");
        }
    }
}

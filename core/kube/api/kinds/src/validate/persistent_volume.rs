//! Validates persistent volumes and their sources.

use super::common::{DNS_LABEL, NODE_SELECTOR, SUBDOMAIN};
use super::resource_list::POSITIVE;
use super::storage::{ACCESS_MODES, VOLUME_MODE};
use super::table::Rule::{AtMost, Between, Fields, If, OneOf, Optional, Required, Text, With};
use super::table::{self, Rule, Table};
use super::{Faults, formats, immutable};
use crate::json::{At, same};
use quorate_resources::Object;
use quorate_types::name::NameError;

const NEEDED: &[Rule] = &[Required];
const PARTITION: (&str, &[Rule]) = ("partition", &[Between(0, 255)]);
const SECRET: &[Rule] = &[Fields(&[("name", NEEDED), ("namespace", NEEDED)])];
const CSI_SECRET: &[Rule] =
    &[Fields(&[("name", &[Required, SUBDOMAIN]), ("namespace", &[Required, DNS_LABEL])])];
const DIRECTORY: (&str, &[Rule]) = ("path", &[Required, Text(formats::no_backsteps)]);
/// The types of a `hostPath`. The first one stands for any.
pub(super) const FILE_TYPES: &[&str] = &[
    "",
    "BlockDevice",
    "CharDevice",
    "Directory",
    "DirectoryOrCreate",
    "File",
    "FileOrCreate",
    "Socket",
];

const AZURE_DISK: Table = &[
    ("diskName", NEEDED),
    ("diskURI", NEEDED),
    ("cachingMode?", &[OneOf(&["None", "ReadOnly", "ReadWrite"])]),
    ("kind?", &[OneOf(&["Dedicated", "Managed", "Shared"])]),
    ("", &[If("kind", &["Dedicated", "Managed", "Shared"]), With(azure_uri)]),
];
const CSI: Table = &[
    ("driver", &[Required, Text(formats::driver)]),
    ("volumeHandle", NEEDED),
    ("controllerExpandSecretRef?", CSI_SECRET),
    ("controllerPublishSecretRef?", CSI_SECRET),
    ("nodeExpandSecretRef?", CSI_SECRET),
    ("nodePublishSecretRef?", CSI_SECRET),
];
const ISCSI: Table = &[
    ("targetPortal", NEEDED),
    ("iqn", &[Required, Text(iscsi_name)]),
    ("initiatorName?", &[Text(iscsi_name)]),
    ("lun", &[Between(0, 255)]),
    ("secretRef?.name", NEEDED),
    ("", &[With(chap_secret)]),
];
const STORAGE_OS: Table = &[
    ("volumeName", &[Required, DNS_LABEL]),
    ("volumeNamespace", &[Optional, DNS_LABEL]),
    ("secretRef?", SECRET),
];

/// The sources in Kubernetes' order: the first that is set is validated, and all others are refused.
const SOURCES: &[(&str, Table)] = &[
    ("hostPath", &[DIRECTORY, ("type", &[OneOf(FILE_TYPES)])]),
    ("gcePersistentDisk", &[("pdName", NEEDED), PARTITION]),
    ("awsElasticBlockStore", &[("volumeID", NEEDED), PARTITION]),
    (
        "glusterfs",
        &[("endpoints", NEEDED), ("path", NEEDED), ("endpointsNamespace?", &[DNS_LABEL])],
    ),
    ("flocker", &[("", &[With(flocker)])]),
    ("nfs", &[("server", NEEDED), ("path", &[Required, Text(formats::absolute_path)])]),
    ("rbd", &[("monitors", NEEDED), ("image", NEEDED)]),
    (
        "quobyte",
        &[
            ("registry", &[Required, Text(registries)]),
            ("volume", NEEDED),
            ("tenant", &[AtMost(64)]),
        ],
    ),
    ("cephfs", &[("monitors", NEEDED)]),
    ("iscsi", ISCSI),
    ("cinder", &[("volumeID", NEEDED), ("secretRef?", SECRET)]),
    ("fc", &[("", &[With(fibre_channel)])]),
    ("flexVolume", &[("driver", NEEDED), ("options", &[With(flex_options)])]),
    ("azureFile", &[("secretName", NEEDED), ("shareName", NEEDED), ("secretNamespace?", NEEDED)]),
    ("vsphereVolume", &[("volumePath", NEEDED)]),
    ("photonPersistentDisk", &[("pdID", NEEDED)]),
    ("portworxVolume", &[("volumeID", NEEDED)]),
    ("azureDisk", AZURE_DISK),
    ("scaleIO", &[("gateway", NEEDED), ("system", NEEDED), ("volumeName", NEEDED)]),
    ("local", &[DIRECTORY]),
    ("storageos", STORAGE_OS),
    ("csi", CSI),
];

const SPEC: Table = &[
    ("accessModes", &[Required, ACCESS_MODES]),
    ("volumeMode?", &[VOLUME_MODE]),
    ("volumeAttributesClassName?", &[Required, SUBDOMAIN]),
    ("", &[With(sources)]),
];

const VOLUME: Table = &[
    ("spec", &[Fields(SPEC), With(stand_alone)]),
    ("spec.capacity{}", &[POSITIVE]),
    ("spec.persistentVolumeReclaimPolicy", &[Optional, OneOf(&["Delete", "Recycle", "Retain"])]),
    ("spec.storageClassName", &[Optional, SUBDOMAIN]),
    ("spec.nodeAffinity.required?", &[NODE_SELECTOR]),
];

const NOT_INLINE: &[Rule] =
    &[Optional, Rule::Forbidden("may not be specified in the context of inline volumes")];

/// The spec of a volume that is a part of another object.
pub(super) const INLINE_SPEC: Rule = Fields(&[
    ("", &[Fields(SPEC)]),
    ("csi", NEEDED),
    ("capacity", NOT_INLINE),
    ("claimRef", NOT_INLINE),
    ("nodeAffinity", NOT_INLINE),
    ("storageClassName", NOT_INLINE),
    ("persistentVolumeReclaimPolicy", &[Optional, OneOf(&["Retain"])]),
    ("volumeMode?", &[OneOf(&["Filesystem"])]),
]);

pub(crate) fn volume(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = table::check(object, VOLUME);
    let Some(old) = old else { return faults };
    let (spec, before) = (At::top(object, "spec"), At::top(old, "spec"));
    let source = |spec: &At<'_>, name: &str| {
        let mut source = spec.value[name].clone();
        // A driver may be given this secret later.
        if let Some(fields) = source.as_object_mut()
            && before.value[name]["controllerExpandSecretRef"].is_null()
        {
            fields.remove("controllerExpandSecretRef");
        }
        source
    };
    if SOURCES.iter().any(|(name, _)| !same(&source(&spec, name), &source(&before, name))) {
        let message = "spec.persistentvolumesource is immutable after creation";
        faults.push(spec.field("persistentvolumesource").forbidden(message));
    }
    for name in ["volumeMode", "nodeAffinity"].into_iter().filter(|it| before.field(it).is_set()) {
        immutable(&table::renamed(&spec.field(name), name), &before.field(name), &mut faults);
    }
    let class = spec.field("volumeAttributesClassName");
    if !class.is_set() && before.field("volumeAttributesClassName").is_set() {
        faults.push(class.forbidden("may not be removed once it is set"));
    }
    faults
}

fn sources(spec: &At<'_>, faults: &mut Faults) {
    let mut given = SOURCES.iter().filter(|(name, _)| !spec.value[*name].is_null());
    match given.next() {
        Some((name, rules)) => {
            let path = spec.field(&name.replace("gcePersistent", "persistent")).path;
            table::fields(&table::renamed(&spec.field(name), path), rules, faults);
        }
        None => faults.push(spec.required("must specify a volume type, such as hostPath or local")),
    }
    for (name, _) in given {
        let at = spec.field(&name.replace("cephfs", "cephFS"));
        faults.push(at.forbidden("may not specify more than 1 volume type"));
    }
    if spec.field("volumeAttributesClassName").is_set() && !spec.field("csi").is_set() {
        faults.push(spec.field("csi").required("must be set with volumeAttributesClassName"));
    }
}

/// The rules for volumes that are objects of their own.
fn stand_alone(spec: &At<'_>, faults: &mut Faults) {
    let capacity = spec.field("capacity");
    if !table::entries(&capacity).map(|(name, _)| name).eq(["storage"]) {
        faults
            .push(capacity.required("must have the size of the volume as `storage`, and no more"));
    }
    let affinity = spec.field("nodeAffinity");
    let first = SOURCES.iter().find(|(name, _)| !spec.value[*name].is_null());
    if affinity.is_set() && !affinity.field("required").is_set() {
        faults.push(affinity.field("required").required("must specify required node constraints"));
    } else if !affinity.is_set() && first.is_some_and(|(name, _)| *name == "local") {
        faults.push(affinity.required("Local volume requires node affinity"));
    }
    let (path, policy) =
        (spec.field("hostPath").field("path"), spec.field("persistentVolumeReclaimPolicy"));
    if policy.text() == "Recycle" && !path.is_empty() && path.text().trim_matches('/').is_empty() {
        faults.push(policy.forbidden("may not be 'Recycle' for a hostPath mount of '/'"));
    }
}

fn azure_uri(disk: &At<'_>, faults: &mut Faults) {
    let start = if disk.value["kind"] == "Managed" { "/subscriptions/" } else { "https://" };
    let uri = disk.field("diskURI");
    if !uri.text().starts_with(start) {
        faults.push(uri.invalid(format!("{:?} must start with {start}", uri.text())));
    }
}

fn iscsi_name(name: &str) -> Result<(), NameError> {
    let has_digits = |count: usize| {
        name.get(4..).is_some_and(|id| id.len() == count && id.chars().all(char::is_alphanumeric))
    };
    let ok = match name.get(..4) {
        Some("iqn.") => name.split_once(':').is_some_and(|(_, target)| !target.is_empty()),
        Some("eui.") => has_digits(16),
        Some("naa.") => has_digits(32),
        _ => false,
    };
    formats::follows(ok, name, "must be an iSCSI name that starts with iqn, eui or naa")
}

fn chap_secret(at: &At<'_>, faults: &mut Faults) {
    let uses_chap = at.value["chapAuthDiscovery"] == true || at.value["chapAuthSession"] == true;
    if uses_chap && !at.field("secretRef").is_set() {
        faults.push(at.field("secretRef").required("must be set for CHAP"));
    }
}

fn registries(text: &str) -> Result<(), NameError> {
    let ok = text.split(',').all(|pair| pair.contains(':'));
    formats::follows(ok, text, "must be host:port pairs, separated by commas")
}

fn flocker(at: &At<'_>, faults: &mut Faults) {
    let name = at.field("datasetName");
    if name.is_empty() == at.field("datasetUUID").is_empty() {
        faults.push(at.required("exactly one of datasetName and datasetUUID is required"));
    }
    if name.text().contains('/') {
        faults.push(name.invalid("must not contain '/'"));
    }
}

fn fibre_channel(at: &At<'_>, faults: &mut Faults) {
    let (targets, lun) = (at.field("targetWWNs"), at.field("lun"));
    if targets.is_empty() == at.field("wwids").is_empty() {
        faults.push(targets.required("exactly one of targetWWNs and wwids is required"));
    }
    if !targets.is_empty() && !lun.integer().is_some_and(|lun| (0..=255).contains(&lun)) {
        faults.push(lun.required("must be between 0 and 255 if targetWWNs is specified"));
    }
}

fn flex_options(options: &At<'_>, faults: &mut Faults) {
    for (key, at) in table::entries(options) {
        let domain = format!(".{}", key.split('/').next().unwrap_or_default().to_lowercase());
        if domain.ends_with(".kubernetes.io") || domain.ends_with(".k8s.io") {
            faults.push(at.invalid("kubernetes.io and k8s.io namespaces are reserved"));
        }
    }
}

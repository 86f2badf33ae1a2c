//! Validates the source of a pod's volume. Most of these cannot be mounted here, but a manifest
//! that is accepted should also be accepted by Kubernetes.

use super::persistent_volume::FILE_TYPES;
use super::rule::Check::{Any, Between, Fields, Name, OneOf, Text, With};
use super::rule::{Check, DNS_LABEL, Rules, SUBDOMAIN, follow, if_set, optional, required};
use super::volume::{self, NO_WAY_BACK, RELATIVE};
use super::{Faults, formats};
use crate::amounts::quantity;
use crate::json::At;
use quorate_resources::FieldReason;
use quorate_types::Quantity;

const BYTE: Check = Between(0, 255);
const NAMED: Check = Fields(&[required("name", Any)]);
const ISCSI_NAME: Check = Text(is_iscsi_name, "must be a valid name starting with iqn, eui or naa");

/// The sources, in the order in which Kubernetes takes the first one that is set.
const SOURCES: &[(&str, Check)] = &[
    ("emptyDir", Fields(&[if_set("sizeLimit", With(size_limit))])),
    ("hostPath", With(host_path)),
    ("gitRepo", Fields(&[required("repository", Any), optional("directory", RELATIVE)])),
    ("gcePersistentDisk", Fields(&[required("pdName", Any), optional("partition", BYTE)])),
    ("awsElasticBlockStore", Fields(&[required("volumeID", Any), optional("partition", BYTE)])),
    ("secret", Fields(volume::SECRET)),
    ("nfs", Fields(NFS)),
    ("iscsi", With(iscsi)),
    ("glusterfs", Fields(&[required("endpoints", Any), required("path", Any)])),
    ("flocker", With(flocker)),
    ("persistentVolumeClaim", Fields(&[required("claimName", Any)])),
    ("rbd", Fields(&[required("monitors", Any), required("image", Any)])),
    ("cinder", Fields(&[required("volumeID", Any), if_set("secretRef", NAMED)])),
    ("cephfs", Fields(&[required("monitors", Any)])),
    ("quobyte", With(quobyte)),
    ("downwardAPI", With(volume::downward_api)),
    ("fc", With(fibre_channel)),
    ("flexVolume", Fields(&[required("driver", Any), optional("options", With(flex_options))])),
    ("configMap", Fields(volume::CONFIG_MAP)),
    ("azureFile", Fields(&[required("secretName", Any), required("shareName", Any)])),
    ("vsphereVolume", Fields(&[required("volumePath", Any)])),
    ("photonPersistentDisk", Fields(&[required("pdID", Any)])),
    ("portworxVolume", Fields(&[required("volumeID", Any)])),
    ("azureDisk", With(azure_disk)),
    ("storageos", Fields(STORAGE_OS)),
    ("projected", With(volume::projected)),
    ("scaleIO", Fields(SCALE_IO)),
    ("csi", With(csi)),
    ("ephemeral", Fields(&[required("volumeClaimTemplate", With(volume::claim_template))])),
    ("image", Fields(&[required("pullPolicy", OneOf(&["Always", "IfNotPresent", "Never"]))])),
];
const HOST_PATH: Rules = &[required("path", NO_WAY_BACK)];
const NFS: Rules = &[
    required("server", Any),
    required("path", Text(|path| path.starts_with('/'), "must be an absolute path")),
];
const ISCSI: Rules =
    &[required("targetPortal", Any), required("iqn", ISCSI_NAME), optional("lun", BYTE)];
const QUOBYTE: Rules = &[required("registry", Any), required("volume", Any)];
const AZURE_DISK: Rules = &[
    required("diskName", Any),
    required("diskURI", Any),
    if_set("cachingMode", OneOf(&["None", "ReadOnly", "ReadWrite"])),
    if_set("kind", OneOf(&["Dedicated", "Managed", "Shared"])),
];
const STORAGE_OS: Rules = &[
    required("volumeName", DNS_LABEL),
    optional("volumeNamespace", DNS_LABEL),
    if_set("secretRef", NAMED),
];
const SCALE_IO: Rules =
    &[required("gateway", Any), required("system", Any), required("volumeName", Any)];
const CSI: Rules =
    &[required("driver", Name(formats::driver)), if_set("nodePublishSecretRef", NAMED)];

/// Checks that a volume has one source, and that source.
pub(super) fn check(volume: &At<'_>, faults: &mut Faults) {
    let mut given = SOURCES.iter().filter(|(name, _)| !volume.value[name].is_null());
    let Some(&(name, check)) = given.next() else {
        return faults.push(volume.required("must specify a volume type"));
    };
    // Kubernetes has other names for a few sources in the paths of errors.
    let path = if name == "gcePersistentDisk" { "persistentDisk" } else { name };
    check.apply(&volume.field(path).holding(&volume.value[name]), faults);
    for (other, _) in given {
        let path = match *other {
            "cephfs" => "cephFS",
            "downwardAPI" => "downwarAPI",
            other => other,
        };
        faults.push(volume.field(path).forbidden("may not specify more than 1 volume type"));
    }
    let iscsi = &volume.value["iscsi"];
    let length =
        volume.field("name").text().len() + iscsi["targetPortal"].as_str().map_or(0, str::len);
    if !iscsi["initiatorName"].is_null() && length >= 64 {
        let rule = "must have fewer than 64 characters together with the targetPortal";
        faults.push(volume.field("name").invalid(rule));
    }
}

fn size_limit(at: &At<'_>, faults: &mut Faults) {
    if quantity(at.value).is_none_or(|size| size < Quantity::ZERO) {
        faults.push(at.forbidden(format!("{}: must be a quantity and not negative", at.value)));
    }
}

fn host_path(at: &At<'_>, faults: &mut Faults) {
    follow(at, HOST_PATH, faults);
    if !at.field("path").is_empty() && !at.field("type").is_empty() {
        OneOf(&FILE_TYPES[1..]).apply(&at.field("type"), faults);
    }
}

fn iscsi(at: &At<'_>, faults: &mut Faults) {
    follow(at, ISCSI, faults);
    let authenticates =
        at.field("chapAuthDiscovery").is_true() || at.field("chapAuthSession").is_true();
    if authenticates && !at.field("secretRef").is_set() {
        faults.push(at.field("secretRef").required("must be set for CHAP authentication"));
    }
    if let Some(initiator) = at.value.get("initiatorName") {
        ISCSI_NAME.apply(&at.field("initiatorname").holding(initiator), faults);
    }
}

/// `iqn.2001-04.com.example:disk`, or `eui.` and 16 or `naa.` and 32 letters and digits.
fn is_iscsi_name(name: &str) -> bool {
    let all = |text: &str, fits: fn(char) -> bool| !text.is_empty() && text.chars().all(fits);
    let is_number = |text: &str, size| text.len() == size && all(text, |c| c.is_ascii_digit());
    let is_id = |text: &str, size| text.len() == size && all(text, |c| c.is_ascii_alphanumeric());
    let is_qualified = |rest: &str| {
        let (date, rest) = rest.split_once('.')?;
        let ((year, month), (domain, target)) = (date.split_once('-')?, rest.split_once(':')?);
        Some(
            is_number(year, 4)
                && is_number(month, 2)
                && all(domain, |c| c.is_ascii_alphanumeric() || "-.".contains(c))
                && all(target, |c| !c.is_whitespace() && !",;*&$|".contains(c)),
        )
    };
    match name.split_once('.') {
        Some(("iqn", rest)) => is_qualified(rest) == Some(true),
        Some(("eui", id)) => is_id(id, 16),
        Some(("naa", id)) => is_id(id, 32),
        _ => false,
    }
}

fn flocker(at: &At<'_>, faults: &mut Faults) {
    let name = at.field("datasetName");
    if name.is_empty() == at.field("datasetUUID").is_empty() {
        faults.push(at.invalid("must have one of datasetName and datasetUUID"));
    }
    Text(|name| !name.contains('/'), "must not contain '/'").apply(&name, faults);
}

fn quobyte(at: &At<'_>, faults: &mut Faults) {
    follow(at, QUOBYTE, faults);
    let (registry, tenant) = (at.field("registry"), at.field("tenant"));
    let has_port = |server: &str| {
        server.rsplit_once(':').is_some_and(|(host, _)| !host.contains(':') || host.ends_with(']'))
    };
    if registry.is_empty() {
        return;
    }
    if tenant.text().len() > 64 {
        faults.push(tenant.invalid("must be a UUID, of at most 64 characters"));
    } else if !registry.text().split(',').all(has_port) {
        faults.push(registry.invalid("must be host:port pairs separated by commas"));
    }
}

fn fibre_channel(at: &At<'_>, faults: &mut Faults) {
    let (targets, lun) = (at.field("targetWWNs"), at.field("lun"));
    if targets.is_empty() == at.field("wwids").is_empty() {
        faults.push(targets.invalid("must specify either targetWWNs or wwids, but not both"));
    }
    match (targets.is_empty(), lun.is_set()) {
        (true, _) => {}
        (false, true) => BYTE.apply(&lun, faults),
        (false, false) => faults.push(lun.required("must be set if targetWWNs is")),
    }
}

fn flex_options(options: &At<'_>, faults: &mut Faults) {
    for key in options.keys() {
        let domain = format!(".{}", key.split('/').next().unwrap_or(key).to_lowercase());
        if domain.ends_with(".kubernetes.io") || domain.ends_with(".k8s.io") {
            let rule = "kubernetes.io and k8s.io namespaces are reserved";
            faults.push(options.entry(key).invalid(rule));
        }
    }
}

fn azure_disk(at: &At<'_>, faults: &mut Faults) {
    follow(at, AZURE_DISK, faults);
    let start = if at.field("kind").text() == "Managed" { "/subscriptions/" } else { "https://" };
    let uri = at.field("diskURI");
    if !uri.text().starts_with(start) {
        let message = format!("{:?}: must start with {start} for this kind", uri.text());
        faults.push(uri.fault(FieldReason::NotSupported, message));
    }
}

fn csi(at: &At<'_>, faults: &mut Faults) {
    follow(at, CSI, faults);
    let secret = at.holding(&at.value["nodePublishSecretRef"]);
    follow(&secret, const { &[optional("name", SUBDOMAIN)] }, faults);
}

//! Validates the volumes of pods, and where containers mount them.

use super::{Faults, keyed, one_of, unique};
use crate::json::At;
use quorate_resources::FieldReason;
use quorate_types::name;

/// Required fields of volume sources.
const NEEDED: &[(&str, &str)] = &[
    ("configMap", "name"),
    ("hostPath", "path"),
    ("persistentVolumeClaim", "claimName"),
    ("secret", "secretName"),
];
/// Sources that list files, and the required fields of each file.
const FILES: &[(&str, &[&str])] =
    &[("configMap", &["key", "path"]), ("secret", &["key", "path"]), ("downwardAPI", &["path"])];
/// The allowed types of a `hostPath`.
const HOST_PATHS: &[&str] = &[
    "BlockDevice",
    "CharDevice",
    "Directory",
    "DirectoryOrCreate",
    "File",
    "FileOrCreate",
    "Socket",
];

/// Checks the volumes of a pod and returns their names.
pub(super) fn volumes(at: &At<'_>, faults: &mut Faults) -> Vec<String> {
    for volume in at.items() {
        let label = volume.field("name");
        if let Err(error) = name::check_dns_label(label.text()) {
            faults.push(label.invalid(error.to_string()));
        }
        let sources = volume.entries().filter(|(key, _)| *key != "name").count();
        if sources > 1 {
            faults.push(volume.invalid("may not specify more than 1 volume type"));
        }
        source(&volume, faults);
    }
    unique(keyed(at, "name"), faults);
    at.items().map(|volume| volume.field("name").text().to_owned()).collect()
}

fn source(volume: &At<'_>, faults: &mut Faults) {
    for (source, needed) in NEEDED {
        let (source, needed) = (volume.field(source), volume.field(source).field(needed));
        if source.is_set() && needed.is_empty() {
            faults.push(needed.required("must be set"));
        }
    }
    let host = volume.field("hostPath");
    no_way_back(&host.field("path"), faults);
    one_of(&host.field("type"), HOST_PATHS, faults);
    files(volume, faults);
    volume.field("projected").field("sources").items().for_each(|source| files(&source, faults));
}

/// Checks the files that a source lists.
fn files(source: &At<'_>, faults: &mut Faults) {
    for (kind, names) in FILES {
        for file in source.field(kind).field("items").items() {
            for field in names.iter().map(|name| file.field(name)).filter(At::is_empty) {
                faults.push(field.required("must be set"));
            }
            below(&file.field("path"), faults);
        }
    }
}

/// Checks where a container mounts volumes.
pub(super) fn mounts(at: &At<'_>, volumes: &[String], faults: &mut Faults) {
    for mount in at.items() {
        let name = mount.field("name");
        if !volumes.iter().any(|volume| volume == name.text()) {
            let message = format!("{:?}: the pod has no volume of this name", name.text());
            faults.push(name.fault(FieldReason::NotFound, message));
        }
        let path = mount.field("mountPath");
        if path.text().is_empty() {
            faults.push(path.required("must be set"));
        }
        let (part, expression) = (mount.field("subPath"), mount.field("subPathExpr"));
        below(&part, faults);
        below(&expression, faults);
        if !part.is_empty() && !expression.is_empty() {
            faults.push(expression.invalid("subPathExpr and subPath are mutually exclusive"));
        }
    }
    unique(keyed(at, "mountPath"), faults);
}

/// Checks a path relative to a volume.
fn below(path: &At<'_>, faults: &mut Faults) {
    if path.text().starts_with('/') {
        faults.push(path.invalid(format!("must be a relative path, is {:?}", path.text())));
    }
    no_way_back(path, faults);
}

fn no_way_back(path: &At<'_>, faults: &mut Faults) {
    if path.text().split('/').any(|part| part == "..") {
        faults.push(path.invalid(format!("must not contain '..', is {:?}", path.text())));
    }
}

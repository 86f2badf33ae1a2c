//! Warnings about volumes: deprecated sources, and conflicting files, of which only one can be
//! created.

use super::small;
use crate::json::At;

/// Sources that Kubernetes has given up: the field, its name in the warning, and since when.
const DEPRECATED: &[(&str, &str, &str)] = &[
    ("cephfs", "cephfs", "v1.28, non-functional in v1.31+"),
    ("flocker", "flocker", "v1.22, non-functional in v1.25+"),
    ("gitRepo", "gitRepo", "v1.11, and disabled by default in v1.33+"),
    ("glusterfs", "glusterfs", "v1.25, non-functional in v1.26+"),
    ("photonPersistentDisk", "photonPersistentDisk", "v1.11, non-functional in v1.16+"),
    ("quobyte", "quobyte", "v1.22, non-functional in v1.25+"),
    ("rbd", "rbd", "v1.28, non-functional in v1.31+"),
    ("scaleIO", "scaleIO", "v1.16, non-functional in v1.22+"),
    ("storageos", "storageOS", "v1.22, non-functional in v1.25+"),
];

pub(super) fn volumes(spec: &At<'_>, found: &mut Vec<String>) {
    for volume in spec.field("volumes").items() {
        for (_, name, since) in DEPRECATED.iter().filter(|it| volume.field(it.0).is_set()) {
            found.push(format!("{}.{name}: deprecated in {since}", volume.path));
        }
        claim(&volume.field("ephemeral").field("volumeClaimTemplate").field("spec"), found);
        let name = volume.field("name").text();
        let sources = volume.field("projected").field("sources");
        let (title, files): (String, Vec<File<'_>>) = match volume.field("projected").is_set() {
            true => (
                "Projected".to_owned(),
                sources.items().flat_map(|it| files(&it, &title(&it))).collect(),
            ),
            false => (title(&volume), files(&volume, "")),
        };
        if sources.items().any(|source| source.is_empty()) {
            found.push(format!("volume {name:?} (Projected) has no sources provided"));
        }
        let overlaps = overlaps(&files).into_iter();
        found.extend(
            overlaps.map(|both| format!("volume {name:?} ({title}): overlapping paths: {both}")),
        );
    }
}

/// Warns of fractions of a byte in the spec of a claim's template.
pub(super) fn claim(spec: &At<'_>, found: &mut Vec<String>) {
    for list in ["requests", "limits"] {
        small::fraction(&spec.field("resources").field(list).entry("storage"), found);
    }
}

/// The path of a file, and its source; the source is empty if all files have the same one.
type File<'v> = (&'v str, String);

/// The files that a source lists.
fn files<'v>(source: &At<'v>, from: &str) -> Vec<File<'v>> {
    let lists = ["configMap", "secret", "downwardAPI"].map(|it| source.field(it).field("items"));
    let items = lists.iter().flat_map(At::items).map(|item| item.field("path").text());
    let token = source.field("serviceAccountToken").field("path").text();
    let paths = items.chain([token]).map(|path| path.trim_end_matches('/'));
    paths.filter(|path| !path.is_empty()).map(|path| (path, from.to_owned())).collect()
}

fn title(source: &At<'_>) -> String {
    let (map, secret) = (source.field("configMap"), source.field("secret"));
    if map.is_set() {
        return format!("ConfigMap {:?}", map.field("name").text());
    }
    if secret.is_set() {
        let names = ["secretName", "name"].map(|name| secret.field(name).text());
        return format!("Secret {:?}", names.concat());
    }
    let is_downward = source.field("downwardAPI").is_set();
    (if is_downward { "DownwardAPI" } else { "ServiceAccountToken" }).to_owned()
}

fn overlaps(files: &[File<'_>]) -> Vec<String> {
    let within = |inner: &str, outer: &str| {
        inner.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    let mut found = Vec::new();
    for (index, file) in files.iter().enumerate() {
        let others = files[..index].iter();
        let others = others.filter(|other| within(file.0, other.0) || within(other.0, file.0));
        found.extend(others.map(|other| format!("{} with {}", shown(file), shown(other))));
    }
    found
}

fn shown((path, from): &File<'_>) -> String {
    if from.is_empty() { format!("{path:?}") } else { format!("{path:?} ({from})") }
}

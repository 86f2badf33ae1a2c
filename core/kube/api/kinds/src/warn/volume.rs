//! Warnings about volumes: deprecated sources, and conflicting files, of which only one can be
//! created.

use super::Warnings;
use super::small;
use crate::json::At;
use quorate_resources::field::excerpt;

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

pub(super) fn volumes(spec: &At<'_>, found: &mut Warnings) {
    for volume in spec.field("volumes").items() {
        for (_, name, since) in DEPRECATED.iter().filter(|it| volume.field(it.0).is_set()) {
            found.push(format!("{}.{name}: deprecated in {since}", volume.path));
        }
        claim(&volume.field("ephemeral").field("volumeClaimTemplate").field("spec"), found);
        let name = excerpt(volume.field("name").text());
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
        let overlaps = overlaps(&files, found.room()).into_iter();
        found.extend(
            overlaps.map(|both| format!("volume {name:?} ({title}): overlapping paths: {both}")),
        );
    }
}

/// Warns of fractions of a byte in the spec of a claim's template.
pub(super) fn claim(spec: &At<'_>, found: &mut Warnings) {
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
        return format!("ConfigMap {:?}", excerpt(map.field("name").text()));
    }
    if secret.is_set() {
        let names = ["secretName", "name"].map(|name| secret.field(name).text());
        return format!("Secret {:?}", excerpt(&names.concat()));
    }
    let is_downward = source.field("downwardAPI").is_set();
    (if is_downward { "DownwardAPI" } else { "ServiceAccountToken" }).to_owned()
}

fn overlaps(files: &[File<'_>], most: usize) -> Vec<String> {
    let within = |inner: &str, outer: &str| {
        inner.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    // In this order, the paths within a path follow it.
    let mut sorted: Vec<usize> = (0..files.len()).collect();
    sorted.sort_by(|one, other| files[*one].0.split('/').cmp(files[*other].0.split('/')));
    let (mut pairs, mut outer) = (Vec::new(), Vec::<usize>::new());
    for at in sorted {
        while outer.pop_if(|other| !within(files[at].0, files[*other].0)).is_some() {}
        let room = most - pairs.len();
        pairs.extend(outer.iter().take(room).map(|other| (at.max(*other), at.min(*other))));
        outer.push(at);
    }
    pairs.sort_unstable();
    let both = |(one, other): (usize, usize)| {
        format!("{} with {}", shown(&files[one]), shown(&files[other]))
    };
    pairs.into_iter().map(both).collect()
}

fn shown((path, from): &File<'_>) -> String {
    let path = excerpt(path);
    if from.is_empty() { format!("{path:?}") } else { format!("{path:?} ({from})") }
}

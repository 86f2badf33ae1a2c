//! Manifests of artifacts.

use crate::{Digest, Failure, Platform};
use serde::{Deserialize, Deserializer};
use std::collections::BTreeMap;

/// The supported media types of manifests, and any for blobs.
pub(super) const ACCEPTED: &str = "application/vnd.oci.image.manifest.v1+json, \
    application/vnd.oci.image.index.v1+json, \
    application/vnd.docker.distribution.manifest.v2+json, \
    application/vnd.docker.distribution.manifest.list.v2+json, */*";

/// A manifest of one artifact, or an index with one manifest per platform.
#[derive(Debug, Deserialize)]
pub(crate) struct Manifest {
    #[cfg(feature = "layers")]
    config: Option<Config>,
    #[serde(default, deserialize_with = "nullable")]
    layers: Vec<Layer>,
    #[serde(default, deserialize_with = "nullable")]
    manifests: Vec<Entry>,
}

#[cfg(feature = "layers")]
#[derive(Debug, Deserialize)]
struct Config {
    #[serde(default)]
    digest: String,
}

#[derive(Debug, Deserialize)]
struct Layer {
    #[serde(rename = "mediaType", default)]
    media_type: String,
    digest: String,
    #[serde(default, deserialize_with = "nullable")]
    annotations: BTreeMap<String, String>,
}

/// Annotations that tools add to a layer: the name of the file that it contains, whatever its media
/// type, and whether the layer is an archive of a directory nevertheless.
const TITLE: &str = "org.opencontainers.image.title";
const UNPACK: &str = "io.deis.oras.content.unpack";

impl Layer {
    /// Whether this layer is a single file rather than an archive that a container engine has to
    /// unpack.
    fn is_file(&self) -> bool {
        let noted = self.annotations.contains_key(TITLE) && !self.annotations.contains_key(UNPACK);
        noted || !self.media_type.contains(".tar")
    }
}

#[derive(Debug, Deserialize)]
struct Entry {
    digest: String,
    platform: Option<PlatformName>,
}

#[derive(Debug, Deserialize)]
struct PlatformName {
    #[serde(default)]
    architecture: String,
    #[serde(default)]
    os: String,
    #[serde(default, deserialize_with = "nullable")]
    variant: String,
}

/// Programs in Go write `null` for an empty list or map.
pub(crate) fn nullable<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    from: D,
) -> Result<T, D::Error> {
    Option::deserialize(from).map(Option::unwrap_or_default)
}

/// What to fetch next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    /// The manifest for this platform.
    Manifest(Digest),
    /// The program.
    Program(Digest),
}

impl Manifest {
    pub(crate) fn read(what: &str, bytes: &[u8]) -> Result<Self, Failure> {
        serde_json::from_slice(bytes).map_err(|error| Failure::Unfit {
            what: what.to_owned(),
            reason: format!("has an invalid manifest: {error}"),
        })
    }

    /// The program for a platform, or the manifest that describes it.
    pub(crate) fn part(&self, what: &str, platform: &Platform) -> Result<Part, Failure> {
        let unfit = |reason: String| Failure::Unfit { what: what.to_owned(), reason };
        if self.manifests.is_empty() {
            return self.program(what)?.digest.parse().map(Part::Program).map_err(unfit);
        }
        Ok(Part::Manifest(self.candidates(what, platform)?[0]))
    }

    /// The entries of an index that may run on a platform: at least one, the best first, and those
    /// that name no platform last.
    pub(crate) fn candidates(
        &self,
        what: &str,
        platform: &Platform,
    ) -> Result<Vec<Digest>, Failure> {
        let unfit = |reason: String| Failure::Unfit { what: what.to_owned(), reason };
        // Other tools, such as scanners, may take it for the other one.
        if !self.layers.is_empty() {
            return Err(unfit("is both a manifest and an index".to_owned()));
        }
        let (mut ranked, mut others) = (Vec::new(), Vec::new());
        for Entry { digest, platform: name } in &self.manifests {
            match name.as_ref().filter(|name| !name.architecture.is_empty()) {
                None => ranked.push((None, digest)),
                Some(PlatformName { os, architecture, variant }) => {
                    match platform.rank(os, architecture, variant) {
                        None => others.push(format!("{os}/{architecture}/{variant}")),
                        rank => ranked.push((rank, digest)),
                    }
                }
            }
        }
        if ranked.is_empty() {
            let others: Vec<_> = others.iter().map(|name| name.trim_end_matches('/')).collect();
            let others = others.join(", ");
            return Err(unfit(format!("has no program for {platform}, only for {others:.300}")));
        }
        ranked.sort_by_key(|(rank, _)| (rank.is_none(), *rank));
        ranked.iter().map(|(_, digest)| digest.parse().map_err(unfit)).collect()
    }

    /// The only layer that is a program. Layers that only a container engine can unpack do not
    /// count.
    fn program(&self, what: &str) -> Result<&Layer, Failure> {
        let unfit = |reason: String| Failure::Unfit { what: what.to_owned(), reason };
        let plain: Vec<&Layer> = self.layers.iter().filter(|layer| layer.is_file()).collect();
        let mut wasm = plain.iter().filter(|layer| layer.media_type.contains("wasm"));
        match (&plain[..], wasm.next(), wasm.next()) {
            ([one], ..) | (_, Some(one), None) => Ok(*one),
            ([], ..) if !self.layers.is_empty() => Err(unfit(format!(
                "is a container image ({}), not a single program; run it with runtimeClassName docker",
                self.layers[0].media_type
            ))),
            _ => Err(unfit(format!(
                "has {} layers that may be the program; push it as a single layer",
                plain.len()
            ))),
        }
    }
}

#[cfg(feature = "layers")]
impl Manifest {
    /// Whether it has layers, and all of them are archives.
    pub(crate) fn is_container(&self) -> bool {
        self.manifests.is_empty()
            && !self.layers.is_empty()
            && !self.layers.iter().any(Layer::is_file)
    }

    pub(crate) fn config_and_layers(&self) -> Result<(Digest, Vec<Digest>), String> {
        let config = self.config.as_ref().ok_or("is a container image without a configuration")?;
        let layers: Result<Vec<Digest>, String> =
            self.layers.iter().map(|layer| layer.digest.parse()).collect();
        Ok((config.digest.parse()?, layers?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn part(manifest: Value, platform: &Platform) -> Result<Part, String> {
        let manifest = Manifest::read("it", manifest.to_string().as_bytes()).unwrap();
        manifest.part("it", platform).map_err(|failure| failure.to_string())
    }

    fn digest(content: &str) -> String {
        Digest::of(content.as_bytes()).to_string()
    }

    fn layer(media_type: &str, content: &str) -> Value {
        json!({ "mediaType": media_type, "digest": digest(content), "size": 1 })
    }

    #[test]
    fn the_program_is_the_one_layer_that_is_no_archive() {
        let wasm = layer("application/wasm", "w");
        let other = layer("application/octet-stream", "o");
        let tar = layer("application/vnd.oci.image.layer.v1.tar+gzip", "t");
        let of = |layers: &[&Value]| part(json!({ "layers": layers }), &Platform::host());
        let program = |content: &str| Ok(Part::Program(Digest::of(content.as_bytes())));
        assert_eq!(of(&[&wasm]), program("w"));
        assert_eq!(of(&[&other]), program("o"));
        assert_eq!(of(&[&tar, &other]), program("o"));
        assert_eq!(of(&[&other, &wasm]), program("w"));
        assert!(of(&[&tar]).unwrap_err().contains("runtimeClassName docker"));
        let mut pushed = tar.clone();
        pushed["annotations"] = json!({ TITLE: "tool" });
        assert_eq!(
            of(&[&pushed]),
            program("t"),
            "a file, by a tool that calls every file an archive"
        );
        pushed["annotations"][UNPACK] = "true".into();
        assert!(of(&[&pushed]).unwrap_err().contains("layer.v1.tar+gzip"));
        assert!(of(&[&other, &other]).unwrap_err().contains("2 layers"));
        assert!(of(&[]).unwrap_err().contains("0 layers"));
    }

    #[test]
    fn an_index_has_a_manifest_for_each_platform() {
        let entry = |os: &str, architecture: &str| {
            let platform = json!({ "os": os, "architecture": architecture });
            json!({ "digest": digest(architecture), "platform": platform })
        };
        let index = json!({ "manifests": [
            { "digest": digest("") }, entry("linux", "amd64"), entry("linux", "arm64"),
            entry("wasip1", "wasm"),
        ]});
        let wasm = part(index.clone(), &Platform::wasm());
        assert_eq!(wasm, Ok(Part::Manifest(Digest::of(b"wasm"))));
        assert!(matches!(part(index, &Platform::host()), Ok(Part::Manifest(_))));
        let none = part(json!({ "manifests": [entry("plan9", "mips")] }), &Platform::wasm());
        assert_eq!(none.unwrap_err(), "it has no program for wasm, only for plan9/mips");
    }

    #[test]
    fn a_document_is_a_manifest_or_an_index_but_not_both() {
        let entry = json!({ "digest": digest("m"), "platform": { "architecture": "wasm" } });
        let both = json!({ "manifests": [entry], "layers": [layer("application/wasm", "w")] });
        assert_eq!(
            part(both, &Platform::wasm()).unwrap_err(),
            "it is both a manifest and an index"
        );
    }
}

//! Applications in container images, as they are built for containerd's shim: `spin.toml` names the modules and assets of all
//! components by their paths. It has version 1 or 2.
//!
//! Invariant: a component sees only the files that the manifest gives it. Copies of those of number N are in `.spin/N/`.

use super::spin::{Application, Component, Trigger, Variable};
use super::{Program, regular_file};
use crate::layers::{TreeWriter, normalized};
use glob::{MatchOptions, Pattern};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

/// Its usual name.
pub(super) const MANIFEST: &str = "spin.toml";
const MAX_MANIFEST_BYTES: u64 = 1 << 20;
/// The most pairs of a file in the image and an entry of `files` or `exclude_files` that are compared.
const MAX_COMPARISONS: usize = 20_000_000;
/// The most wildcards in a pattern. Each one multiplies the time that a comparison may take.
const MAX_WILDCARDS: usize = 4;

/// The application of an image.
pub(super) struct Located {
    application: Application,
    /// By component.
    contents: Vec<Contents>,
}

struct Contents {
    /// Relative to the image's root.
    module: PathBuf,
    /// Where the node has each file, by its path in the guest.
    files: BTreeMap<PathBuf, PathBuf>,
}

#[derive(Deserialize)]
struct Manifest {
    #[serde(default)]
    variables: BTreeMap<String, Variable>,
    /// Version 2 has lists of triggers by their type, and version 1 the settings of its one type.
    #[serde(default)]
    trigger: BTreeMap<String, Value>,
    /// Version 2 has them by id, and version 1 as a list.
    #[serde(default)]
    component: Value,
}

#[derive(Deserialize)]
struct Definition {
    source: Value,
    #[serde(default)]
    files: Vec<Mount>,
    #[serde(default)]
    exclude_files: Vec<String>,
    #[serde(default)]
    environment: BTreeMap<String, String>,
    #[serde(default, alias = "config")]
    variables: BTreeMap<String, String>,
    #[serde(default)]
    dependencies: BTreeMap<String, IgnoredAny>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Mount {
    Pattern(String),
    Placement { source: PathBuf, destination: PathBuf },
}

/// The directory of a manifest in an image.
struct Folder<'a> {
    root: &'a Path,
    dir: &'a Path,
    /// The regular files of the image.
    files: &'a [PathBuf],
    comparisons: usize,
}

pub(super) fn is_manifest(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "toml")
}

/// Takes the manifest's path in the image, and all of the image's files. An error continues the sentence "a manifest that".
pub(super) fn read(root: &Path, path: &Path, files: &[PathBuf]) -> Result<Located, String> {
    let manifest = parse(&root.join(path))?;
    let (mut definitions, triggers) = components(manifest.component, manifest.trigger);
    // A module for WAGI cannot answer requests here, so it must not be taken for the component that does.
    let is_wagi = |id: &str| {
        let mut own = triggers.iter().filter(|it| it.trigger_config["component"] == id);
        own.any(|trigger| trigger.trigger_config["executor"]["type"] == "wagi")
    };
    definitions.retain(|(id, _)| !is_wagi(id));
    if definitions.is_empty() {
        return Err("has no component, or only modules for WAGI, which is not supported".to_owned());
    }
    let dir = path.parent().unwrap_or(path);
    let mut folder = Folder { root, dir, files, comparisons: 0 };
    let mut components = Vec::new();
    let mut contents = Vec::new();
    for (id, definition) in definitions {
        let invalid =
            |reason: String| format!("is invalid for the component {id:.100}: {reason:.300}");
        let definition =
            Definition::deserialize(definition).map_err(|it| invalid(it.to_string()))?;
        contents.push(folder.contents(&definition).map_err(invalid)?);
        components.push(Component::new(id, definition.environment, definition.variables));
    }
    let application = Application { components, variables: manifest.variables, triggers };
    Ok(Located { application, contents })
}

impl Located {
    /// Copies the files of the components, and returns these. `env` is the image's, which their own variables override.
    pub(super) fn install(
        self,
        tree: &mut TreeWriter<'_>,
        env: &[(String, String)],
    ) -> io::Result<Vec<Program>> {
        let mut programs = self.application.programs();
        for (number, (program, contents)) in programs.iter_mut().zip(self.contents).enumerate() {
            let assets = PathBuf::from(format!(".spin/{number}"));
            for (path, source) in &contents.files {
                tree.file(&assets.join(path), 0o644, File::open(source)?)?;
            }
            program.path = contents.module;
            program.assets = if contents.files.is_empty() { None } else { Some(assets) };
            program.env.splice(..0, env.iter().cloned());
        }
        Ok(programs)
    }
}

fn parse(file: &Path) -> Result<Manifest, String> {
    let unreadable = |error: io::Error| format!("cannot be read: {error}");
    if file.metadata().map_err(unreadable)?.len() > MAX_MANIFEST_BYTES {
        return Err(format!("has more than {MAX_MANIFEST_BYTES} bytes"));
    }
    let bytes = fs::read(file).map_err(unreadable)?;
    let (text, _, had_errors) = encoding_rs::UTF_8.decode(&bytes);
    if had_errors {
        return Err("is not UTF-8".to_owned());
    }
    from_toml(&text)
}

#[cfg(feature = "spin")]
fn from_toml(text: &str) -> Result<Manifest, String> {
    toml::from_str(text).map_err(|error| {
        let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
        let line = before.matches('\n').count() + 1;
        format!("is invalid at line {line}: {:.300}", error.message())
    })
}

#[cfg(not(feature = "spin"))]
fn from_toml(_text: &str) -> Result<Manifest, String> {
    Err("cannot be read without the feature spin of quorate-images".to_owned())
}

/// The definitions with their ids, and the triggers, each of which names its component by that id.
fn components(
    listed: Value,
    by_type: BTreeMap<String, Value>,
) -> (Vec<(String, Value)>, Vec<Trigger>) {
    let mut definitions = Vec::new();
    let mut triggers = Vec::new();
    match listed {
        Value::Object(by_id) => definitions.extend(by_id),
        Value::Array(all) => {
            let trigger_type = by_type.get("type").and_then(Value::as_str).unwrap_or_default();
            for definition in all {
                let id = definition["id"].as_str().unwrap_or_default().to_owned();
                let own = &definition["trigger"];
                let trigger_config =
                    json!({ "component": id, "route": own["route"], "executor": own["executor"] });
                triggers.push(Trigger { trigger_type: trigger_type.to_owned(), trigger_config });
                definitions.push((id, definition));
            }
        }
        _ => {}
    }
    for (trigger_type, all) in by_type {
        let Value::Array(all) = all else { continue };
        for (number, mut trigger_config) in all.into_iter().enumerate() {
            if let Some(inline) = trigger_config.get_mut("component").filter(|it| it.is_object()) {
                let id = format!("{trigger_type}-trigger{}-component", number + 1);
                definitions.push((id.clone(), std::mem::replace(inline, id.into())));
            }
            triggers.push(Trigger { trigger_type: trigger_type.clone(), trigger_config });
        }
    }
    (definitions, triggers)
}

impl Folder<'_> {
    fn contents(&mut self, definition: &Definition) -> Result<Contents, String> {
        if !definition.dependencies.is_empty() {
            return Err("it is not composed with its dependencies".to_owned());
        }
        let source = definition.source.as_str().ok_or("its source is not a file of the image")?;
        let module = regular_file(self.root, &normalized(&self.dir.join(source)));
        let module = module.ok_or_else(|| format!("the image lacks its source, {source}"))?;
        self.comparisons +=
            self.files.len() * definition.files.len() * (1 + definition.exclude_files.len());
        if self.comparisons > MAX_COMPARISONS {
            return Err("the image has too many files for so many patterns".to_owned());
        }
        let excluded = definition.exclude_files.iter().map(|text| pattern(text));
        let excluded: Vec<_> = excluded.collect::<Result<_, _>>()?;
        let mut files = BTreeMap::new();
        for mount in &definition.files {
            for (path, file) in self.mounted(mount)? {
                let relative = file.strip_prefix(self.dir).unwrap_or(file);
                if !excluded.iter().any(|it| matches(it, relative)) {
                    files.insert(path, self.root.join(file));
                }
            }
        }
        Ok(Contents { module, files })
    }

    /// Paths in the guest, each with its file in the image.
    fn mounted(&self, mount: &Mount) -> Result<Vec<(PathBuf, &PathBuf)>, String> {
        Ok(match mount {
            Mount::Pattern(text) => {
                let pattern = pattern(text)?;
                let folder = normalized(text.as_ref());
                let mut below = self.below(self.dir);
                below.retain(|(path, _)| matches(&pattern, path) || path.starts_with(&folder));
                below
            }
            Mount::Placement { source, destination } => {
                let below = self.below(&normalized(&self.dir.join(source))).into_iter();
                below.map(|(path, file)| (normalized(&destination.join(path)), file)).collect()
            }
        })
    }

    /// The files in a directory, with their paths from there.
    fn below(&self, dir: &Path) -> Vec<(PathBuf, &PathBuf)> {
        let files = self.files.iter();
        files.filter_map(|file| Some((file.strip_prefix(dir).ok()?.to_owned(), file))).collect()
    }
}

fn pattern(text: &str) -> Result<Pattern, String> {
    if text.replace("**", "*").matches('*').count() > MAX_WILDCARDS {
        return Err(format!("the pattern {text} has more than {MAX_WILDCARDS} wildcards"));
    }
    Pattern::new(text.trim_start_matches("./")).map_err(|error| format!("{text}: {error}"))
}

fn matches(pattern: &Pattern, path: &Path) -> bool {
    let options = MatchOptions { require_literal_separator: true, ..MatchOptions::new() };
    pattern.matches_path_with(path, options)
}

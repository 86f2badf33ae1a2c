//! Applications as `spin registry push` lays them out: a document names the modules and assets of all components by
//! their digests. Each of these is a layer, a file in a layer that is an archive, or part of the document.
//!
//! In the tree, the component number N has `N/module.wasm` and `N/files/`.

use super::layout::Destination;
use super::{Format, Layout, Part, Program, walk};
use crate::blobs::digest_up_to;
use crate::layers::documents::{parse, unfit};
use crate::layers::{TreeWriter, normalized};
use crate::registry::{Blob, Manifest};
use crate::{Digest, Failure};
use base64::prelude::{BASE64_STANDARD_NO_PAD, Engine};
use quorate_executor::remove_tree;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

const APPLICATION: &str = "application/vnd.fermyon.spin.application.v1+config";
/// The variable that tells the executor for WebAssembly a component's routes.
const ROUTES: &str = "QUORATE_SPIN_ROUTES";
/// The most that the templates of all variables may expand to. Further variables get no value.
const MAX_EXPANDED_BYTES: usize = 1 << 20;
/// The most that the files in all archives of an application may have.
const MAX_BUNDLED_BYTES: u64 = 2 << 30;

#[derive(Deserialize)]
pub(crate) struct Application {
    pub(super) components: Vec<Component>,
    #[serde(default)]
    pub(super) variables: BTreeMap<String, Variable>,
    #[serde(default)]
    pub(super) triggers: Vec<Trigger>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Trigger {
    pub(super) trigger_type: String,
    pub(super) trigger_config: serde_json::Value,
}

#[derive(Deserialize)]
pub(super) struct Variable {
    default: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Component {
    id: String,
    source: Content,
    files: Vec<Content>,
    env: BTreeMap<String, String>,
    /// Its variables, as templates over those of the application.
    config: BTreeMap<String, String>,
    dependencies: BTreeMap<String, IgnoredAny>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Content {
    path: PathBuf,
    digest: String,
    inline: Option<String>,
}

/// The document of a Spin application. Early releases of Spin pushed it as the configuration.
pub(crate) fn application(manifest: &Manifest) -> Option<&Blob> {
    manifest.layers.iter().chain(&manifest.config).find(|it| it.media_type == APPLICATION)
}

impl Component {
    /// One whose module and files are found otherwise than by digests.
    pub(super) fn new(
        id: String,
        env: BTreeMap<String, String>,
        config: BTreeMap<String, String>,
    ) -> Self {
        Self { id, env, config, ..Self::default() }
    }
}

pub(crate) fn layout(document: &[u8]) -> Result<Layout, Failure> {
    let application: Application = parse("its Spin application", document)?;
    if application.components.iter().any(|it| !it.dependencies.is_empty()) {
        return Err(unfit(
            "it",
            "has components that are not composed with their dependencies; push it composed",
        ));
    }
    Ok(Layout::Spin(application))
}

impl Application {
    pub(super) fn write(
        &self,
        parts: &[Part],
        tree: &mut TreeWriter<'_>,
        destination: Destination<'_>,
    ) -> io::Result<()> {
        let mut missing = self.write_inline(tree)?;
        let mut place = |digest: Digest, source: &Path| {
            let paths = missing.remove(&digest.to_string()).unwrap_or_default();
            paths.iter().try_for_each(|path| tree.file(path, 0o644, File::open(source)?))
        };
        let bundle = destination.root.with_file_name("bundle");
        // A sparse file takes no room, but reading it takes time.
        let mut unread = destination.limit.min(MAX_BUNDLED_BYTES);
        for part in parts {
            place(part.digest, &part.path)?;
            if part.format != Format::Tar {
                continue;
            }
            Destination { root: &bundle, ..destination }.writer()?.tar(&part.path)?;
            for (path, _) in walk(&bundle)?.iter().filter(|(_, kind)| kind.is_file()) {
                let file = bundle.join(path);
                place(digest_up_to(&file, unread)?, &file)?;
                unread = unread.saturating_sub(file.metadata()?.len());
            }
            remove_tree(&bundle)?;
        }
        match missing.values().flatten().next() {
            Some(path) => Err(io::Error::other(format!("no layer has {}", path.display()))),
            None => Ok(()),
        }
    }

    /// Writes the files that the document contains. Returns the paths of the others, by their digests.
    fn write_inline(
        &self,
        tree: &mut TreeWriter<'_>,
    ) -> io::Result<BTreeMap<String, Vec<PathBuf>>> {
        let mut others = BTreeMap::<_, Vec<_>>::new();
        for (number, component) in self.components.iter().enumerate() {
            let files = component
                .files
                .iter()
                .map(|file| (assets(number).join(normalized(&file.path)), file));
            for (path, content) in files.chain([(module(number), &component.source)]) {
                match &content.inline {
                    Some(text) => {
                        let bytes = BASE64_STANDARD_NO_PAD.decode(text.trim_end_matches('='));
                        tree.file(&path, 0o644, bytes.map_err(io::Error::other)?.as_slice())?;
                    }
                    None => others.entry(content.digest.clone()).or_default().push(path),
                }
            }
        }
        Ok(others)
    }

    pub(super) fn programs(&self) -> Vec<Program> {
        let mut budget = MAX_EXPANDED_BYTES;
        let mut programs = Vec::new();
        let mut routes = self.routes();
        for (number, component) in self.components.iter().enumerate() {
            let mut env = component.env.clone();
            if let Some(routes) = routes.remove(component.id.as_str()) {
                env.insert(ROUTES.to_owned(), routes.join(" "));
            }
            programs.push(Program {
                name: component.id.clone(),
                env: env.into_iter().collect(),
                templates: self.templates(component, &mut budget),
                assets: if component.files.is_empty() { None } else { Some(assets(number)) },
                ..Program::at(module(number))
            });
        }
        programs
    }

    /// The HTTP routes by their components. A private endpoint has none, and answers at all paths.
    fn routes(&self) -> BTreeMap<&str, Vec<&str>> {
        let mut routes = BTreeMap::<_, Vec<_>>::new();
        for trigger in self.triggers.iter().filter(|it| it.trigger_type == "http") {
            let config = &trigger.trigger_config;
            if let Some(component) = config["component"].as_str() {
                routes
                    .entry(component)
                    .or_default()
                    .push(config["route"].as_str().unwrap_or("/..."));
            }
        }
        routes
    }

    fn templates(&self, component: &Component, budget: &mut usize) -> Templates {
        let pieces = component.config.values().flat_map(|template| template.split("{{").skip(1));
        let defaults = pieces.filter_map(|piece| {
            let name = piece.split_once("}}")?.0.trim();
            let default = self.variables.get(name)?.default.as_ref()?;
            *budget = budget.checked_sub(default.len())?;
            Some((name.to_owned(), default.clone()))
        });
        Templates { config: component.config.clone(), defaults: defaults.collect() }
    }
}

/// The variables of a component, and the defaults of the application's variables that they use.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Templates {
    config: BTreeMap<String, String>,
    defaults: BTreeMap<String, String>,
}

impl Templates {
    /// The variables that have a value in a container with this environment.
    pub(super) fn values(&self, env: &BTreeMap<&str, &str>) -> BTreeMap<String, String> {
        let mut budget = MAX_EXPANDED_BYTES;
        let values = self.config.iter().filter_map(|(name, template)| {
            Some((name.clone(), self.expand(template, env, &mut budget)?))
        });
        values.collect()
    }

    /// The environment variables that a container lacks, because templates use them and they have no default.
    pub(super) fn missing(&self, env: &BTreeMap<&str, &str>) -> BTreeSet<String> {
        let is_set = |name: &str| env.contains_key(env_name(name).as_str());
        self.config
            .iter()
            .filter(|(name, _)| !env.contains_key(name.as_str()) && !is_set(name.as_str()))
            .flat_map(|(_, template)| template.split("{{").skip(1))
            .filter_map(|piece| Some(piece.split_once("}}")?.0.trim()))
            .filter(|&name| !is_set(name) && !self.defaults.contains_key(name))
            .map(env_name)
            .collect()
    }

    /// Replaces each `{{ name }}` by `SPIN_VARIABLE_NAME` or the default; `None` if one has neither.
    fn expand(
        &self,
        template: &str,
        env: &BTreeMap<&str, &str>,
        budget: &mut usize,
    ) -> Option<String> {
        let mut pieces = template.split("{{");
        let mut value = pieces.next()?.to_owned();
        for piece in pieces {
            let (name, rest) = piece.split_once("}}")?;
            let variable = env_name(name.trim());
            let default = self.defaults.get(name.trim()).map(String::as_str);
            let text = env.get(variable.as_str()).copied().or(default)?;
            *budget = budget.checked_sub(text.len())?;
            value.extend([text, rest]);
        }
        Some(value)
    }
}

/// The environment variable that sets a variable of the application.
fn env_name(name: &str) -> String {
    format!("SPIN_VARIABLE_{}", name.to_ascii_uppercase())
}

fn module(number: usize) -> PathBuf {
    format!("{number}/module.wasm").into()
}

fn assets(number: usize) -> PathBuf {
    format!("{number}/files").into()
}

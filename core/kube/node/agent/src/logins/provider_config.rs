//! Reads and validates the kubelet's `CredentialProviderConfig`.

use quorate_resources::manifest;
use quorate_types::{ContextError, ErrorContext, go_duration};
use rustix::fs::{Access, access};
use serde::Deserialize;
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Config {
    api_version: String,
    kind: String,
    providers: Vec<ProviderConfig>,
}

/// Not `Debug`: arguments and variables may hold keys.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct ProviderConfig {
    pub(super) name: String,
    pub(super) api_version: String,
    pub(super) match_images: Vec<String>,
    pub(super) default_cache_duration: String,
    pub(super) args: Option<Vec<String>>,
    pub(super) env: Option<Vec<Variable>>,
    token_attributes: Option<Value>,
    #[serde(skip)]
    pub(super) program: PathBuf,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Variable {
    pub(super) name: String,
    pub(super) value: Option<String>,
}

/// The providers in a file, or in the files of a directory.
pub(super) fn load(path: &Path, bin_dir: &Path) -> Result<Vec<ProviderConfig>, ContextError> {
    let mut all = Vec::<ProviderConfig>::new();
    for file in files(path).context(path.display())? {
        for mut provider in read(&file).context(file.display())? {
            let place = format!("{}: provider {:?}", file.display(), provider.name);
            if all.iter().any(|other| other.name == provider.name) {
                return Err(format!("{place} is given twice").into());
            }
            provider.program = std::path::absolute(bin_dir.join(&provider.name))?;
            provider.check().context(place)?;
            all.push(provider);
        }
    }
    if all.is_empty() {
        return Err(format!("{} has no providers", path.display()).into());
    }
    Ok(all)
}

fn files(path: &Path) -> std::io::Result<Vec<PathBuf>> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let mut files = Vec::new();
    for entry in fs::read_dir(path)? {
        let file = entry?.path();
        let extension = file.extension().unwrap_or_default().to_str();
        if matches!(extension, Some("json" | "yaml" | "yml")) && !file.is_dir() {
            files.push(file);
        }
    }
    files.sort();
    Ok(files)
}

fn read(file: &Path) -> Result<Vec<ProviderConfig>, ContextError> {
    let text = manifest::text("its text", fs::read(file)?).map_err(ContextError::wrap)?;
    let config = Config::deserialize(manifest::value(&text)?).map_err(ContextError::wrap)?;
    if config.kind != "CredentialProviderConfig" {
        return Err("kind must be CredentialProviderConfig".into());
    }
    check_version(&config.api_version, "kubelet.config.k8s.io")?;
    Ok(config.providers)
}

fn check_version(api_version: &str, group: &str) -> Result<(), ContextError> {
    match api_version.strip_prefix(group) {
        Some("/v1" | "/v1beta1" | "/v1alpha1") => Ok(()),
        _ => Err(format!("apiVersion must be {group}/v1, v1beta1 or v1alpha1").into()),
    }
}

impl ProviderConfig {
    fn check(&self) -> Result<(), ContextError> {
        check_version(&self.api_version, "credentialprovider.kubelet.k8s.io")?;
        if self.name.contains(['/', ' ']) {
            return Err("name must be that of a file, without slashes or spaces".into());
        }
        if self.match_images.is_empty() {
            return Err("matchImages is empty".into());
        }
        if go_duration::parse(&self.default_cache_duration).is_none() {
            return Err("defaultCacheDuration must be a time such as 12h or 0s".into());
        }
        if self.token_attributes.as_ref().is_some_and(|it| it["requireServiceAccount"] != false) {
            return Err("tokenAttributes is not supported unless requireServiceAccount is false: providers get no token of a pod".into());
        }
        if !self.program.is_file() || access(&self.program, Access::EXEC_OK).is_err() {
            return Err(format!("{} is missing or not executable", self.program.display()).into());
        }
        Ok(())
    }
}

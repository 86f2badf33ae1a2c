//! Writes the CA and the tokens of a future cluster (`mini-kube generate-credentials`), and reads them for its first
//! server.

use crate::arguments::Server;
use quorate::resources::manifest;
use quorate::seams::{Disk, OsDisk, disk};
use quorate::{ClusterCredentials, Error, Result};
use std::fmt::Display;
use std::io::ErrorKind;
use std::path::Path;

pub(crate) fn generate(dir: &Path) -> Result<String> {
    let credentials = ClusterCredentials::generate()?;
    let [first, servers, agents] =
        ["credentials.json", "server-token", "join-token"].map(|name| dir.join(name));
    let files = [
        (&first, credentials.to_json()),
        (&servers, credentials.server_token().to_string()),
        (&agents, credentials.join_token().to_string()),
    ];
    if let Some((path, _)) = files.iter().find(|(path, _)| path.exists()) {
        let path = path.display();
        return Err(Error::other(format!("{path} exists already: choose another directory")));
    }
    OsDisk.create_dir_all(dir).map_err(|error| format!("{}: {error}", dir.display()))?;
    for (path, text) in files {
        let written = disk::create_new(path, text.as_bytes());
        written.map_err(|error| format!("{}: {error}", path.display()))?;
    }
    Ok(format!(
        "--credentials-file of the first server: {}\n\
         --token-file of further servers: {}\n\
         --token-file of agents: {}\n",
        first.display(),
        servers.display(),
        agents.display()
    ))
}

/// The content of `--credentials-file`. Once the server has served, the file may be gone.
pub(crate) fn read(options: &Server) -> Result<Option<ClusterCredentials>> {
    let Some(file) = &options.credentials_file else { return Ok(None) };
    let failed = |error: &dyn Display| {
        Error::other(format!("--credentials-file {}: {error}", file.display()))
    };
    let has_served = options.common.data_dir.join("server-token").exists();
    let bytes = match std::fs::read(file) {
        Err(error) if has_served && error.kind() == ErrorKind::NotFound => return Ok(None),
        read => read.map_err(|error| failed(&error))?,
    };
    let text = manifest::text(&file.to_string_lossy(), bytes).map_err(Error::other)?;
    ClusterCredentials::from_json(&text).map(Some).map_err(|error| failed(&error))
}

//! Finds the executors of earlier runs, whose pods may still exist.

use crate::OciOptions;
use std::io;
use std::path::{Path, PathBuf};

/// An executor that has worked in a directory.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct Former {
    /// Enough to take over its pods. They ask no registry, because its mirrors are not known.
    pub options: OciOptions,
    /// The runtime directory of its shims.
    pub shims: PathBuf,
    /// Whether it has containers, running or not.
    pub has_pods: bool,
}

impl Former {
    /// Those whose directories are named after their handlers, and lie in `parent`.
    pub fn find(parent: &Path) -> io::Result<Vec<Self>> {
        let mut found = Vec::new();
        if !parent.try_exists()? {
            return Ok(found);
        }
        for entry in parent.read_dir()? {
            let (name, dir) = entry.map(|it| (it.file_name(), it.path()))?;
            let (shims, containers) = (dir.join("shims"), dir.join("containers"));
            if let Ok(handler) = name.into_string()
                && dir.is_dir()
                && shims.try_exists()?
                && containers.try_exists()?
            {
                // If the runtime has moved, another one may stand in only for the default: this one may be a sandbox.
                let link = dir.join("runtime");
                let named = link.read_link().unwrap_or(link);
                let is_default = named.ends_with("crun") || named.ends_with("runc");
                let runtime = Some(named).filter(|it| it.exists() || !is_default);
                let mut options = OciOptions {
                    handler: handler.leak(),
                    runtime,
                    optional: true,
                    ..OciOptions::default()
                };
                options.images.offline = true;
                found.push(Self {
                    options,
                    shims,
                    has_pods: containers.read_dir()?.next().is_some(),
                });
            }
        }
        Ok(found)
    }
}

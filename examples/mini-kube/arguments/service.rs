//! Where the services of the package keep their files.

use super::common::values;
use super::config::{CONFIG_DIR, ConfigFile, DATA_DIR};
use quorate::types::ContextError;
use std::path::{Path, PathBuf};

/// `mini-kube-server` or `mini-kube-agent`, whether it is installed or not.
pub(crate) struct Service {
    role: &'static str,
    config: Option<ConfigFile>,
}

impl Service {
    pub(crate) fn read(role: &'static str) -> Result<Self, ContextError> {
        let path = Path::new(CONFIG_DIR).join(format!("{role}.yaml"));
        Ok(Self { role, config: path.exists().then(|| ConfigFile::read(&path)).transpose()? })
    }

    /// The file that an option names. Services run in the root directory.
    pub(super) fn path_of(&self, option: &str) -> Option<PathBuf> {
        Some(Path::new("/").join(self.config.as_ref()?.path_of(option)?))
    }

    /// The socket of its Docker Engine.
    pub(crate) fn docker(&self) -> Option<PathBuf> {
        let socket = values::socket(self.config.as_ref()?.path_of("docker")?).ok()?;
        Some(Path::new("/").join(socket))
    }

    pub(crate) fn data_dir(&self) -> PathBuf {
        self.path_of("data-dir").unwrap_or_else(|| Path::new(DATA_DIR).join(self.role))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_read_as_the_service_reads_them() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "data-dir: srv/data\ndocker: unix:///run/docker.sock").unwrap();
        let service = Service { role: "agent", config: ConfigFile::read(file.path()).ok() };
        assert_eq!(service.data_dir(), Path::new("/srv/data"));
        assert_eq!(service.docker().unwrap(), Path::new("/run/docker.sock"));
    }
}

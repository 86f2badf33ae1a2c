//! The agent's part in keeping a pod apart from others that run as the same user: what the shim has
//! to know for that, and the pod's own temporary directories.
//!
//! The kernel lets a process read, trace and signal all others of its user, and a pod chooses its
//! user freely. So a pod without rights on its node gets namespaces in which no other pod exists.

use quorate_executor::{Descriptor, Error, Mount, Security, TaskConfig};
use serde::{Deserialize, Serialize};
use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// The limit on the processes and threads of a task that names none.
pub(crate) const DEFAULT_PIDS: u64 = 4096;

/// The directories of a machine in which everybody may create files.
const TEMP_DIRS: [&str; 3] = ["/tmp", "/var/tmp", "/run/lock"];

/// What a shim needs to isolate a task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Isolation {
    /// The pod's directories that receive what it creates in the machine's temporary ones.
    pub(crate) temp_dirs: Vec<Mount>,
    /// The task's program, if that is its image.
    pub(crate) image: Option<Image>,
}

impl Isolation {
    /// Creates the pod's temporary directories unless they exist.
    pub(crate) fn provide(spec: &TaskConfig, image: Option<Image>) -> Result<Self, Error> {
        let parent = spec.pod_dir.join("tmp");
        let shared = TEMP_DIRS.into_iter().filter(|dir| Path::new(dir).is_dir());
        let own = |dir: &str| Mount::new(parent.join(dir[1..].replace('/', "-")), dir);
        let temp_dirs: Vec<Mount> = shared.map(own).collect();
        let made = temp_dirs.iter().try_for_each(|dir| make(&dir.host_path));
        made.map_err(|error| Error::io(format!("creating {}", parent.display()), error))?;
        Ok(Self { temp_dirs, image })
    }
}

/// The file of an image.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Image {
    pub(crate) path: PathBuf,
    /// Whether the node provides it, in its image directory or cache. Otherwise the pod has named
    /// the path.
    pub(crate) is_provided: bool,
}

impl Image {
    /// Finds the file for an isolated task. A path that its pod has named is followed with the
    /// task's own rights.
    pub(crate) fn open(&self, security: &Security) -> io::Result<Descriptor> {
        let open = || Descriptor::open(&self.path);
        if self.is_provided { open() } else { security.with_rights(open) }
    }
}

fn make(dir: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    fs::set_permissions(dir, PermissionsExt::from_mode(0o1777))
}

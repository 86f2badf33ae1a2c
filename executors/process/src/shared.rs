//! What all pods of an executor share.

use crate::cgroup::{Controllers, Subtree};
use crate::options::ProcessOptions;
use crate::shim::{can_mount, can_sandbox, has_landlock};
use quorate_executor::Error;
use quorate_images::Images;
use quorate_seams::Seams;
use quorate_seams::sync::Mutex;
use quorate_types::Uid;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::PathBuf;

/// Number of mutexes that serialise access to the pods' locks within this process. Pods share them
/// by hash.
const LOCK_STRIPES: usize = 64;

/// What this machine allows an executor to do for its tasks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct HostFeatures {
    /// Tasks can have their own mounts, users and capabilities.
    pub(crate) privileged: bool,
    /// Tasks can have their own mounts in a user namespace, which requires no privileges.
    pub(crate) user_namespaces: bool,
    /// Tasks can be confined in a user namespace, where they keep this process's user.
    pub(crate) confines_without_root: bool,
    /// Landlock can restrict writes, which requires no privileges.
    pub(crate) landlock: bool,
    /// Pods can have their own networks.
    pub(crate) sandboxes: bool,
    pub(crate) controllers: Controllers,
}

/// State that all pods share.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) options: ProcessOptions,
    pub(crate) seams: Seams,
    pub(crate) images: Images,
    pub(crate) features: HostFeatures,
    cgroups: Subtree,
    turns: Vec<Mutex<()>>,
}

impl Shared {
    /// Finds out what this machine allows, and creates the node's control groups.
    pub(crate) fn new(options: ProcessOptions, seams: Seams, images: Images) -> Self {
        let turns = (0..LOCK_STRIPES).map(|_| Mutex::new(())).collect();
        let (cgroups, controllers) = Subtree::open(&options.cgroup, &options.dir);
        let (privileged, landlock, sandboxes) = (can_mount(), has_landlock(), can_sandbox());
        let user_namespaces = !privileged && options.shim.can_mount_unprivileged();
        let confines_without_root = options.shim.can_confine_without_root();
        let features = HostFeatures {
            privileged,
            user_namespaces,
            confines_without_root,
            landlock,
            sandboxes,
            controllers,
        };
        Self { options, seams, images, features, cgroups, turns }
    }

    /// The mutex for this process's use of a pod's lock: to start its shim, or to act in place of
    /// it.
    pub(crate) fn turn(&self, pod: &Uid) -> &Mutex<()> {
        let mut hasher = DefaultHasher::new();
        pod.as_str().hash(&mut hasher);
        let slot = hasher.finish() % LOCK_STRIPES as u64;
        &self.turns[usize::try_from(slot).unwrap_or(0)]
    }

    /// Makes sure that the node's control groups exist. Returns the one that a new shim has to join,
    /// if any. Blocks.
    pub(crate) fn restore_cgroups(&self) -> Result<Option<PathBuf>, Error> {
        let restored = self.cgroups.restore(&self.features.controllers);
        restored.map_err(|error| Error::io("preparing control groups", error))
    }
}

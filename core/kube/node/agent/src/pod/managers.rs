//! The parts of the agent that pod workers use.

use super::start_on_attach::FirstSessions;
use crate::base::gate::Gates;
use crate::context::lease::NodeLease;
use crate::context::pod_manager::PodManager;
use crate::device_manager::DeviceManager;
use crate::lifecycle::crash_guard::CrashGuard;
use crate::lifecycle::status_manager::StatusManager;
use crate::logins::CredentialProviders;
use crate::logins::pull_records::PullRecords;
use crate::network::NetworkManager;
use crate::node::admission::Admission;
use crate::volumes::VolumeManager;
use quorate_supervisor::journal::Journal;
use quorate_types::Uid;
use std::path::PathBuf;
use std::sync::Arc;

/// The parts that hold something for each pod.
#[derive(Debug)]
pub(crate) struct Managers {
    pub(crate) pods: Arc<PodManager>,
    pub(crate) network: Arc<NetworkManager>,
    pub(crate) volumes: VolumeManager,
    pub(crate) devices: Arc<DeviceManager>,
    /// Where log collectors look for the logs of pods.
    pub(crate) logs_dir: Option<PathBuf>,
    /// The files that may have the node's logins. They are read for each pull.
    pub(crate) login_files: Vec<PathBuf>,
    pub(crate) credential_providers: CredentialProviders,
    pub(crate) pull_records: PullRecords,
    pub(crate) statuses: Arc<StatusManager>,
    pub(crate) lease: Arc<NodeLease>,
    pub(crate) admission: Admission,
    pub(crate) crashes: CrashGuard,
    pub(crate) gates: Arc<Gates>,
    pub(crate) journal: Journal,
    pub(crate) first_sessions: FirstSessions,
}

impl Managers {
    /// Drops all state of a pod that is gone.
    pub(super) fn forget(&self, pod: &Uid) {
        self.first_sessions.forget(pod);
        self.pods.forget(pod);
        self.admission.forget(pod);
        self.network.addresses.lock().free(pod);
        self.network.policies.forget(pod);
        self.statuses.remove_pod(pod);
    }
}

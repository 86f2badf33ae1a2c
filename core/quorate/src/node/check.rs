//! Checks the settings of nodes against this machine, and changes nothing. A start and the doctor both use it.

use super::NodeOptions;
use crate::Error;
use crate::doctor::{Check, Doctor, Severity};
use quorate_agent::{AgentOptions, CredentialProviders};
use quorate_embedded::DirLock;
use rustix::fs::{Access, access};
use std::path::Path;
use std::{fs, io};

/// Only root has these, and the nodes of other users do without them.
const STANDARD_DIRS: [&str; 2] = ["/var/lib/kubelet", "/var/log/pods"];
/// The field of a runtime that cannot start. That fails the doctor, but a start only warns: the node still has to
/// look after the containers that are running.
const OCI_RUNTIME: &str = "oci_runtime";

/// What was found about a setting. A start logs a warning, and ends at a failure.
struct Outcome {
    field: &'static str,
    severity: Severity,
    message: String,
}

impl NodeOptions {
    /// Fails if the nodes could not start with these settings.
    pub(crate) async fn check(&mut self) -> Result<(), Error> {
        for Outcome { field, severity, message } in self.examine().await {
            match severity {
                Severity::Failure => return Err(Error::Builder { field, reason: message }),
                Severity::Warning => tracing::warn!("{field}: {message}"),
                _ => {}
            }
        }
        Ok(())
    }

    /// A doctor whose report includes what a start would say.
    pub(crate) async fn doctor(mut self, dir: &Path) -> Doctor {
        let mut doctor = Doctor::new(dir).ports(self.ports).network_backend(self.backend.clone());
        doctor = doctor.cidrs(self.cidrs.clone());
        doctor = self.docker.iter().fold(doctor, Doctor::docker);
        if let Err(error) = DirLock::check_owner(dir) {
            doctor = doctor.finding(Check::Disk, Severity::Failure, error.to_string());
        }
        for Outcome { field, severity, message } in self.examine().await {
            let severity = if field == OCI_RUNTIME { Severity::Failure } else { severity };
            doctor = doctor.finding(Check::Options, severity, format!("{field}: {message}"));
        }
        doctor
    }

    /// Also loads the credential providers, and turns process pods off if the shim is unusable.
    async fn examine(&mut self) -> Vec<Outcome> {
        let mut outcomes = self.paths();
        let mut add =
            |field, severity, message| outcomes.push(Outcome { field, severity, message });
        #[cfg(feature = "process")]
        if let Some(cause) = super::process::shim_fault(self.shim.clone()).await {
            self.shim_failed = true;
            match self.executors.is_empty() && self.docker.is_none() {
                true => add("agents", Severity::Failure, cause),
                false => {
                    add(
                        "shim",
                        Severity::Warning,
                        format!("pods cannot run as processes: {cause}"),
                    );
                }
            }
        }
        #[cfg(feature = "wasm")]
        if let Some((field, message)) = self.wasm_fault() {
            add(field, Severity::Failure, message);
        }
        if !cfg!(feature = "wasm") && !self.wasm.egress.is_empty() {
            add(
                "wasm_egress",
                Severity::Warning,
                "this program was built without WebAssembly".to_owned(),
            );
        }
        #[cfg(feature = "oci")]
        for (handler, options) in &self.oci {
            let runtime = match options.check() {
                Ok(runtime) => runtime,
                Err(error) => {
                    let cause = format!("containers cannot run: {error}");
                    if !options.optional {
                        add("oci", Severity::Failure, cause);
                    } else if rustix::process::geteuid().is_root() {
                        let remedy = "Then restart the node. If it needs no containers, pass --disable-oci (mini-kube)";
                        add("oci", Severity::Warning, format!("{cause}. {remedy}"));
                    } else {
                        add("oci", Severity::Skipped, cause);
                    }
                    continue;
                }
            };
            if let Some(cause) = super::oci_runtime::fault(runtime.clone()).await {
                add(
                    OCI_RUNTIME,
                    Severity::Warning,
                    format!("containers of the class {handler} cannot start: {cause}"),
                );
            } else {
                add("oci", Severity::Ok, format!("the class {handler} uses {}", runtime.display()));
            }
        }
        let providers = self.provider_paths.as_ref().map_or(Ok(()), |(config, bin_dir)| {
            CredentialProviders::load(config, bin_dir).map(|loaded| self.providers = loaded)
        });
        for checked in [providers, AgentOptions::check_unsafe_sysctls(&self.unsafe_sysctls)] {
            match checked {
                Ok(()) => {}
                Err(quorate_agent::Error::Option { option, reason }) => {
                    add(option, Severity::Failure, reason);
                }
                Err(error) => add("agents", Severity::Failure, error.to_string()),
            }
        }
        outcomes
    }

    /// These are only warnings: a path may be created or mounted later.
    fn paths(&self) -> Vec<Outcome> {
        let mut outcomes = Vec::<Outcome>::new();
        let mut check = |field, path: Option<&Path>, usable: fn(&Path) -> io::Result<()>| {
            let Some((path, Err(error))) = path.map(|it| (it.display(), usable(it))) else {
                return;
            };
            let message = match error.kind() {
                io::ErrorKind::NotFound => {
                    format!("{path} does not exist yet; correct the path, or create it")
                }
                _ => format!("{path}: {error}; choose a directory that this user may use"),
            };
            outcomes.push(Outcome { field, severity: Severity::Warning, message });
        };
        for path in &self.host_paths {
            check("host_path", Some(path), |path| fs::metadata(path).map(drop));
        }
        check("images", self.images.as_deref(), readable);
        #[cfg(feature = "oci")]
        for options in self.oci.values() {
            check("image_archives", options.images.archives.as_deref(), readable);
        }
        check("pod_logs_dir", self.pod_logs_dir.as_deref(), creatable);
        #[cfg(feature = "plugins")]
        check("kubelet_dir", self.kubelet_dir.as_deref(), creatable);
        outcomes.dedup_by(|a, b| a.field == b.field && a.message == b.message);
        outcomes
    }
}

fn readable(dir: &Path) -> io::Result<()> {
    fs::read_dir(dir).map(drop)
}

fn creatable(dir: &Path) -> io::Result<()> {
    if STANDARD_DIRS.map(Path::new).contains(&dir) {
        return Ok(());
    }
    let nearest = dir.ancestors().find(|it| it.exists()).unwrap_or(dir);
    // With the dot, a file is refused.
    Ok(access(nearest.join("."), Access::WRITE_OK)?)
}

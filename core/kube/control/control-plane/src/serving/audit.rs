//! Opens the audit log before the cluster starts.

use crate::serving::Error;
use quorate_resources::manifest;
use quorate_seams::Seams;
use quorate_server::audit::{Audit, AuditLog, AuditPolicy};
use std::path::Path;
use std::sync::Arc;

/// Reads the policy, and checks that the log is writable.
pub(crate) fn open(policy: &Path, log: Arc<AuditLog>, seams: &Seams) -> Result<Arc<Audit>, Error> {
    let io = |source| Error::Io { path: policy.to_owned(), source };
    let name = policy.display().to_string();
    let fault =
        |reason: String| Error::Setting { field: "audit", reason: format!("{name}: {reason}") };
    let text = manifest::text(&name, std::fs::read(policy).map_err(io)?);
    let value = manifest::value(&text.map_err(|error| fault(error.to_string()))?).map_err(fault)?;
    let policy = AuditPolicy::parse(&value).map_err(|error| fault(error.to_string()))?;
    log.check().map_err(|error| Error::Setting {
        field: "audit",
        reason: format!("the log cannot be written: {error}"),
    })?;
    Ok(Arc::new(Audit::new(policy, log, seams.clone())))
}

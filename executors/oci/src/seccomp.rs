//! Seccomp profiles in the forms that runtimes take.

use base64::prelude::{BASE64_STANDARD, Engine};
use quorate_process::SeccompProfile;
use quorate_types::{ContextError, ErrorContext};
use serde_json::{Value, json};
use std::path::Path;

/// Reads a profile of the node, in the format of the OCI runtime specification.
pub(crate) fn read(path: &Path) -> Result<Value, ContextError> {
    let text = std::fs::read_to_string(path).map_err(ContextError::wrap);
    text.and_then(|text| parse(&text))
        .with_context(|| format!("seccomp profile {}", path.display()))
}

fn parse(text: &str) -> Result<Value, ContextError> {
    let profile: Value =
        serde_json::from_str(text.trim_start_matches('\u{feff}')).map_err(ContextError::wrap)?;
    // runc takes an empty profile for none.
    if profile["defaultAction"].as_str().is_none_or(str::is_empty) {
        return Err("it has no defaultAction".into());
    }
    // A runtime would ignore the conditions, and allow more than was meant.
    let rules = profile["syscalls"].as_array().into_iter().flatten();
    let conditions = rules.flat_map(|rule| [&rule["includes"], &rule["excludes"]]);
    if conditions.filter_map(Value::as_object).any(|it| !it.is_empty()) {
        return Err(
            "only Docker knows `includes` and `excludes`; remove those rules or their conditions"
                .into(),
        );
    }
    Ok(profile)
}

/// Annotations that give crun the compiled profile. It would otherwise compile `linux.seccomp` at each start, as other
/// runtimes do, and leave out the calls that its libseccomp does not know.
pub(crate) fn annotations(profile: &SeccompProfile) -> Value {
    let Some(program) = profile.to_bpf() else { return json!({}) };
    let mut bytes = Vec::new();
    for instruction in program {
        bytes.extend(instruction.code.to_ne_bytes());
        bytes.extend([instruction.jt, instruction.jf]);
        bytes.extend(instruction.k.to_ne_bytes());
    }
    json!({ "run.oci.seccomp_bpf_data": BASE64_STANDARD.encode(bytes) })
}

//! Seccomp profiles in the forms that runtimes take.

use base64::prelude::{BASE64_STANDARD, Engine};
use quorate_process::SeccompProfile;
use quorate_types::{ContextError, ErrorContext};
use serde_json::{Value, json};
use std::path::Path;

/// Reads a profile of the node, in the format of the OCI runtime specification.
pub(crate) fn read(path: &Path) -> Result<Value, ContextError> {
    std::fs::read(path)
        .map_err(ContextError::wrap)
        .and_then(|bytes| parse(&bytes))
        .with_context(|| format!("seccomp profile {}", path.display()))
}

fn parse(bytes: &[u8]) -> Result<Value, ContextError> {
    let (text, _, had_errors) = encoding_rs::UTF_8.decode(bytes);
    if had_errors {
        return Err("the file is not valid UTF-8".into());
    }
    let profile: Value = serde_json::from_str(&text).map_err(ContextError::wrap)?;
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_profile_may_be_utf16_with_a_mark_but_not_malformed() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("profile.json");
        let text = "\u{feff}{\"defaultAction\": \"SCMP_ACT_LOG\"}";
        let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        std::fs::write(&path, utf16).unwrap();
        assert_eq!(read(&path).unwrap()["defaultAction"], "SCMP_ACT_LOG");
        std::fs::write(&path, b"{\"defaultAction\": \"\xff\"}").unwrap();
        let error = read(&path).unwrap_err().to_string();
        assert!(error.contains("profile.json") && error.contains("not valid UTF-8"), "{error}");
    }
}

//! The exit status of a command, as a `Status` object.

use serde_json::{Value, json};

pub(super) fn success() -> Value {
    json!({ "metadata": {}, "status": "Success" })
}

/// The status of a command that has exited.
pub(super) fn exited(code: i32) -> Value {
    if code == 0 {
        return success();
    }
    let message = format!("command terminated with non-zero exit code: exit status {code}");
    json!({
        "metadata": {}, "status": "Failure", "message": message, "reason": "NonZeroExitCode",
        "details": { "causes": [{ "reason": "ExitCode", "message": code.to_string() }] },
    })
}

/// The status after any other error.
pub(super) fn failed(reason: &str) -> Value {
    json!({
        "metadata": {}, "status": "Failure", "message": format!("Internal error occurred: {reason}"),
        "reason": "InternalError", "code": 500, "details": { "causes": [{ "message": reason }] },
    })
}

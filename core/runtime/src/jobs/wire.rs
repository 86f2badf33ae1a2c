//! The messages between a job's caller and its instance. Each is a line of JSON, followed by raw bytes.
//!
//! An instance ignores the fields that it does not know, except in a job. It answers an unknown request with
//! [`Reply::Failed`].

use bytes::Bytes;
use quorate_embedded::remote::too_old;
use quorate_executor::{ExitRecord, HostAccess, JobControl, JobErrorKind, JobSpec};
use quorate_planner::unstable::Amounts;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Request {
    /// Answered by [`Reply::Load`].
    Load,
    /// Answered by [`Reply::Busy`], [`Reply::Lacking`], [`Reply::Failed`], or [`Reply::Started`] and the job's events.
    Run {
        job: Box<JobSpec>,
        /// That of the job. Release 0.5 gives every job full access, and would refuse the field within the job.
        #[serde(default)]
        host_access: HostAccess,
        weight: u64,
        /// Identifies the job's reservations, if it has any.
        ticket: u64,
        needs: Amounts,
    },
    /// Keeps room for a job that waits, until this call is cancelled or the limit has passed. It has no answer.
    Reserve { ticket: u64, weight: u64, needs: Amounts, limit: Duration },
    /// Answered by [`Reply::Controlled`], or by [`Reply::Failed`], with the kind `Refused` for what is not supported.
    Control { id: u64, control: JobControl },
    /// The next bytes of a job's input; none for its end. Answered by [`Reply::Written`] or [`Reply::InputClosed`].
    Input { id: u64 },
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Reply {
    Load {
        weight: u64,
        runtime_classes: Vec<String>,
        /// What is wrong with those of them that do not work.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        unhealthy: BTreeMap<String, String>,
    },
    Busy,
    /// Too little of a resource is free.
    Lacking {
        resource: String,
    },
    Failed {
        kind: JobErrorKind,
        reason: String,
    },
    Started {
        id: u64,
    },
    Stdout,
    Stderr,
    Exited(ExitRecord),
    Written,
    InputClosed,
    Controlled,
}

impl Reply {
    pub(super) fn with(&self, bytes: &[u8]) -> Bytes {
        encode(self, bytes).expect("a reply has only numbers and texts")
    }
}

pub(super) fn encode(message: &impl Serialize, bytes: &[u8]) -> serde_json::Result<Bytes> {
    Ok([&serde_json::to_vec(message)?[..], b"\n", bytes].concat().into())
}

pub(super) fn decode<T: DeserializeOwned>(mut bytes: Bytes) -> serde_json::Result<(T, Bytes)> {
    let end = bytes.iter().position(|byte| *byte == b'\n').map_or(bytes.len(), |at| at + 1);
    Ok((serde_json::from_slice(&bytes.split_to(end))?, bytes))
}

/// Decodes a request. The error is the reason to refuse the request.
pub(super) fn decode_request(bytes: Bytes) -> Result<(Request, Bytes), String> {
    decode(bytes.clone()).map_err(|error| {
        let (request, _) = decode::<serde_json::Value>(bytes).unwrap_or_default();
        // Callers have sent the needs of a job since release 0.5.
        if request.get("run").is_some_and(|run| run.get("needs").is_none()) {
            too_old("the caller")
        } else {
            format!("it may be of an earlier release: {error}")
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_job_of_release_0_4_is_refused_and_one_of_0_5_is_read() {
        let mut request = json!({ "run": { "job": JobSpec::default(), "weight": 2 } });
        let refusal = decode_request(request.to_string().into()).err().unwrap();
        assert!(refusal.contains("older than 0.5: stop all"), "{refusal}");

        request["run"]["ticket"] = json!(7);
        request["run"]["needs"] = json!({});
        let (run, _) = decode_request(request.to_string().into()).unwrap();
        assert!(matches!(run, Request::Run { weight: 2, ticket: 7, .. }));
    }
}

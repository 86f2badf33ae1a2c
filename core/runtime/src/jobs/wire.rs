//! The messages between a job's caller and its instance. Each is a line of JSON, followed by raw bytes.
//!
//! An instance of 0.4 ignores the fields that it does not know, except in a job. It answers an unknown request with
//! [`Reply::Failed`].

use bytes::Bytes;
use quorate_executor::{ExitRecord, JobControl, JobErrorKind, JobSpec};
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
        weight: u64,
        /// That of its reservation.
        ticket: Option<u64>,
        /// A caller of 0.4 sends none. The job then needs its limits, and the answer is never [`Reply::Lacking`].
        needs: Option<Amounts>,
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_of_release_0_4_are_read_and_written() {
        let load = r#"{"load":{"weight":1,"runtime_classes":["process"]}}"#;
        assert_eq!(decode::<Reply>(load.into()).unwrap().0.with(&[]), format!("{load}\n"));
        let run = serde_json::json!({ "run": { "job": JobSpec::default(), "weight": 2 } });
        let (run, _) = decode(run.to_string().into()).unwrap();
        assert!(matches!(run, Request::Run { weight: 2, ticket: None, needs: None, .. }));
    }
}

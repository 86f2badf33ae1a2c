//! The metadata of a call: the calling member and the intended recipient.

use quorate_types::{ClusterId, MemberId};
use tonic::Status;
use tonic::metadata::MetadataMap;

const CLUSTER: &str = "quorate-cluster";
const TO: &str = "quorate-to";
const FROM: &str = "quorate-from";

/// The identity of a member in member-to-member traffic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The cluster.
    pub cluster: ClusterId,
    /// The member.
    pub member: MemberId,
}

impl Identity {
    /// Adds the metadata for a call to a member of the same cluster.
    pub(crate) fn mark(self, to: MemberId, metadata: &mut MetadataMap) {
        metadata.insert(CLUSTER, self.cluster.0.into());
        metadata.insert(FROM, self.member.0.into());
        metadata.insert(TO, to.0.into());
    }

    /// Refuses a call that is meant for another member or cluster; returns the caller.
    #[allow(clippy::result_large_err, reason = "tonic's own error type")]
    pub(crate) fn check(self, metadata: &MetadataMap) -> Result<MemberId, Status> {
        let cluster = number(metadata, CLUSTER)?;
        let to = number(metadata, TO)?;
        let from = number(metadata, FROM)?;
        if cluster != self.cluster.0 {
            return Err(Status::failed_precondition(format!(
                "member {from:x} belongs to cluster {cluster:x}, but this is member {:x} of cluster \
                 {:x}: check the peer addresses",
                self.member.0, self.cluster.0
            )));
        }
        if to != self.member.0 {
            return Err(Status::failed_precondition(format!(
                "member {from:x} expects member {to:x} at this address, but this is member {:x}: \
                 check the peer addresses",
                self.member.0
            )));
        }
        Ok(MemberId(from))
    }
}

#[allow(clippy::result_large_err, reason = "tonic's own error type")]
fn number(metadata: &MetadataMap, key: &'static str) -> Result<u64, Status> {
    let text = metadata.get(key).and_then(|value| value.to_str().ok());
    text.and_then(|text| text.parse().ok()).ok_or_else(|| {
        Status::failed_precondition(format!(
            "metadata {key} is missing: the caller is not a member"
        ))
    })
}

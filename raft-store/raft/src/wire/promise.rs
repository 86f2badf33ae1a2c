//! The promise of [`crate::leader_lease`]: a field that is appended to the answer to a heartbeat.

use super::{decode, encode_message};
use bytes::Bytes;

#[derive(Clone, PartialEq, Eq, prost::Message)]
struct PromiseMsg {
    #[prost(bool, tag = "110")]
    has_promised: bool,
}

pub(crate) fn append(answer: &[u8], has_promised: bool) -> Bytes {
    [answer, &encode_message(&PromiseMsg { has_promised })].concat().into()
}

pub(crate) fn is_in(answer: Bytes) -> bool {
    decode::<PromiseMsg>("append reply", answer).is_ok_and(|it| it.has_promised)
}

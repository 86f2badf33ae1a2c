//! Forwarding a change of the membership to the leader, and its answer.
//!
//! Invariant: the leader makes the change only if the membership is still the one that the
//! requesting member saw. A request can arrive late or twice, and could otherwise re-add a member
//! that has since been removed, or restore an outdated address.

use crate::types::LogId;
use crate::types::members::{ClusterMember, MembershipChange, MembershipError};
use crate::wire::{self, LogIdMsg, WireError};
use bytes::Bytes;

/// The answer of the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Answer {
    /// The result of the change.
    Changed(Result<Vec<ClusterMember>, MembershipError>),
    /// Nothing has happened: the membership has changed since the one that the sender saw; this is
    /// the log id of the current one.
    Outdated(LogId),
}

/// In a request, this follows the fields of the change; an answer consists of it alone.
#[derive(Clone, PartialEq, Eq, prost::Message)]
struct SeenMsg {
    /// The log id of the newest membership that the sender knows.
    #[prost(message, optional, tag = "15")]
    membership: Option<LogIdMsg>,
}

pub(super) fn encode_request(change: &MembershipChange, seen: Option<LogId>) -> Bytes {
    [&wire::encode_change(change)[..], &encode_seen(seen)[..]].concat().into()
}

pub(super) fn decode_request(body: Bytes) -> Result<(MembershipChange, Option<LogId>), WireError> {
    let seen = decode_seen(&body)?;
    Ok((wire::decode_change(body)?, seen))
}

pub(super) fn encode_answer(answer: &Answer) -> Bytes {
    match answer {
        Answer::Changed(changed) => wire::encode_changed(changed),
        Answer::Outdated(newest) => encode_seen(Some(*newest)),
    }
}

pub(super) fn decode_answer(body: Bytes) -> Result<Answer, WireError> {
    match decode_seen(&body)? {
        Some(newest) => Ok(Answer::Outdated(newest)),
        None => wire::decode_changed(body).map(Answer::Changed),
    }
}

fn encode_seen(seen: Option<LogId>) -> Bytes {
    wire::encode_message(&SeenMsg { membership: seen.as_ref().map(LogIdMsg::from) })
}

fn decode_seen(body: &Bytes) -> Result<Option<LogId>, WireError> {
    let message = <SeenMsg as prost::Message>::decode(body.clone());
    let message = message.map_err(|error| WireError::new("seen membership", error))?;
    Ok(message.membership.map(LogId::from))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::member::{hello_answer, simulate};
    use crate::transport::{CallError, Method, Peer, Transport};
    use crate::types::attempt::Attempt;
    use crate::types::log_id;
    use futures::stream::BoxStream;
    use quorate_macros::async_impl;
    use quorate_store::{Certainty, Error};
    use quorate_types::MemberId;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::time::Duration;

    /// Member 2: a learner that has not been started yet, or a leader whose first answer gets lost.
    #[derive(Debug, Default)]
    struct FakePeer {
        asked: AtomicUsize,
    }

    impl FakePeer {
        fn change(&self, to: &Peer) -> Result<Bytes, CallError> {
            let answer = match self.asked.fetch_add(1, Ordering::Relaxed) {
                0 => {
                    let reason = "the connection broke".to_owned();
                    return Err(CallError::Lost { peer: to.to_string(), reason });
                }
                1 | 2 => Answer::Outdated(log_id(5, 9)),
                _ => Answer::Changed(Ok(Vec::new())),
            };
            let reply = wire::Reply { body: encode_answer(&answer), index: None };
            Ok(wire::encode_reply(Attempt::Done(reply), 7))
        }
    }

    fn unreachable<T>(to: &Peer) -> Result<T, CallError> {
        Err(CallError::NotSent { peer: to.to_string(), reason: "it does not run".to_owned() })
    }

    #[async_impl]
    impl Transport for FakePeer {
        async fn call(
            &self,
            to: &Peer,
            method: Method,
            _: Bytes,
            _: Duration,
        ) -> Result<Bytes, CallError> {
            match method {
                Method::Hello => Ok(hello_answer(7)),
                Method::ChangeMembers => self.change(to),
                _ => unreachable(to),
            }
        }

        async fn append(
            &self,
            to: &Peer,
            _: BoxStream<'static, Bytes>,
        ) -> Result<BoxStream<'static, Result<Bytes, CallError>>, CallError> {
            unreachable(to)
        }

        async fn snapshot(
            &self,
            to: &Peer,
            _: BoxStream<'static, Bytes>,
        ) -> Result<Bytes, CallError> {
            unreachable(to)
        }
    }

    fn add() -> MembershipChange {
        MembershipChange::Add { id: MemberId(2), addr: "m2".to_owned(), joining: false }
    }

    #[test]
    fn a_request_that_arrives_again_does_not_undo_a_removal() {
        simulate(5, async |stage| {
            let leader = stage.first_of(1, FakePeer::default()).await;
            leader.read_barrier().await.unwrap();
            let serve = async |request: Bytes| match leader.serve_change(request).await {
                Attempt::Done(answer) => decode_answer(answer).unwrap(),
                other => panic!("{other:?}"),
            };
            let has_two = |it: &Answer| matches!(it, Answer::Changed(Ok(all)) if all.len() == 2);
            let request = encode_request(&add(), leader.inner.members.log_id());
            let added = serve(request.clone()).await;
            assert!(has_two(&added), "{added:?}");
            let remove = MembershipChange::Remove { id: MemberId(2), force: false };
            leader.change_members(remove).await.unwrap();

            let late = serve(request).await;
            assert_eq!(leader.members().len(), 1, "{late:?}");
            let Answer::Outdated(newest) = late else { panic!("{late:?}") };
            let meant = serve(encode_request(&add(), Some(newest))).await;
            assert!(has_two(&meant), "{meant:?}");
        });
    }

    #[test]
    fn a_change_that_may_have_been_made_and_undone_is_not_made_again() {
        simulate(5, async |stage| {
            let asker = stage.first_of(2, FakePeer::default()).await;
            stage.follow(MemberId(2), &asker).await;
            let add =
                MembershipChange::Add { id: MemberId(3), addr: "m3".to_owned(), joining: false };
            let unknown = asker.change_members(add.clone()).await;
            let Err(MembershipError::Store(Error::Unavailable { certainty, .. })) = unknown else {
                panic!("{unknown:?}")
            };
            assert_eq!(certainty, Certainty::Unknown);
            assert_eq!(asker.change_members(add).await, Ok(Vec::new()), "nothing was lost");
        });
    }

    #[test]
    fn requests_and_responses_round_trip_also_from_older_members() {
        let seen = Some(log_id(3, 47));
        assert_eq!(decode_request(encode_request(&add(), seen)).unwrap(), (add(), seen));
        assert_eq!(decode_request(wire::encode_change(&add())).unwrap(), (add(), None));
        assert_eq!(wire::decode_change(encode_request(&add(), seen)).unwrap(), add());
        let changed = Answer::Changed(Err(MembershipError::NotFound { id: MemberId(2) }));
        for answer in [changed, Answer::Changed(Ok(Vec::new())), Answer::Outdated(log_id(3, 47))] {
            assert_eq!(decode_answer(encode_answer(&answer)).unwrap(), answer);
        }
    }
}

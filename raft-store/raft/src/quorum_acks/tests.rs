use super::*;
use crate::consensus::Consensus;
use crate::tests::member::first_of;
use crate::transport::{CallError, Method, Peer, Transport};
use crate::types::{LogId, Node};
use crate::wire::{self, HelloResponse};
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt};
use openraft::raft::VoteResponse;
use quorate_macros::async_impl;
use quorate_mvcc::{Command, MemoryDb};
use quorate_seams::{Clock, Host, World, spawn_detached};
use quorate_store::Txn;
use quorate_types::MemberId;
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

fn members(groups: &[&[u64]]) -> Membership {
    let groups: Vec<BTreeSet<u64>> =
        groups.iter().map(|ids| ids.iter().copied().collect()).collect();
    let all = groups.iter().flatten().map(|id| (*id, Node::at(format!("m{id}"))));
    Membership::new(groups.clone(), all.collect::<BTreeMap<_, _>>()).unwrap()
}

#[test]
fn only_acks_of_later_requests_count_towards_the_quorum() {
    let (acks, three) = (QuorumAcks::default(), members(&[&[1, 2, 3]]));
    let before = acks.next();
    let read = acks.next();
    acks.record(2, before);
    acks.record(3, before);
    assert!(!acks.has_majority_since(read, 1, &three));
    acks.record(3, acks.next());
    assert!(acks.has_majority_since(read, 1, &three));
    // A late answer does not lower what is recorded.
    acks.record(3, before);
    assert!(acks.has_majority_since(read, 1, &three));
}

#[test]
fn joint_consensus_needs_both_majorities() {
    let (acks, changing) = (QuorumAcks::default(), members(&[&[1, 2, 3], &[1, 4, 5]]));
    let read = acks.next();
    acks.record(2, acks.next());
    assert!(!acks.has_majority_since(read, 1, &changing));
    acks.record(5, acks.next());
    assert!(acks.has_majority_since(read, 1, &changing));
    // A leader without a vote needs a majority among the others.
    assert!(!acks.has_majority_since(read, 9, &changing));
    assert!(acks.has_majority_since(read, 7, &members(&[&[2, 5]])));
}

/// An append request that waits for the test to answer it.
struct Held {
    to: MemberId,
    entries: usize,
    answer: oneshot::Sender<()>,
}

/// Members that accept everything, at once or when the test says so.
#[derive(Debug)]
struct Script {
    late: Arc<AtomicBool>,
    held: mpsc::UnboundedSender<Held>,
}

impl Script {
    /// Accepts a request once the test allows it.
    fn accept(&self, to: MemberId, body: Bytes) -> impl Future<Output = Bytes> + Send + use<> {
        let (_, request) = wire::decode_append(body).unwrap();
        let last: Option<LogId> =
            request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id);
        let (answer, answered) = oneshot::channel();
        if self.late.load(Ordering::Relaxed) {
            let held = Held { to, entries: request.entries.len(), answer };
            assert!(self.held.send(held).is_ok());
        } else {
            answer.send(()).unwrap();
        }
        async move {
            if answered.await.is_err() {
                std::future::pending::<()>().await;
            }
            wire::encode_append_reply(&Ok(last))
        }
    }
}

#[async_impl]
impl Transport for Script {
    async fn call(
        &self,
        to: &Peer,
        method: Method,
        body: Bytes,
        _limit: Duration,
    ) -> Result<Bytes, CallError> {
        Ok(match method {
            Method::Hello => wire::encode_hello_response(&HelloResponse::new(to.id.0, false, None)),
            Method::Vote | Method::PreVote => {
                let (_, request) = wire::decode_vote_request(body).unwrap();
                wire::encode_vote_reply(&VoteResponse::new(request.vote, None, true))
            }
            // While the test answers append requests, heartbeats stay unanswered.
            Method::Append if self.late.load(Ordering::Relaxed) => std::future::pending().await,
            Method::Append => self.accept(to.id, body).await,
            other => panic!("nobody asks for {other:?}"),
        })
    }

    async fn append(
        &self,
        to: &Peer,
        requests: BoxStream<'static, Bytes>,
    ) -> Result<BoxStream<'static, Result<Bytes, CallError>>, CallError> {
        let (script, to) = (Self { late: self.late.clone(), held: self.held.clone() }, to.id);
        let replies = requests.map(move |body| script.accept(to, body).map(Ok));
        Ok(replies.buffered(16).boxed())
    }

    async fn snapshot(
        &self,
        _to: &Peer,
        _frames: BoxStream<'static, Bytes>,
    ) -> Result<Bytes, CallError> {
        panic!("nobody needs a snapshot")
    }
}

/// Member 1 of three; the others follow a script.
async fn leader(world: &World, script: Script, scratch: &Path) -> Consensus {
    let consensus = first_of(3, world, MemoryDb::new(), script, scratch).await;
    let mut known = consensus.leadership();
    known.wait_for(|view| view.leader == Some(MemberId(1))).await.unwrap();
    consensus
}

/// Lets all ready tasks run: virtual time advances only when none is ready.
async fn idle(clock: &dyn Clock) {
    clock.sleep(Duration::from_millis(1)).await;
}

#[test]
fn an_answer_from_before_a_read_does_not_confirm_the_leader() {
    let (world, scratch) = (World::new(1), tempfile::tempdir().unwrap());
    let (late, (held, mut requests)) =
        (Arc::new(AtomicBool::new(false)), mpsc::unbounded_channel());
    let played = world.block_on(async {
        let clock = world.clock(Host::HARNESS);
        let script = Script { late: Arc::clone(&late), held };
        let consensus = leader(&world, script, scratch.path()).await;
        // The leader writes until it has recorded the incarnations of the others.
        let known = |_: &_| [2, 3].into_iter().all(|id| consensus.recognises(MemberId(id)));
        consensus.applied().wait_for(known).await.unwrap();
        idle(&*clock).await;
        late.store(true, Ordering::Relaxed);

        let (writer, reader) = (consensus.clone(), consensus.clone());
        let put = Command::Txn(Txn::put("k", "v")).encode().unwrap();
        let write = spawn_detached(async move { writer.propose(put).await });
        let mut first = BTreeMap::new();
        while first.len() < 2 {
            let request = requests.recv().await.unwrap();
            assert_eq!(request.entries, 1);
            first.insert(request.to.0, request.answer);
        }
        let mut read = spawn_detached(async move { reader.read_barrier().await });
        idle(&*clock).await;
        // Commits the write; the leader sends the new commit index to member 2, although that has
        // not answered yet.
        first.remove(&3).unwrap().send(()).unwrap();
        write.await.unwrap().unwrap();
        let commit = loop {
            let request = requests.recv().await.unwrap();
            if request.to == MemberId(2) {
                break request;
            }
        };
        assert_eq!(commit.entries, 0);

        first.remove(&2).unwrap().send(()).unwrap();
        idle(&*clock).await;
        assert!((&mut read).now_or_never().is_none(), "confirmed by answers from before");
        commit.answer.send(()).unwrap();
        assert_eq!(read.await.unwrap(), Ok(()));
    });
    assert_eq!(played, Ok(()));
}

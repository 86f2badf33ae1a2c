//! Members in the simulated world whose flushes stall.

use crate::consensus::Consensus;
use crate::node::log_store::from_log;
use crate::options::Retention;
use crate::overload::is_overload;
use crate::tests::member::{NoPeers, Stage, UnaryTransport, hello_answer, options_of, simulate};
use crate::transport::{CallError, Inbound, Method, Peer, Transport};
use crate::types::members::MembershipChange;
use crate::types::{Entry, Payload, Proposal, TypeConfig, Vote, log_id};
use crate::wire::{self, Envelope};
use bytes::Bytes;
use futures::future::{join, join_all};
use futures::{StreamExt, stream};
use openraft::entry::RaftEntry;
use openraft::raft::AppendEntriesRequest;
use quorate_log::RaftLog;
use quorate_macros::async_impl;
use quorate_mvcc::{Alarm, AlarmKind, Command, MemoryDb};
use quorate_seams::{Moment, sleep_until};
use quorate_store::Txn;
use quorate_types::{LeaseId, MemberId, Revision};
use std::cell::Cell;
use std::time::Duration;

const VALUE: usize = 1024;
/// The state is flushed after 16 values, so a leader's backlog is full at 64, a follower's at 128.
const RETENTION: Retention = Retention { snapshot_bytes: 16 * 1024, keep_bytes: 8 * 1024 };

thread_local! {
    /// Whether the flushes in this thread's world stall. A database cannot do that: in a world,
    /// blocking work runs inline.
    static STALLED: Cell<bool> = const { Cell::new(false) };
}

/// Waits while flushes stall.
pub(crate) async fn stall() {
    while STALLED.get() {
        sleep_until(Moment::now() + Duration::from_millis(10)).await;
    }
}

async fn member(stage: &Stage, members: u64, transport: impl Transport) -> (Consensus, RaftLog) {
    let mut options = options_of(members, stage.scratch.path());
    options.retention = RETENTION;
    stage.start(options, MemoryDb::new(), transport).await
}

fn put() -> Bytes {
    Command::Txn(Txn::put("k", vec![7; VALUE])).encode().unwrap()
}

/// Whether the log holds at most this many values.
fn is_within(log: &RaftLog, values: usize) -> bool {
    log.beyond((values * VALUE) as u64).is_none()
}

/// Stalls flushes, and writes until a write is refused.
async fn fill(consensus: &Consensus) {
    STALLED.set(true);
    for written in 0..200 {
        if let Err(error) = consensus.propose(put()).await {
            assert!(is_overload(&error), "{error}");
            assert!(written >= 48, "only {written} writes have passed");
            return;
        }
    }
    panic!("no write was held");
}

#[test]
fn a_leader_holds_writes_until_a_stalled_flush_ends() {
    simulate(1, async |stage| {
        let (consensus, log) = member(stage, 1, NoPeers).await;
        fill(&consensus).await;
        let many = || join_all((0..20).map(|_| consensus.propose(put())));
        assert!(many().await.iter().all(|held| held.as_ref().is_err_and(is_overload)));
        assert!(is_within(&log, 80));

        let end = async {
            stage.clock().sleep(Duration::from_secs(1)).await;
            STALLED.set(false);
        };
        let (held, ()) = join(many(), end).await;
        assert!(held.iter().all(Result::is_ok), "{held:?}");
        for _ in 0..500 {
            consensus.propose(put()).await.unwrap();
            assert!(is_within(&log, 112));
        }
    });
}

#[test]
fn maintenance_passes_the_writes_that_are_held() {
    simulate(2, async |stage| {
        let (consensus, _log) = member(stage, 1, NoPeers).await;
        fill(&consensus).await;
        let (id, lease) = (MemberId(1), LeaseId(5));
        let alarm = Alarm { member: id, kind: AlarmKind::NoSpace };
        let maintain = async {
            for command in [
                Command::Compact { revision: Revision(10) },
                Command::LeaseGrant { id: lease, ttl_seconds: 60 },
                Command::LeaseRevoke { ids: vec![lease] },
                Command::Alarm { raise: true, alarm },
                Command::Alarm { raise: false, alarm },
            ] {
                consensus.propose(command.encode().unwrap()).await.unwrap();
            }
            let name = MembershipChange::Publish { id, name: "a".into(), client_urls: Vec::new() };
            consensus.change_members(name).await.unwrap();
            consensus.read_barrier().await.unwrap();
        };
        let (held, ()) = join(consensus.propose(put()), maintain).await;
        assert!(is_overload(&held.unwrap_err()));
        STALLED.set(false);
    });
}

/// Member 2, whose entries the test sends.
#[derive(Debug)]
struct Leader;

#[async_impl]
impl UnaryTransport for Leader {
    async fn unary(&self, to: &Peer, method: Method, _: Duration) -> Result<Bytes, CallError> {
        if method == Method::Hello {
            return Ok(hello_answer(7));
        }
        Err(CallError::Refused { peer: to.to_string(), reason: "it votes for nobody".to_owned() })
    }
}

/// Sends the next entry as the leader, which has committed it or has committed nothing.
async fn replicate(consensus: &Consensus, log: &RaftLog, committed: bool) -> Result<(), String> {
    let prev_log_id = log.state().last.map(from_log);
    let id = log_id(5, prev_log_id.map_or(0, |prev| prev.index + 1));
    let request = AppendEntriesRequest::<TypeConfig> {
        vote: Vote::new_committed(5, 2),
        prev_log_id,
        entries: vec![Entry::new(id, Payload::Normal(Proposal::of(&put())))],
        leader_commit: committed.then_some(id),
    };
    let request = wire::encode_append(&request, &Envelope::default());
    let reply = consensus.append(stream::iter([request]).boxed()).next().await.unwrap()?;
    assert_eq!(wire::decode_append_reply(reply).unwrap().unwrap(), Some(id));
    Ok(())
}

#[test]
fn a_follower_refuses_entries_until_a_stalled_flush_ends() {
    simulate(3, async |stage| {
        let (consensus, log) = member(stage, 2, Leader).await;
        stage.follow(MemberId(2), &consensus).await;
        STALLED.set(true);
        let mut refusal = None;
        for _ in 0..200 {
            refusal = refusal.or(replicate(&consensus, &log, true).await.err());
        }
        assert!(refusal.unwrap().contains("flushed"));
        assert!(is_within(&log, 150) && !is_within(&log, 120));

        STALLED.set(false);
        stage.clock().sleep(Duration::from_millis(500)).await;
        assert!(is_within(&log, 16));
        // No flush makes room for entries that are not committed: only further entries do.
        for _ in 0..200 {
            replicate(&consensus, &log, false).await.unwrap();
        }
        replicate(&consensus, &log, true).await.unwrap();
    });
}

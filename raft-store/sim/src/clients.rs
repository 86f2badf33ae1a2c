//! Clients that read and write the keys `k0`, `k1`, … on any member.
//!
//! Every value contains the number of the operation that wrote it, so that checkers can attribute it.

use crate::cluster::{Cluster, host_of};
use crate::history::{History, Request, Response};
use crate::observe::position;
use crate::{machine, toggles};
use bytes::Bytes;
use quorate_member::MemberStore;
use quorate_seams::{SharedRandom, timeout};
use quorate_store::join::JoinRequest;
use quorate_store::{
    Certainty, Compare, CompareOp, CompareTarget, Error, KeyRange, Op, OpResponse, PutOp,
    RangeRequest, RequestId, Store, Txn,
};
use quorate_types::{LeaseId, MemberId, Revision};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// How often a request with an id is repeated if its outcome is unknown.
const REPEATS: u64 = 3;

/// One client.
pub(crate) struct Client {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) history: History,
    pub(crate) random: SharedRandom,
    pub(crate) stop: Arc<AtomicBool>,
    /// The last values and revisions seen. Compares use them, so that some succeed.
    pub(crate) seen: BTreeMap<Bytes, (Bytes, Revision)>,
}

fn key(number: u64) -> Bytes {
    format!("k{number}").into()
}

/// A value written by this operation.
pub(crate) fn value(operation: usize, part: usize) -> Bytes {
    format!("{operation}.{part}").into()
}

/// The number of the operation that wrote a value.
pub(crate) fn writer(value: &[u8]) -> Option<usize> {
    std::str::from_utf8(value).ok()?.split_once('.')?.0.parse().ok()
}

/// Sends a request to a member, on the member's host. If there is no response in time, the outcome is unknown.
pub(crate) async fn ask<T, F>(cluster: &Cluster, id: MemberId, request: F) -> Result<T, Error>
where
    T: Send + 'static,
    F: Future<Output = Result<T, Error>> + Send + 'static,
{
    let limit = cluster.plan.request_timeout + Duration::from_millis(300);
    let asked = cluster.control.spawn_on(host_of(id), request);
    match timeout(&*cluster.clock, limit, asked).await {
        Some(Ok(answer)) => answer,
        Some(Err(_)) | None => Err(Error::Timeout),
    }
}

impl Client {
    /// Sends one request after the other until stopped.
    pub(crate) async fn run(mut self) {
        let mut home = None;
        while !self.stop.load(Ordering::Relaxed) {
            let longest = self.cluster.plan.pause(self.cluster.control.now());
            let longest = u64::try_from(longest.as_micros()).unwrap_or(0);
            self.cluster.clock.sleep(Duration::from_micros(self.random.below(longest))).await;
            let kept = home.and_then(|id| Some((id, self.cluster.core(id)?)));
            let chosen = match kept {
                Some((id, (core, incarnation))) if self.random.below(20) > 0 => {
                    Some((id, core, incarnation))
                }
                _ => self.cluster.any(&*self.random),
            };
            let Some((id, core, incarnation)) = chosen else { continue };
            home = Some(id);
            let number = self.history.next_number();
            let request = self.request(number);
            self.history.invoke(id, incarnation, request.clone());
            let mut answer = perform(&self.cluster, id, core, request.clone()).await;
            if matches!(answer, Response::Unknown) {
                answer = self.repeat(&request).await;
            }
            if matches!(answer, Response::Unknown) {
                home = None;
            }
            self.learn(&answer);
            self.history.answer(number, answer);
        }
    }

    /// Repeats a request with an id, on any member, because the store may remember its outcome. If a repetition is
    /// rejected, that says nothing about the original request.
    async fn repeat(&self, request: &Request) -> Response {
        let named = matches!(request, Request::Txn(txn) if txn.request_id.is_some());
        for _ in 0..if named { REPEATS } else { 0 } {
            self.cluster.clock.sleep(Duration::from_millis(self.random.below(200))).await;
            let Some((id, core, _)) = self.cluster.any(&*self.random) else { continue };
            match perform(&self.cluster, id, core, request.clone()).await {
                Response::Unknown | Response::Refused(_) => {}
                answer => return answer,
            }
        }
        Response::Unknown
    }

    fn learn(&mut self, answer: &Response) {
        let ranges: Vec<_> = match answer {
            Response::Range(range) => vec![range],
            Response::Txn(txn) => txn
                .responses
                .iter()
                .filter_map(|response| match response {
                    OpResponse::Range(range) => Some(range),
                    _ => None,
                })
                .collect(),
            _ => Vec::new(),
        };
        for kv in ranges.into_iter().flat_map(|range| &range.kvs) {
            self.seen.insert(kv.key.clone(), (kv.value.clone(), kv.mod_revision));
        }
    }

    fn any_key(&self) -> Bytes {
        key(self.random.below(self.cluster.plan.keys))
    }

    fn any_range(&self) -> KeyRange {
        let from = self.random.below(self.cluster.plan.keys);
        match self.random.below(4) {
            0 => KeyRange::prefix("k"),
            1 => KeyRange::Span(key(from), key(from + 2)),
            _ => KeyRange::Key(key(from)),
        }
    }

    fn request(&self, number: usize) -> Request {
        if self.cluster.plan.has_commands && self.random.below(3) == 0 {
            return Request::Txn(toggles::draw(&*self.random, value(number, 0)));
        }
        match self.anonymous(number) {
            Request::Txn(txn) if self.random.below(3) == 0 => {
                let [high, low] = [(); 2].map(|()| u128::from(self.random.next_u64()));
                Request::Txn(txn.identified(RequestId(high << 64 | low)))
            }
            request => request,
        }
    }

    fn anonymous(&self, number: usize) -> Request {
        match self.random.below(100) {
            0..33 => Request::Txn(Txn::put(self.any_key(), value(number, 0))),
            33..40 => Request::Txn(Txn::delete(self.any_key())),
            40..43 => {
                let range = self.any_range();
                Request::Txn(Txn::ops([Op::Delete { range, prev_kv: true }]))
            }
            43..58 => Request::Txn(self.compare_and_set(number)),
            58..66 => Request::Txn(self.several(number)),
            66..86 => Request::Range(RangeRequest::new(self.any_range())),
            86..92 => Request::Range(RangeRequest::new(self.any_range()).serializable()),
            _ => Request::Range(self.at_revision()),
        }
    }

    fn at_revision(&self) -> RangeRequest {
        let now = position(&self.history);
        let back = i64::try_from(self.random.below(60)).unwrap_or(0);
        let at = match self.random.below(4) {
            0 => self.history.newest_compaction(),
            _ => Revision(now.0 - back),
        };
        let request = RangeRequest::new(self.any_range()).at(at.max(Revision(1)));
        let request = request.limit(usize::try_from(self.random.below(3)).unwrap_or(0));
        if self.random.below(2) == 0 { request.serializable() } else { request }
    }

    fn compare_and_set(&self, number: usize) -> Txn {
        let key = self.any_key();
        let put = Op::put(key.clone(), value(number, 0));
        let read = Op::Range(RangeRequest::key(key.clone()));
        let range = KeyRange::Key(key.clone());
        let compare = match self.seen.get(&key) {
            None => Compare::absent(key),
            Some((value, revision)) => match self.random.below(4) {
                0 => Compare::mod_revision(key, *revision),
                1 => Compare {
                    range,
                    op: CompareOp::Less,
                    target: CompareTarget::ModRevision(revision.next()),
                },
                2 => Compare::present(key),
                _ => {
                    let target = CompareTarget::Value(value.clone());
                    Compare { range, op: CompareOp::Equal, target }
                }
            },
        };
        Txn::ops([put]).when(compare).otherwise([read])
    }

    /// A nested transaction in one that has already written `other`. It writes `key` whether or not its compare on
    /// `other` holds; the compare must see the value before the outer transaction.
    fn nested(&self, other: Bytes, key: Bytes, value: Bytes) -> Op {
        let put = Op::put(key, value);
        let read = Op::Range(RangeRequest::key(other.clone()));
        let compare = match self.seen.get(&other) {
            Some((_, revision)) => Compare::mod_revision(other, *revision),
            None => Compare::absent(other),
        };
        Op::Txn(Txn::ops([put.clone()]).when(compare).otherwise([read, put]))
    }

    /// Writes several keys, and then reads them in the same transaction.
    fn several(&self, number: usize) -> Txn {
        let keys = self.cluster.plan.keys;
        let first = self.random.below(keys);
        let second = (first + 1 + self.random.below(keys - 1)) % keys;
        let mut ops = vec![Op::Put(PutOp {
            key: key(first),
            value: value(number, 0),
            lease: LeaseId::NONE,
            prev_kv: true,
            ..PutOp::default()
        })];
        ops.push(match self.random.below(3) {
            0 => Op::put(key(second), value(number, 1)),
            1 => self.nested(key(first), key(second), value(number, 1)),
            _ => Op::Delete { range: KeyRange::Key(key(second)), prev_kv: true },
        });
        ops.push(Op::Range(RangeRequest::prefix("k")));
        let whole = Compare {
            range: KeyRange::prefix("k"),
            op: CompareOp::Greater,
            target: CompareTarget::Version(i64::try_from(self.random.below(4)).unwrap_or(0)),
        };
        let txn = Txn::ops(ops);
        if self.random.below(2) == 0 { txn.when(whole) } else { txn }
    }
}

/// Reads of several keys at the latest revision may rely on the leader's lease, whose assumption the clocks here meet.
fn is_under_lease(request: &RangeRequest) -> bool {
    matches!(request.range, KeyRange::Span(..))
        && *request == RangeRequest::new(request.range.clone())
}

/// Sends a request to a member, and returns the response.
pub(crate) async fn perform(
    cluster: &Cluster,
    id: MemberId,
    core: MemberStore,
    request: Request,
) -> Response {
    let has_commands = cluster.plan.has_commands;
    let asked = ask(cluster, id, async move {
        Ok(match request {
            Request::Txn(txn) if toggles::is_command(&txn) => {
                Response::Txn(toggles::execute(&core, txn).await?)
            }
            Request::Txn(txn) if has_commands => Response::Txn(machine::txn(&core, txn).await?),
            Request::Txn(txn) => Response::Txn(core.txn(txn).await?),
            Request::Range(range) if is_under_lease(&range) => {
                let join =
                    JoinRequest { keys: Vec::new(), range, row_prefix: None, under_lease: true };
                Response::Range(core.read_join(join).await?.range)
            }
            Request::Range(range) => Response::Range(core.range(range).await?),
            Request::Compact(revision) => {
                core.compact(revision).await?;
                Response::Compacted
            }
        })
    });
    match asked.await {
        Ok(answer) => answer,
        Err(error) if error.certainty() == Certainty::Unknown => Response::Unknown,
        Err(error) => Response::Refused(error),
    }
}

/// Compacts the history repeatedly, up to a revision that the main observer has seen.
pub(crate) async fn compactor(
    cluster: Arc<Cluster>,
    history: History,
    random: SharedRandom,
    stop: Arc<AtomicBool>,
) {
    let every = u64::try_from(cluster.plan.compact_every.as_millis()).unwrap_or(1);
    loop {
        cluster.clock.sleep(Duration::from_millis(every / 2 + random.below(every))).await;
        if stop.load(Ordering::Relaxed) {
            return;
        }
        let back = i64::try_from(random.below(60)).unwrap_or(0);
        let back = if random.below(3) == 0 { 0 } else { back };
        let revision = Revision(position(&history).0 - back);
        let Some((id, core, incarnation)) = cluster.any(&*random) else { continue };
        if revision.0 < 2 {
            continue;
        }
        let request = Request::Compact(revision);
        let number = history.invoke(id, incarnation, request.clone());
        let answer = perform(&cluster, id, core, request).await;
        history.answer(number, answer);
    }
}

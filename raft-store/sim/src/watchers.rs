//! Watches as clients use them: on a key or a range; from now, the past or the future; quick or slow; with filters,
//! fragments and progress requests; and resumed on any member, which may lag.

use crate::check::watches::broken_by;
use crate::cluster::Cluster;
use crate::history::{History, WatchRecord};
use crate::observe::{position, watch};
use quorate_seams::{SharedRandom, timeout};
use quorate_store::{Error, Event, EventKind, KeyRange, ProgressRequester, Store, WatchRequest};
use quorate_types::{MemberId, Revision};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// A client that watches.
pub(crate) struct Watcher {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) history: History,
    pub(crate) random: SharedRandom,
    pub(crate) stop: Arc<AtomicBool>,
    /// If set, the client watches all keys, and only on this member.
    pub(crate) pinned: Option<MemberId>,
}

impl Watcher {
    /// Opens one watch after the other until stopped.
    pub(crate) async fn run(self) {
        let mut life = 0;
        while !self.stop.load(Ordering::Relaxed) {
            self.live(life).await;
            life += 1;
        }
    }

    fn range(&self) -> KeyRange {
        if self.pinned.is_some() {
            return KeyRange::all();
        }
        let key = |n: u64| format!("k{n}").into_bytes();
        let keys = self.cluster.plan.keys;
        match self.random.below(4) {
            0 => KeyRange::prefix("k"),
            1 => KeyRange::all(),
            2 => {
                let from = self.random.below(keys);
                KeyRange::Span(key(from).into(), key(from + 2).into())
            }
            _ => KeyRange::Key(key(self.random.below(keys)).into()),
        }
    }

    /// The revision at which a watch starts: now, a recent one, or one to come.
    fn from(&self) -> Revision {
        let now = position(&self.history);
        match (self.pinned, self.random.below(5)) {
            (Some(_), _) | (None, 0) => Revision::NONE,
            // The oldest revision at which a watch may start.
            (None, 1) => self.history.newest_compaction().max(Revision(2)),
            (None, 2) => Revision(now.0 + 1 + self.random.below(20).cast_signed()),
            _ => {
                let back = i64::try_from(self.random.below(200)).unwrap_or(0);
                Revision((now.0 - back).max(2))
            }
        }
    }

    fn member(&self) -> Option<(MemberId, quorate_member::MemberStore)> {
        match self.pinned {
            Some(id) => self.cluster.core(id).map(|(core, _)| (id, core)),
            None => self.cluster.any(&*self.random).map(|(id, core, _)| (id, core)),
        }
    }

    /// Draws a habit, of which the watchers on single members have none.
    fn one_in(&self, cases: u64) -> bool {
        self.pinned.is_none() && self.random.below(cases) == 0
    }

    fn request(&self) -> WatchRequest {
        WatchRequest {
            from: self.from(),
            progress: !self.one_in(2),
            prev_kv: !self.one_in(4),
            without: [EventKind::Put, EventKind::Delete]
                .into_iter()
                .filter(|_| self.one_in(8))
                .collect(),
            fragment: usize::from(self.one_in(4)),
            progress_requester: Some(ProgressRequester::new()),
            range: self.range(),
        }
    }

    /// Keeps one watch going, and resumes it after errors, until its history is compacted, its lifetime is over, or the
    /// run ends.
    async fn live(&self, life: u64) {
        let clock = &*self.cluster.clock;
        let mut request = self.request();
        let pause = Duration::from_millis(if self.one_in(3) { self.random.below(50) } else { 0 });
        let ends = clock.now() + Duration::from_millis(300 + self.random.below(4000));
        let lives =
            || !self.stop.load(Ordering::Relaxed) && (self.pinned.is_some() || clock.now() < ends);
        let mut record: Option<WatchRecord> = None;
        'life: while lives() {
            let Some((id, core)) = self.member() else {
                clock.sleep(Duration::from_millis(10)).await;
                continue;
            };
            if request.from == Revision::NONE {
                request.from = core.status().revision.next();
            }
            let record = record.get_or_insert_with(|| WatchRecord {
                name: format!("watch {life} of {:?} from {}", request.range, request.from),
                request: request.clone(),
                upto: request.from.prev(),
                events: Vec::new(),
            });
            self.record_progress(record);
            let mut session = watch(&self.cluster, id, core, request.clone(), pause);
            // The fragments of a revision so far.
            let mut events = Vec::new();
            while lives() && !self.one_in(64) {
                if let Some(requester) =
                    request.progress_requester.as_ref().filter(|_| self.one_in(4))
                {
                    requester.request();
                }
                match timeout(clock, Duration::from_millis(200), session.items.recv()).await {
                    Some(Some(Ok(batch))) => {
                        events.extend_from_slice(&batch.events);
                        if !batch.more || request.fragment == 0 {
                            self.take(record, batch.revision, std::mem::take(&mut events));
                        }
                    }
                    Some(Some(Err(Error::Compacted { compacted, .. }))) => {
                        if compacted <= record.upto.next()
                            || compacted > self.history.newest_compaction()
                        {
                            self.broken(record, "resumable", &format!("compacted at {compacted}"));
                        }
                        break 'life;
                    }
                    Some(Some(Err(_)) | None) => break,
                    None => {}
                }
            }
            request.from = record.upto.next();
            clock.sleep(Duration::from_millis(1 + self.random.below(20))).await;
        }
        self.history.lock().watches.extend(record);
    }

    fn take(&self, record: &mut WatchRecord, revision: Revision, events: Vec<Event>) {
        if let Some(guarantee) = broken_by(record, revision, &events) {
            self.broken(record, guarantee, &format!("{events:?} up to {revision}"));
        }
        record.upto = record.upto.max(revision);
        record.events.extend(events);
        self.record_progress(record);
    }

    fn broken(&self, record: &WatchRecord, guarantee: &str, got: &str) {
        let WatchRecord { name, upto, .. } = record;
        self.cluster.findings.violation(format!("{name} is not {guarantee}: after {upto}, {got}"));
    }

    /// Records the progress of a member's watch on all keys.
    fn record_progress(&self, record: &WatchRecord) {
        if let Some(member) = self.pinned {
            self.history.lock().watched_upto.insert(member, record.upto);
        }
    }
}

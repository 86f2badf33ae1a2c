//! Sets a pod aside if the node's process dies twice while it works on that pod.
//!
//! *Work* is the start of a container or an update of volumes. While it lasts, the file
//! `crashes/<uid>` has a mark. A mark that another process has left counts as a death. If the container
//! runs inside this process, its first moments are work too, but count only for a lack of memory.
//!
//! | deaths | the pod's next work |
//! |---|---|
//! | 1 | is a trial: it begins a moment after the agent, and while no other pod is on trial |
//! | 2 | is set aside for a while, and then another trial |
//! | 2, the second for lack of memory; or 3 | is set aside until somebody releases the pod |
//!
//! A process cannot find out who has killed its predecessor. Trials keep it from blaming a pod that
//! just happened to be starting, and a pod whose containers have all started after a trial is acquitted.
//!
//! Invariants: containers that run are left alone. An agent that is stopped or dropped leaves no mark.
//! The files are not synced, and bypass the seam of the disk, because they are about the real process:
//! a simulated crash is no death.

use crate::base::error::ignore_not_found;
use quorate_seams::sync::Mutex;
use quorate_seams::{Monotonic, OsDisk, SharedClock, Task, spawn};
use quorate_types::Uid;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;
use std::hash::{BuildHasher, RandomState};
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock, Weak};
use std::time::Duration;
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard};

/// The reason in the statuses and events of a pod that is set aside.
pub(crate) const SET_ASIDE: &str = "SetAside";
/// The annotation that releases a pod whenever it gets a new value.
pub(crate) const RETRY: &str = "quorate.dev/retry";

/// The extension of a file that [`OsDisk::replace_unsynced`] is writing.
const TEMPORARY: &str = "new";
/// The time from the agent's start to the first trial. Other pods start meanwhile.
const TRIAL_DELAY: Duration = Duration::from_millis(1500);
/// The same after two deaths of unknown cause.
const PAUSE: Duration = Duration::from_secs(30);
/// Work that takes longer without growing is only waiting, for example for a registry. It makes way
/// for the next trial, and a death no longer counts.
const TRIAL_LENGTH: Duration = Duration::from_secs(10);
/// If the process grows by this many KiB during a trial and dies, it has run out of memory.
const GROWTH_KIB: u64 = 256 << 10;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(200);
/// A new container inside this process has settled once that grows by less than this many KiB in this
/// time.
const SETTLED: (u64, Duration) = (16 << 10, Duration::from_secs(1));

/// Tells this process from earlier ones, which in a container have the same process ID.
static PROCESS: LazyLock<u64> = LazyLock::new(|| RandomState::new().hash_one(std::process::id()));

/// The content of a pod's file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct Record {
    deaths: u32,
    /// No further trial follows unless the pod is released.
    is_final: bool,
    /// The value of the annotation [`RETRY`].
    retry: String,
    mark: Option<Mark>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct Mark {
    process: u64,
    /// All that is left of the work is that a container settles.
    is_settling: bool,
    /// How many processes the kernel had killed for lack of memory when the trial or the settling began.
    oom_kills: Option<u64>,
    has_grown: bool,
}

impl Record {
    /// Counts the mark of an earlier process as a death.
    fn count_death(&mut self, oom_kills: Option<u64>) {
        let Some(mark) = self.mark.take().filter(|mark| mark.process != *PROCESS) else { return };
        let was_killed = mark.oom_kills.zip(oom_kills).is_some_and(|(then, now)| now > then);
        let lacked_memory = was_killed || mark.has_grown;
        if lacked_memory || !mark.is_settling {
            self.deaths = self.deaths.saturating_add(1);
            self.is_final = self.deaths > 2 || (self.deaths == 2 && lacked_memory);
        }
    }
}

/// The guards of all pods of a node.
#[derive(Debug)]
pub(crate) struct CrashGuard {
    node: Arc<Shared>,
    pods: Mutex<BTreeMap<Uid, Arc<PodGuard>>>,
}

#[derive(Debug)]
struct Shared {
    dir: PathBuf,
    /// The directory with the kernel's statistics.
    kernel: PathBuf,
    clock: SharedClock,
    began: Monotonic,
    /// Held by the pod that is on trial.
    trial: Arc<AsyncMutex<()>>,
    /// By namespace: held by the one of its pods that waits for `trial`.
    queues: Mutex<BTreeMap<String, Arc<AsyncMutex<()>>>>,
}

impl Shared {
    /// Waits until no other pod is on trial. Namespaces take turns, however many pods each has.
    async fn turn(&self, namespace: String) -> OwnedMutexGuard<()> {
        let queue = Arc::clone(self.queues.lock().entry(namespace).or_default());
        let _first = queue.lock().await;
        Arc::clone(&self.trial).lock_owned().await
    }

    fn oom_kills(&self) -> Option<u64> {
        statistic(&self.kernel.join("vmstat"), "oom_kill")
    }

    fn resident_kib(&self) -> u64 {
        statistic(&self.kernel.join("self/status"), "VmRSS:").unwrap_or(0)
    }
}

/// The number after a name in a file of the kernel.
fn statistic(file: &Path, name: &str) -> Option<u64> {
    let text = fs::read_to_string(file).ok()?;
    text.split_whitespace().skip_while(|word| *word != name).nth(1)?.parse().ok()
}

impl CrashGuard {
    /// Reads what earlier agents have left. A file that cannot be read blames no pod.
    pub(crate) fn open(dir: PathBuf, kernel: &Path, clock: SharedClock) -> Self {
        let files = fs::read_dir(&dir).into_iter().flatten().flatten();
        let read = |file: fs::DirEntry| {
            if file.path().extension().is_some_and(|it| it == TEMPORARY) {
                drop(fs::remove_file(file.path()));
                return None;
            }
            let bytes = fs::read(file.path()).unwrap_or_default();
            let record: Record = serde_json::from_slice(&bytes).unwrap_or_default();
            Some((file.file_name().into_string().ok()?, record))
        };
        let records: Vec<_> = files.filter_map(read).collect();
        let (kernel, began) = (kernel.to_owned(), clock.now());
        let (trial, queues) = (Arc::default(), Mutex::default());
        let node = Arc::new(Shared { dir, kernel, clock, began, trial, queues });
        let guard = Self { node, pods: Mutex::default() };
        let oom_kills = guard.node.oom_kills();
        for (pod, mut record) in records {
            let pod = guard.of(&Uid::from_stored(&pod));
            record.count_death(oom_kills);
            pod.save(&record);
            pod.state.lock().record = record;
        }
        guard
    }

    /// The guard of a pod.
    pub(crate) fn of(&self, pod: &Uid) -> Arc<PodGuard> {
        let new = || {
            let (node, file) = (Arc::clone(&self.node), self.node.dir.join(pod.as_str()));
            Arc::new(PodGuard { node, file, state: Mutex::default(), work: AsyncMutex::default() })
        };
        Arc::clone(self.pods.lock().entry(pod.clone()).or_insert_with(new))
    }

    /// Removes the record of a pod that is gone.
    pub(crate) fn forget(&self, pod: &Uid) {
        let pod = self.pods.lock().remove(pod);
        if let Some(pod) = pod {
            pod.update(|state| *state = State::default());
        }
    }
}

/// Counts the deaths during the work on one pod.
#[derive(Debug)]
pub(crate) struct PodGuard {
    node: Arc<Shared>,
    file: PathBuf,
    state: Mutex<State>,
    /// The work in progress, which all operations of the pod share.
    work: AsyncMutex<Weak<Work>>,
}

#[derive(Debug, Default)]
struct State {
    record: Record,
    is_working: bool,
    /// This process has survived work on the pod.
    is_tried: bool,
}

/// Work on a pod. It ends when this is dropped.
#[derive(Debug)]
pub(crate) struct Work {
    pod: Arc<PodGuard>,
    _trial: Option<Task<()>>,
}

impl Work {
    /// Prolongs the start of a container that runs inside this process, for as long as that grows fast.
    pub(crate) async fn settle(self: Arc<Self>) {
        let node = &self.pod.node;
        if Arc::strong_count(&self) == 1 {
            self.pod.update_mark(|mark| {
                (mark.is_settling, mark.oom_kills) =
                    (true, mark.oom_kills.or_else(|| node.oom_kills()));
            });
        }
        loop {
            let before = node.resident_kib();
            node.clock.sleep(SETTLED.1).await;
            if node.resident_kib().saturating_sub(before) < SETTLED.0 {
                return;
            }
        }
    }
}

impl Drop for Work {
    fn drop(&mut self) {
        self.pod.update(|state| {
            (state.is_working, state.is_tried, state.record.mark) = (false, true, None);
        });
    }
}

impl PodGuard {
    /// If the pod is set aside at present: why, and what to do about it.
    pub(crate) fn set_aside(&self) -> Option<String> {
        let Record { deaths, is_final, .. } = self.state.lock().record;
        let next = match deaths {
            _ if is_final => format!(
                "Remove the cause, then delete the pod or give its annotation {RETRY} a new value"
            ),
            2.. if self.node.clock.now() < self.node.began + PAUSE => {
                format!("It tries once more {PAUSE:?} after its own start")
            }
            _ => return None,
        };
        Some(format!(
            "The node has died {deaths} times while it was working on this pod, so it neither starts \
             its containers nor updates its volumes. {next}"
        ))
    }

    /// Takes over the value of the annotation [`RETRY`]. A new one grants another trial.
    pub(crate) fn note_retry(&self, value: &str) {
        self.update(|State { record, .. }| {
            if record.retry != value {
                value.clone_into(&mut record.retry);
                (record.deaths, record.is_final) = (record.deaths.min(1), false);
            }
        });
    }

    /// Whether the pod is blamed for a death, although this process has survived work on it.
    pub(crate) fn awaits_acquittal(&self) -> bool {
        let state = self.state.lock();
        state.record.deaths > 0 && state.is_tried && !state.is_working
    }

    pub(crate) fn acquit(&self) {
        self.update(|State { record, .. }| (record.deaths, record.is_final) = (0, false));
    }

    /// Waits until work on the pod may begin. That is at once unless it is blamed for a death, and
    /// never if it is set aside until it is released.
    pub(crate) async fn begin(self: Arc<Self>, namespace: String) -> Arc<Work> {
        let Record { deaths, is_final, .. } = self.state.lock().record;
        if is_final {
            return std::future::pending().await;
        }
        if deaths > 0 {
            let delay = if deaths == 1 { TRIAL_DELAY } else { PAUSE };
            self.node.clock.sleep_until(self.node.began + delay).await;
        }
        let mut current = self.work.lock().await;
        if let Some(work) = current.upgrade() {
            self.update_mark(|mark| mark.is_settling = false);
            return work;
        }
        let turn = match deaths {
            0 => None,
            _ => Some(self.node.turn(namespace).await),
        };
        let oom_kills = turn.as_ref().and_then(|_| self.node.oom_kills());
        let mark = Mark { process: *PROCESS, oom_kills, ..Mark::default() };
        self.update(|state| (state.is_working, state.record.mark) = (true, Some(mark)));
        let trial = turn.map(|turn| {
            let (began, before) = (self.node.clock.now(), self.node.resident_kib());
            spawn(Arc::clone(&self).follow_trial(turn, mark, began, before))
        });
        let work = Arc::new(Work { pod: Arc::clone(&self), _trial: trial });
        *current = Arc::downgrade(&work);
        work
    }

    /// Keeps the mark of a trial up to date. `before` is the memory of the process when it `began`.
    async fn follow_trial(
        self: Arc<Self>,
        turn: OwnedMutexGuard<()>,
        mark: Mark,
        began: Monotonic,
        before: u64,
    ) {
        let mut turn = Some(turn);
        loop {
            self.node.clock.sleep(SAMPLE_INTERVAL).await;
            let has_grown = self.node.resident_kib().saturating_sub(before) >= GROWTH_KIB;
            let is_over = self.node.clock.now() - began >= TRIAL_LENGTH;
            self.update(|state| {
                let counts = state.is_working && (has_grown || !is_over);
                let mark = state.record.mark.unwrap_or(mark);
                state.record.mark = counts.then_some(Mark { has_grown, ..mark });
            });
            turn.take_if(|_| is_over);
        }
    }

    fn update_mark(&self, change: impl FnOnce(&mut Mark)) {
        self.update(|state| {
            if let Some(mark) = &mut state.record.mark {
                change(mark);
            }
        });
    }

    fn update(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.state.lock();
        let before = state.record.clone();
        change(&mut state);
        if state.record != before {
            self.save(&state.record);
        }
    }

    /// Writes or removes the pod's file. If that fails, the pod runs unguarded.
    fn save(&self, record: &Record) {
        let saved = if record.deaths == 0 && record.mark.is_none() {
            ignore_not_found(fs::remove_file(&self.file))
        } else {
            // Written in place, a death between truncating and writing would lose the count.
            let write = || OsDisk::replace_unsynced(&self.file, &serde_json::to_vec(record)?);
            write().or_else(|_| OsDisk::create_dir_unsynced(&self.node.dir).and_then(|()| write()))
        };
        if let Err(error) = saved {
            tracing::debug!(file = %self.file.display(), %error, "cannot record the work on a pod");
        }
    }
}

//! A model of the executor, the journal and the agent's restarts, for property tests.

use super::{
    Action, ContainerPlan, Decision, History, Notes, Observation, PodPlan, PodRecord,
    RestartBackOff, RestartPolicy, StopRequest, decide_with,
};
use quorate_executor::{ExitRecord, Observed, Started, TaskId};
use quorate_seams::Monotonic;
use quorate_types::Uid;
use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::time::Duration;

pub(crate) const WALL_MS: i64 = 1_767_225_600_000;

/// An event of the model.
#[derive(Clone, Debug)]
pub(super) enum Step {
    /// The agent decides, writes the journal and acts. If a number is given, it crashes before that
    /// action.
    Decide { dies_before: Option<usize> },
    /// The agent crashes between the decision and writing the journal.
    DieUnjournalled,
    /// The agent crashes after creating a run and before starting it.
    DieCreated,
    /// A running task of a container exits.
    Exit { container: usize, code: i32 },
    /// A requested stop takes effect.
    StopTakes { container: usize },
    /// The executor becomes unreachable, or reachable again.
    Cut(bool),
    /// The executor loses a task that was running.
    Lose { container: usize },
    /// The machine reboots, which ends all tasks.
    Reboot,
    /// Time passes.
    Pass(u64),
    /// The pod is to be deleted.
    Delete { grace: u64 },
}

#[derive(Debug)]
pub(super) struct World {
    pub(super) plan: PodPlan,
    pub(super) ephemeral: Vec<ContainerPlan>,
    pub(super) tasks: BTreeMap<TaskId, Observed>,
    pub(super) stopping: BTreeSet<TaskId>,
    pub(super) history: History,
    pub(super) journal: PodRecord,
    /// The part of the journal entry beside the record.
    pub(super) notes: Notes,
    pub(super) deleting: Option<Duration>,
    pub(super) released: bool,
    pub(super) cut: bool,
    pub(super) now: Monotonic,
    /// Runs that are known to have ended.
    pub(super) ended: BTreeSet<TaskId>,
}

pub(super) fn plan(restart: RestartPolicy, init: usize, main: usize) -> PodPlan {
    let named = |prefix: &str, count: usize| {
        (0..count)
            .map(|at| ContainerPlan { name: format!("{prefix}{at}"), ..ContainerPlan::default() })
            .collect()
    };
    PodPlan { restart, init: named("init", init), main: named("main", main), ..PodPlan::default() }
}

pub(crate) fn record() -> PodRecord {
    PodRecord {
        namespace: "default".into(),
        name: "web".into(),
        grace_seconds: 30,
        accepted_ms: WALL_MS,
        ..PodRecord::new(Uid::from_stored("pod-1"), "fake".into())
    }
}

pub(super) fn exit(code: i32) -> ExitRecord {
    ExitRecord::exited(code, WALL_MS, WALL_MS + 10)
}

pub(crate) fn started() -> Started {
    Started { started_ms: WALL_MS, pid: Some(7), external_id: "fake://7".into() }
}

fn is_running(task: &Observed) -> bool {
    matches!(task, Observed::Running(_))
}

impl World {
    pub(super) fn new(plan: PodPlan) -> Self {
        let mut history = History::new(record());
        history.notes.note_boot("I", &history.record);
        Self {
            plan,
            ephemeral: Vec::new(),
            tasks: BTreeMap::new(),
            stopping: BTreeSet::new(),
            journal: record(),
            notes: history.notes.clone(),
            history,
            deleting: None,
            released: false,
            cut: false,
            now: Monotonic::default(),
            ended: BTreeSet::new(),
        }
    }

    pub(super) fn observation(&self) -> Observation {
        let current = self.history.record.current_tasks();
        let all: BTreeSet<TaskId> = current.chain(self.tasks.keys().cloned()).collect();
        let see = |task: TaskId| {
            let observed = match self.cut {
                true => Observed::Unreachable("cut off".into()),
                false => self.tasks.get(&task).cloned().unwrap_or(Observed::Absent),
            };
            (task, observed)
        };
        Observation {
            tasks: all.into_iter().map(see).collect(),
            deleting: self.deleting,
            wall_ms: WALL_MS,
            ..Observation::default()
        }
    }

    pub(super) fn decide(&self) -> Decision {
        let back_off = RestartBackOff::default();
        let (plan, seen) = (&self.plan, self.observation());
        decide_with(plan, &self.ephemeral, &self.history, &seen, &back_off, self.now)
    }

    /// Applies an event. An error names the violated invariant.
    pub(super) fn happen(&mut self, step: &Step) -> Result<(), String> {
        match step {
            Step::Decide { dies_before } => return self.live(*dies_before),
            Step::DieUnjournalled => self.die(),
            Step::DieCreated => self.die_created(),
            Step::Exit { container, code } => {
                if let Some(task) = self.pick(*container, is_running) {
                    self.tasks.insert(task, Observed::Exited(exit(*code)));
                }
            }
            Step::StopTakes { container } => {
                if let Some(task) = self.pick(*container, is_running)
                    && self.stopping.contains(&task)
                {
                    self.tasks.insert(task, Observed::Exited(exit(143)));
                }
            }
            Step::Cut(cut) => self.cut = *cut,
            Step::Lose { container } => {
                let known = |task: &TaskId| {
                    let container = self.history.record.containers.get(&task.name);
                    container.is_some_and(|c| c.attempt == task.attempt && c.started.is_some())
                };
                if let Some(task) = self.pick(*container, |_| true).filter(known) {
                    self.tasks.remove(&task);
                    self.ended.insert(task);
                }
            }
            Step::Reboot => {
                self.tasks
                    .values_mut()
                    .filter(|it| !matches!(it, Observed::Exited(_)))
                    .for_each(|it| *it = Observed::Exited(exit(137)));
                self.stopping.clear();
                let next = format!("{}I", self.notes.boot);
                self.notes.note_boot(&next, &self.journal);
                self.die();
            }
            Step::Pass(ms) => self.now = self.now + Duration::from_millis(*ms),
            Step::Delete { grace } => self.deleting = Some(Duration::from_secs(*grace)),
        }
        Ok(())
    }

    fn pick(&self, container: usize, like: impl Fn(&Observed) -> bool) -> Option<TaskId> {
        let all = self.plan.containers().chain(&self.ephemeral);
        let names: Vec<&String> = all.map(|container| &container.name).collect();
        let name = names[container % names.len()];
        let mut tasks = self.tasks.iter();
        tasks.find(|(task, it)| task.name == *name && like(it)).map(|(task, _)| task.clone())
    }

    /// Writes the journal.
    fn write(&mut self) {
        self.journal.clone_from(&self.history.record);
        self.notes.clone_from(&self.history.notes);
    }

    fn live(&mut self, dies_before: Option<usize>) -> Result<(), String> {
        if self.released {
            return Ok(());
        }
        let decision = self.decide();
        self.history = decision.history;
        self.write();
        for (at, action) in decision.actions.into_iter().enumerate() {
            if dies_before == Some(at) {
                self.die();
                return Ok(());
            }
            self.act(action)?;
        }
        Ok(())
    }

    fn die_created(&mut self) {
        if self.released {
            return;
        }
        let decision = self.decide();
        (self.journal, self.notes) = (decision.history.record, decision.history.notes);
        for action in decision.actions {
            if let Action::Start(task) = action
                && !self.cut
            {
                self.tasks.entry(task).or_insert(Observed::Created);
            }
        }
        self.die();
    }

    /// The agent crashes. The next one reads the journal and the executor's tasks.
    fn die(&mut self) {
        let mut record = self.journal.clone();
        let found: Vec<TaskId> = self.tasks.keys().cloned().collect();
        record.raise_attempts(&found);
        let back_off = RestartBackOff::default();
        let history = History::from_record(record, &back_off, self.now, WALL_MS);
        let restarts = mem::take(&mut self.history.restarts);
        self.history = History { notes: self.notes.clone(), restarts, ..history };
    }

    fn act(&mut self, action: Action) -> Result<(), String> {
        match action {
            Action::Start(task) => self.start(task)?,
            Action::Stop(task, how) => {
                if self.cut {
                    return Err(format!("{task} is stopped although nothing is known of it"));
                }
                let at = self.now;
                self.history.note_stop(task.clone(), StopRequest { how, at });
                self.stopping.insert(task);
            }
            Action::Remove(task) => match self.tasks.remove(&task) {
                Some(Observed::Running(_)) => {
                    return Err(format!("{task} is removed while it runs"));
                }
                Some(Observed::Exited(_)) => {
                    self.ended.insert(task);
                }
                _ => {}
            },
            Action::Free if !self.tasks.is_empty() => {
                return Err(format!("freed with {:?} left", self.tasks));
            }
            Action::Free => self.history.note_freed(),
            Action::Release if !self.tasks.is_empty() || self.deleting.is_none() => {
                return Err(format!("released with {:?} left", self.tasks));
            }
            Action::Release => self.released = true,
        }
        Ok(())
    }

    fn start(&mut self, task: TaskId) -> Result<(), String> {
        if self.cut && self.tasks.contains_key(&task) {
            return Err(format!("{task} is started although nothing is known of it"));
        }
        if self.deleting.is_some() {
            return Err(format!("{task} is started although the pod is being deleted"));
        }
        if self.ended.contains(&task) {
            return Err(format!("{task} has run before"));
        }
        let alive = |(other, it): (&TaskId, &Observed)| {
            other.name == task.name && *other != task && !matches!(it, Observed::Exited(_))
        };
        if let Some((other, _)) = self.tasks.iter().find(|entry| alive(*entry)) {
            return Err(format!("{task} is started while {other} lives"));
        }
        if matches!(self.tasks.get(&task), Some(Observed::Exited(_))) {
            return Err(format!("{task} is started after its end"));
        }
        if !self.cut {
            self.tasks.insert(task, Observed::Running(started()));
        }
        Ok(())
    }

    /// Decides and acts until nothing is left to do. Fails if that takes too long, or if another
    /// decision differs.
    pub(super) fn settle(&mut self) -> Result<(), String> {
        for _ in 0..50 {
            let decision = self.decide();
            if decision.actions.is_empty() || self.released {
                self.history = decision.history;
                self.write();
                let again = self.decide();
                let same = again.history == self.history && again.actions.is_empty();
                return if same || self.released {
                    Ok(())
                } else {
                    Err(format!("not settled: {again:?}"))
                };
            }
            self.live(None)?;
        }
        Err("does not settle".to_owned())
    }
}

//! Runs the probes of one pod.

use super::attempts::Attempts;
use super::{Connector, ContainerProbes, Direct, Probe, ProbeKind, ProbeState, Subject, Verdict};
use crate::meter::Meter;
use quorate_executor::{SharedExecutor, TaskId};
use quorate_seams::{SharedClock, Task, spawn};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use tokio::sync::mpsc;

/// A change of a probe's result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProbeReport {
    /// The run that was probed.
    pub task: TaskId,
    /// The kind of probe.
    pub kind: ProbeKind,
    /// The new result.
    pub verdict: Verdict,
    /// Why the probe failed; empty after a success.
    pub message: String,
}

/// The health of one run, according to its probes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Health {
    /// The run has started: its startup probe has succeeded, or it has none.
    pub started: bool,
    /// The run can serve requests.
    pub ready: bool,
    /// Why the run has to be restarted, if it does.
    pub failed: Option<String>,
    /// Why the run is not ready.
    pub message: Option<String>,
}

#[derive(Debug)]
struct Run {
    task: TaskId,
    probes: ContainerProbes,
    health: Health,
    runners: Vec<(ProbeKind, Task<()>)>,
}

/// The probes of one pod's running containers. Dropping this stops them.
#[derive(Debug)]
pub struct ProbeSet {
    clock: SharedClock,
    executor: Option<SharedExecutor>,
    reports: mpsc::Sender<ProbeReport>,
    failures: Option<mpsc::Sender<ProbeReport>>,
    /// Gets the first of a series of successes that come with a warning, unless it is full.
    #[doc(hidden)]
    pub warnings: Option<mpsc::Sender<ProbeReport>>,
    runs: BTreeMap<String, Run>,
    #[doc(hidden)]
    pub counters: Option<Arc<dyn Meter>>,
    gate: Arc<dyn Connector>,
}

impl ProbeSet {
    /// A set without probes. Changes of results are sent to `reports`.
    #[must_use]
    pub fn new(
        clock: SharedClock,
        executor: Option<SharedExecutor>,
        reports: mpsc::Sender<ProbeReport>,
    ) -> Self {
        Self {
            clock,
            executor,
            reports,
            failures: None,
            warnings: None,
            counters: None,
            runs: BTreeMap::new(),
            gate: Arc::new(Direct),
        }
    }

    /// Makes the probes of further runs connect through this gate.
    #[doc(hidden)]
    pub fn set_gate(&mut self, gate: Arc<dyn Connector>) {
        self.gate = gate;
    }

    /// Also sends failures that users should see to this channel: the first failure after a
    /// success, and the one that changes the result. If the channel is full, they are dropped.
    #[must_use]
    pub fn report_failures(self, failures: mpsc::Sender<ProbeReport>) -> Self {
        Self { failures: Some(failures), ..self }
    }

    /// The health of a container's current run.
    #[must_use]
    pub fn health(&self, container: &str) -> Option<&Health> {
        self.runs.get(container).map(|run| &run.health)
    }

    /// Containers that have to be restarted.
    pub fn unhealthy(&self) -> impl Iterator<Item = &String> {
        self.runs.iter().filter(|(_, run)| run.health.failed.is_some()).map(|(name, _)| name)
    }

    /// Containers whose startup probe has not succeeded yet.
    pub fn unstarted(&self) -> impl Iterator<Item = &String> {
        self.runs.iter().filter(|(_, run)| !run.health.started).map(|(name, _)| name)
    }

    /// Starts to probe a run, unless it is being probed already. `before` is the run's health from
    /// before the agent started: a container that was ready stays ready until a probe fails.
    pub fn watch(&mut self, task: &TaskId, probes: &ContainerProbes, ip: IpAddr, before: Health) {
        if self.runs.get(&task.name).is_some_and(|run| run.task == *task) {
            return;
        }
        let started = probes.startup.is_none() || before.started;
        let ready = started && (probes.readiness.is_none() || before.ready);
        let health = Health { started, ready, failed: None, message: None };
        let runners = Vec::new();
        let mut run = Run { task: task.clone(), probes: probes.clone(), health, runners };
        match &probes.startup {
            Some(startup) if !started => {
                run.runners.push(self.runner(task, ProbeKind::Startup, startup, ip, None));
            }
            _ => run.runners = self.after_startup(task, probes, ip, ready),
        }
        self.runs.insert(task.name.clone(), run);
    }

    /// Stops probing the runs that do not fulfil the condition.
    pub fn retain(&mut self, running: impl Fn(&TaskId) -> bool) {
        self.runs.retain(|_, run| running(&run.task));
    }

    /// Stops all probes except readiness probes, because the pod is terminating.
    pub fn wind_down(&mut self) {
        for run in self.runs.values_mut() {
            run.runners.retain(|(kind, _)| *kind == ProbeKind::Readiness);
        }
    }

    /// Applies a change of a result. Results of earlier runs are ignored.
    pub fn note(&mut self, report: ProbeReport, ip: IpAddr) {
        let Some(run) = self.runs.get_mut(&report.task.name) else { return };
        if run.task != report.task {
            return;
        }
        let success = report.verdict == Verdict::Success;
        match report.kind {
            ProbeKind::Readiness => {
                run.health.ready = success;
                run.health.message = (!success).then_some(report.message);
            }
            ProbeKind::Liveness | ProbeKind::Startup if !success => {
                run.health.failed = Some(report.message);
                run.health.ready = false;
                run.runners.clear();
            }
            ProbeKind::Liveness => {}
            ProbeKind::Startup => {
                run.health.started = true;
                run.health.ready = run.probes.readiness.is_none();
                let probes = run.probes.clone();
                let runners = self.after_startup(&report.task, &probes, ip, false);
                if let Some(run) = self.runs.get_mut(&report.task.name) {
                    run.runners = runners;
                }
            }
        }
    }

    fn after_startup(
        &self,
        task: &TaskId,
        probes: &ContainerProbes,
        ip: IpAddr,
        ready: bool,
    ) -> Vec<(ProbeKind, Task<()>)> {
        let resumed = ready.then_some(Verdict::Success);
        let run = |kind, probe: &Option<Probe>, resumed| {
            Some(self.runner(task, kind, probe.as_ref()?, ip, resumed))
        };
        let readiness = run(ProbeKind::Readiness, &probes.readiness, resumed);
        readiness.into_iter().chain(run(ProbeKind::Liveness, &probes.liveness, None)).collect()
    }

    fn runner(
        &self,
        task: &TaskId,
        kind: ProbeKind,
        probe: &Probe,
        ip: IpAddr,
        resumed: Option<Verdict>,
    ) -> (ProbeKind, Task<()>) {
        let (task, probe) = (task.clone(), probe.clone());
        let subject = Subject { ip, task: task.clone(), executor: self.executor.clone() };
        let (clock, reports) = (self.clock.clone(), self.reports.clone());
        let (failures, gate) = (self.failures.clone(), self.gate.clone());
        let (counters, warnings) = (self.counters.clone(), self.warnings.clone());
        let running = spawn(async move {
            let mut state = resumed.map_or_else(ProbeState::default, ProbeState::resumed);
            let (mut attempts, mut has_warned) = (Attempts::default(), false);
            let mut lacks_result = false;
            clock.sleep(probe.initial_delay).await;
            loop {
                let answer = match attempts.next(&*gate, &probe, &subject, &clock).await {
                    Ok(answer) => answer,
                    Err(reason) => {
                        if !std::mem::replace(&mut lacks_result, true) {
                            tracing::warn!(%task, reason, "a check cannot be made, so its last result stays");
                        }
                        clock.sleep(probe.period).await;
                        continue;
                    }
                };
                lacks_result = false;
                if let Some(counters) = &counters {
                    counters.probed(&task, kind, answer.is_ok());
                }
                let before = state.verdict();
                let wait = state.answer(kind, &probe, answer.is_ok());
                let changed = state.verdict().filter(|now| Some(*now) != before);
                let (warning, message) = match answer {
                    Ok(warning) => (warning, None),
                    Err(error) => (None, Some(error.to_string())),
                };
                let report = |verdict, message: Option<String>| ProbeReport {
                    task: task.clone(),
                    kind,
                    verdict,
                    message: message.unwrap_or_default(),
                };
                if !std::mem::replace(&mut has_warned, warning.is_some())
                    && has_warned
                    && let Some(warnings) = &warnings
                {
                    let _ = warnings.try_send(report(Verdict::Success, warning));
                }
                if let Some(failures) = &failures
                    && message.is_some()
                    && (changed.is_some() || state.fails_anew())
                {
                    let _ = failures.try_send(report(Verdict::Failure, message.clone()));
                }
                if let Some(verdict) = changed {
                    if reports.send(report(verdict, message)).await.is_err() {
                        return;
                    }
                    if kind == ProbeKind::Startup {
                        return;
                    }
                }
                clock.sleep(wait).await;
            }
        });
        (kind, running)
    }
}

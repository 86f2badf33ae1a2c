//! Asks the members of the store for their reports, and puts a status together.

use super::monitor::Subject;
use super::report::Report;
use super::{Event, Status, diagnosis, instance_list, work};
use bytes::Bytes;
use futures::future::{join, join_all};
use quorate_embedded::remote::{CallErrorKind, SharedNetwork};
use quorate_embedded::unstable::MembershipView;
use quorate_seams::{Clock, timeout};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The request is empty, and the answer is a [`Report`].
const SERVICE: &str = "status";
/// How long a member, or the store, has to answer.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// What an instance has found out.
#[derive(Debug, Default)]
pub(super) struct Survey {
    pub(super) own: Report,
    /// By address.
    pub(super) others: BTreeMap<String, Result<Report, NoReport>>,
    /// How many milliseconds the clock of each instance that has answered is ahead of this one's, by name.
    pub(super) clocks: BTreeMap<String, i64>,
    /// The addresses of the leader and the voters, as this instance's heartbeats know them.
    pub(super) leader: Option<String>,
    pub(super) voters: Vec<String>,
    pub(super) wanted_voters: usize,
    /// Why this instance founds no cluster.
    pub(super) obstacle: Option<String>,
    /// Why it has failed.
    pub(super) failure: Option<String>,
    pub(super) findings: work::Findings,
}

/// Why there is no report.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum NoReport {
    /// It runs, but its release sends none that this one reads.
    OtherRelease,
    OtherSecret,
    /// With the reason.
    NoAnswer(String),
}

/// Answers until the result is dropped.
pub(super) fn serve(
    network: &SharedNetwork,
    subject: impl Fn() -> Option<Subject> + Send + Sync + 'static,
) -> quorate_embedded::remote::Registration {
    network.services().insert_unary(SERVICE, move |_| {
        let report = subject().map(|subject| Report::of(&subject));
        std::future::ready(Bytes::from(serde_json::json!(report).to_string()))
    })
}

pub(super) async fn status(subject: &Subject) -> Status {
    let (mut survey, mut work) = join(Survey::take(subject), work::Work::of(subject)).await;
    survey.findings = work.findings;
    let leader = survey.leader_report();
    for machine in &mut work.machines {
        machine.timer_error = leader.and_then(|it| it.timers.get(&machine.name)?.error.clone());
    }
    let reconcilers = leader.iter().flat_map(|it| &it.reconcilers).filter(|it| it.failing > 0);
    let stores = survey.reports().filter_map(|report| report.store.clone());
    let events = subject.event_log.events().into_iter();
    let instances = instance_list::instances(&survey);
    let mut status = Status {
        problems: Vec::new(),
        instance: subject.name.clone(),
        phase: subject.phase,
        cluster_id: survey.own.cluster.map(|id| format!("{id:x}")),
        leader: instance_list::leader(&survey, &instances),
        failure_tolerance: leader.and_then(Report::failure_tolerance),
        instances,
        store: stores.max_by_key(|store| (store.is_full, store.bytes)),
        placements: work.placements,
        workloads: work.workloads,
        machines: work.machines,
        reconcilers: reconcilers.cloned().collect(),
        events: events.map(|(time, text)| Event { time_ms: time.as_millis(), text }).collect(),
    };
    status.problems = diagnosis::problems(&status, &survey, &work.troubles);
    status
}

impl Survey {
    /// The reports of this cluster, and of instances that have none yet.
    pub(super) fn reports(&self) -> impl Iterator<Item = &Report> {
        let cluster = self.own.cluster;
        let others = self.others.values().flatten();
        let is_related = move |it: &&Report| it.cluster.zip(cluster).is_none_or(|(a, b)| a == b);
        std::iter::once(&self.own).chain(others.filter(is_related))
    }

    pub(super) fn leader_report(&self) -> Option<&Report> {
        self.reports().find(|report| report.is_leader)
    }

    async fn take(subject: &Subject) -> Self {
        let own = Report::of(subject);
        let clocks = BTreeMap::from([(own.name.clone(), 0)]);
        let mut survey = Self { own, clocks, failure: subject.failure.clone(), ..Self::default() };
        let Some(membership) = &subject.membership else {
            // The servers of a `Cluster` cannot ask each other.
            survey.leader.clone_from(&survey.own.follows);
            return survey;
        };
        survey.leader.clone_from(&membership.leader);
        survey.voters.clone_from(&membership.voters);
        survey.wanted_voters = membership.wanted_voters;
        survey.obstacle.clone_from(&membership.obstacle);

        let mut known: BTreeSet<_> = membership.voters.iter().cloned().collect();
        if known.is_empty() && survey.own.members.is_empty() {
            known.clone_from(&membership.contacts);
        }
        // The second round is for the members that only the answers have named.
        for _ in 0..2 {
            let members = survey.reports().flat_map(|report| &report.members);
            known.extend(members.map(|member| member.address.clone()));
            known.retain(|it| *it != survey.own.address && !survey.others.contains_key(it));
            let clock = &*subject.clock;
            let answers =
                join_all(known.iter().map(|address| ask(membership, clock, address))).await;
            for (address, answer) in known.iter().zip(answers) {
                if let Ok((report, ahead)) = &answer {
                    survey.clocks.insert(report.name.clone(), *ahead);
                }
                survey.others.insert(address.clone(), answer.map(|(report, _)| report));
            }
        }
        survey
    }
}

/// The name of the instance that answers at an address.
pub(crate) async fn name_at(subject: &Subject, address: &str) -> Option<String> {
    let (report, _) = ask(subject.membership.as_ref()?, &*subject.clock, address).await.ok()?;
    Some(report.name)
}

/// The report, and how far the sender's clock is ahead.
async fn ask(
    membership: &MembershipView,
    clock: &dyn Clock,
    address: &str,
) -> Result<(Report, i64), NoReport> {
    let answer =
        timeout(clock, ANSWER_TIMEOUT, membership.network.ask(address, SERVICE, Bytes::new()));
    let late =
        || NoReport::NoAnswer(format!("{address} does not answer within {ANSWER_TIMEOUT:?}"));
    let json = answer.await.ok_or_else(late)?.map_err(|error| match error.kind() {
        CallErrorKind::NoService => NoReport::OtherRelease,
        CallErrorKind::WrongSecret => NoReport::OtherSecret,
        _ => NoReport::NoAnswer(error.to_string()),
    })?;
    let report: Report = serde_json::from_slice(&json).map_err(|_| NoReport::OtherRelease)?;
    let ahead = report.time_ms.saturating_sub(clock.wall().as_millis());
    Ok((report, ahead))
}

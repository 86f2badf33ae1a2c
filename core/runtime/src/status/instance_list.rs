//! Joins what the reports say about each instance. Pure.

use super::report::Report;
use super::survey::{NoReport, Survey};
use super::{InstanceState, InstanceStatus, Phase, Role};
use std::collections::BTreeMap;

/// All instances that anybody knows of, sorted by name.
pub(super) fn instances(survey: &Survey) -> Vec<InstanceStatus> {
    let mut all = by_leases(survey);
    add_members(&mut all, survey);
    for report in survey.reports().filter(|report| !report.name.is_empty()) {
        add_answer(entry(&mut all, &report.name, &report.address), report);
    }
    for (address, answer) in &survey.others {
        if let Err(silence) = answer {
            add_silence(entry(&mut all, "", address), silence, survey.leader_report().is_some());
        }
    }
    all.sort_by(|a, b| a.name.cmp(&b.name));
    all
}

/// The leader may be of a release whose report cannot be read, or a server that cannot be asked. In memory, only the leader itself knows.
pub(super) fn leader(survey: &Survey, instances: &[InstanceStatus]) -> Option<String> {
    if let Some(report) = survey.leader_report() {
        return Some(report.name.clone());
    }
    let address = survey.leader.as_ref().filter(|address| **address != survey.own.address)?;
    if !matches!(survey.others.get(address), None | Some(Err(NoReport::OtherRelease))) {
        return None;
    }
    let mut known = survey.own.members.iter().chain(instances);
    known.find(|it| it.address == *address).map(|leader| leader.name.clone())
}

/// The instances of one view that is up to date if possible, and those whose end only others have seen.
fn by_leases(survey: &Survey) -> Vec<InstanceStatus> {
    let best = survey.reports().find(|report| report.is_current).unwrap_or(&survey.own);
    let mut by_name = BTreeMap::new();
    for report in survey.reports() {
        let gone = report.instances.iter().filter(|it| it.absent_seconds.is_some());
        by_name.extend(gone.map(|it| (&it.name, it.clone())));
    }
    for it in &best.instances {
        let is_known = best.is_current || it.absent_seconds.is_some();
        let state = if is_known { it.state } else { InstanceState::Unknown };
        by_name.insert(&it.name, InstanceStatus { state, ..it.clone() });
    }
    by_name.into_values().collect()
}

fn add_members(all: &mut Vec<InstanceStatus>, survey: &Survey) {
    let any_member = || survey.reports().find(|report| !report.members.is_empty());
    let Some(report) = survey.leader_report().or_else(any_member) else {
        for address in &survey.voters {
            entry(all, "", address).role = Some(Role::Voter);
        }
        return;
    };
    for member in &report.members {
        // The servers of a `Cluster` have other addresses as members.
        let has_successor = survey.wanted_voters > 0
            && member.state == InstanceState::Silent
            && all.iter().any(|it| {
                it.name == member.name
                    && it.address != member.address
                    && it.absent_seconds.is_none()
            });
        if has_successor {
            all.push(InstanceStatus { state: InstanceState::Lost, ..member.clone() });
            continue;
        }
        let instance = entry(all, &member.name, &member.address);
        instance.role = member.role;
        instance.lag = member.lag;
        let has_lease = instance.absent_seconds.is_none();
        if member.state == InstanceState::Silent && has_lease {
            instance.state = InstanceState::Silent;
            instance.absent_seconds = member.absent_seconds;
        } else if instance.state == InstanceState::Unknown {
            instance.state = member.state;
        }
    }
}

fn add_answer(instance: &mut InstanceStatus, report: &Report) {
    instance.name.clone_from(&report.name);
    instance.state = match (report.phase, instance.state) {
        (Phase::Starting, _) => InstanceState::Starting,
        (Phase::Running, InstanceState::Unknown) => InstanceState::Live,
        (Phase::Stopping, InstanceState::Unknown) => InstanceState::Draining,
        (_, state) => state,
    };
}

/// The leader knows better whether a member is there.
fn add_silence(instance: &mut InstanceStatus, silence: &NoReport, has_leader: bool) {
    instance.error = match silence {
        NoReport::OtherRelease => return,
        NoReport::OtherSecret => Some(format!("{} has another secret", instance.address)),
        NoReport::NoAnswer(reason) => Some(reason.clone()),
    };
    let has_lease = instance.absent_seconds.is_none();
    if instance.state == InstanceState::Unknown || !has_leader && has_lease {
        instance.state = InstanceState::Silent;
    }
}

/// Finds an instance, or adds it. A member has no name at first, and a seed that does not answer has none at all.
fn entry<'a>(
    all: &'a mut Vec<InstanceStatus>,
    name: &str,
    address: &str,
) -> &'a mut InstanceStatus {
    let is_nameless = |it: &InstanceStatus| name.is_empty() || it.name == it.address;
    let at_address =
        all.iter().enumerate().filter(|(_, it)| it.address == address && is_nameless(it));
    // Instances that are gone may have had the same address.
    let likeliest =
        at_address.max_by_key(|(_, it)| (it.role.is_some(), it.absent_seconds.is_none()));
    let found = all.iter().position(|it| it.name == name).or(likeliest.map(|(at, _)| at));
    let at = found.unwrap_or_else(|| {
        let name = if name.is_empty() { address } else { name }.to_owned();
        all.push(InstanceStatus { name, address: address.to_owned(), ..InstanceStatus::default() });
        all.len() - 1
    });
    &mut all[at]
}

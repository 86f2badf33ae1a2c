//! Decides whether an instance without a cluster may found one. This code is pure.
//!
//! The instances that answer at the seeds are the founders. Once all seeds answer, each founder durably promises to found
//! a cluster with exactly these. A founder that sees the same promise at all seeds enters that cluster for good.
//!
//! A founder promises only if it is permitted to, or if it sees that a promise includes it. So the permission spreads from any seed.
//!
//! A promise can be replaced, or a disk that is lost in between would block the others forever. But the new promise
//! includes every founder of the old one, except those at whose seed another instance answers now. So if any founder has
//! entered the old cluster and still has its disk, the new one needs its promise, and never gets it.

#[cfg(test)]
mod tests;

use super::protocol::Greeting;
use super::settings::is_loopback;
use super::state::{Founders, InstanceId, State};
use std::collections::BTreeMap;

/// What each seed has answered, or why it has not.
pub(super) type Answers = BTreeMap<String, Result<Greeting, String>>;

/// What an instance waits for.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Obstacle {
    #[error("{0} knows of a cluster, so this instance founds none, and waits for its leader")]
    ClusterExists(String),
    #[error(
        "no cluster is found. If there is none yet, run the command `found` (or `Instance::found`) with the address of one \
         instance, or set `founder` (QUORATE_FOUNDER) to the id of one, such as this one's, {0}"
    )]
    NoFounder(InstanceId),
    #[error("no cluster is found, and only the instance {0} may found one")]
    OtherFounder(InstanceId),
    #[error("no cluster is found, and founding one takes all seeds: {0}")]
    Unanswered(String),
    #[error(
        "no cluster is found. If this is the first start, run the command `found` (or `Instance::found`) with the address of \
         any seed, or set `may_found` (QUORATE_MAY_FOUND) for this start. If there was a cluster, its seeds have lost their \
         data: give them their volumes back, or restore a backup"
    )]
    NotPermitted,
    #[error("this instance is not one of the seeds, which have not founded the cluster yet")]
    NotASeed,
    #[error(
        "the seed {0} has not agreed to the same founders yet. If this lasts, give all seeds the same list of seeds"
    )]
    NotPromised(String),
    #[error(
        "this instance has promised to found a cluster with the seed {0}, which may have done so: start all seeds as \
         before"
    )]
    Promised(String),
    #[error("{0} and {1} have copies of one data directory: empty one of them")]
    Copied(String, String),
    #[error(
        "the seeds lead only to this instance, but none is its address, {0}, and on other machines they may lead \
         elsewhere: spell the seed like the address, or use `dns` for a name that stands for several instances"
    )]
    AmbiguousSeed(String),
    #[error(
        "this instance has run alone, and goes on once all seeds say that they have no other cluster: {0}"
    )]
    Unconfirmed(String),
    #[error(
        "this instance has run alone before, so it has a cluster of its own, and {0} has another. Clusters \
         never merge: empty the data directory of the one that you give up"
    )]
    TwoClusters(String),
}

impl Obstacle {
    /// Whether it ends by itself once the other instances run.
    pub(super) fn may_pass(&self) -> bool {
        matches!(
            self,
            Self::ClusterExists(_)
                | Self::OtherFounder(_)
                | Self::Unanswered(_)
                | Self::NotASeed
                | Self::NotPromised(_)
                | Self::Unconfirmed(_)
        )
    }

    /// A way out that loses data.
    pub(super) fn last_resort(&self) -> Option<&'static str> {
        match self {
            Self::ClusterExists(_) => Some(
                "If that cluster is gone for good, restore a backup, or stop all instances and empty their directories",
            ),
            Self::OtherFounder(_) => {
                Some("If that instance and its cluster are gone for good, restore a backup")
            }
            Self::Promised(_) => Some("Otherwise stop all seeds, and empty their directories"),
            _ => None,
        }
    }
}

/// Fails if the seeds could found a cluster, but nobody has permitted that.
pub(super) fn check_permission(state: &State, answers: &Answers) -> Result<(), Obstacle> {
    check_no_cluster(state, answers)?;
    founders(state.id, answers)?;
    let mut promises = answered(answers).map(|(_, it)| &it.founders).chain([&state.founders]);
    if promises.any(|it| it.0.contains_key(&state.id)) {
        Ok(())
    } else {
        Err(Obstacle::NotPermitted)
    }
}

/// The next state of an instance that founds together with all seeds.
pub(super) fn with_seeds(state: &State, answers: &Answers) -> Result<State, Obstacle> {
    check_no_cluster(state, answers)?;
    let founders = founders(state.id, answers)?;
    let mut next = state.clone();
    if founders == state.founders {
        if let Some((seed, _)) = answered(answers).find(|(_, it)| it.founders != founders) {
            return Err(Obstacle::NotPromised(seed.clone()));
        }
        next.found(founders);
        return Ok(next);
    }
    for (seed, id) in &state.seeds {
        if !founders.0.contains_key(id) && !answers.contains_key(seed) {
            return Err(Obstacle::Promised(seed.clone()));
        }
    }
    next.seeds = answered(answers).map(|(seed, it)| (seed.clone(), it.id)).collect();
    next.founders = founders;
    Ok(next)
}

/// The next state of an instance that was told to found alone.
pub(super) fn alone(state: &State, answers: &Answers) -> Result<State, Obstacle> {
    check_no_cluster(state, answers)?;
    if let Some((seed, _)) = state.seeds.iter().find(|(_, id)| **id != state.id) {
        return Err(Obstacle::Promised(seed.clone()));
    }
    // The seeds could found a second cluster without any instance that is not one of them.
    if !answers.is_empty() && answered(answers).all(|(_, it)| it.id != state.id) {
        return Err(Obstacle::NotASeed);
    }
    let mut next = state.clone();
    next.found(Founders([(state.id, state.as_founder.clone())].into()));
    Ok(next)
}

/// The next state of an instance that has run alone, and may have been given further seeds since.
///
/// An empty seed joins the first cluster that it hears of. So it must have heard of one, and the `referrals`, which are
/// the answers of its contacts, must show that this is no other.
pub(super) fn adopt_seeds(
    state: &State,
    answers: &Answers,
    referrals: &Answers,
) -> Result<State, Obstacle> {
    let has_another = |it: &Greeting| it.lineage.is_some() && it.lineage != state.lineage;
    let mut greetings = answered(answers).chain(answered(referrals));
    if let Some((address, _)) = greetings.find(|(_, it)| has_another(it)) {
        return Err(Obstacle::TwoClusters(address.clone()));
    }
    let mut all = answers.values().chain(referrals.values());
    if let Some(failure) = all.find_map(|it| it.as_ref().err()) {
        return Err(Obstacle::Unconfirmed(failure.clone()));
    }
    if let Some((seed, _)) = answered(answers).find(|(_, it)| !knows_a_cluster(it)) {
        return Err(Obstacle::Unconfirmed(format!("{seed} has not recorded this one yet")));
    }
    let mut next = state.clone();
    let others = answered(answers).filter(|(_, it)| it.id != state.id);
    next.seeds.extend(others.map(|(seed, it)| (seed.clone(), it.id)));
    Ok(next)
}

/// Takes note of another instance's cluster. One of its founders enters it at once, since its vote may be needed to elect
/// the first leader. All others join through the leader.
pub(super) fn learn(state: &mut State, other: &Greeting) {
    if other.founders.0.contains_key(&state.id) && other.lineage == Some(other.founders.lineage()) {
        // A greeting may arrive after its sender has lost its disk, and a new promise has left it out.
        if state.founders.0.contains_key(&other.id) {
            state.found(other.founders.clone());
        }
    } else if other.lineage.is_some() && state.contacts.is_empty() {
        state.contacts.insert(other.address.clone());
    }
}

fn knows_a_cluster(instance: &Greeting) -> bool {
    instance.lineage.is_some() || !instance.contacts.is_empty()
}

fn check_no_cluster(state: &State, answers: &Answers) -> Result<(), Obstacle> {
    let seed = answered(answers).find(|(_, it)| knows_a_cluster(it)).map(|(seed, _)| seed);
    match state.contacts.first().or(seed) {
        Some(address) => Err(Obstacle::ClusterExists(address.clone())),
        None => Ok(()),
    }
}

/// The instances at the seeds, if all of them answer and `own` is among them.
fn founders(own: InstanceId, answers: &Answers) -> Result<Founders, Obstacle> {
    if answers.is_empty() {
        return Err(Obstacle::NoFounder(own));
    }
    let failures: Vec<&str> =
        answers.values().filter_map(|it| Some(it.as_ref().err()?.as_str())).collect();
    if !failures.is_empty() {
        return Err(Obstacle::Unanswered(failures.join("; ")));
    }
    let mut instances = BTreeMap::new();
    for (_, greeting) in answered(answers) {
        if let Some(other) = instances.insert(greeting.id, greeting)
            && other.address != greeting.address
        {
            return Err(Obstacle::Copied(other.address.clone(), greeting.address.clone()));
        }
    }
    let address = &instances.get(&own).ok_or(Obstacle::NotASeed)?.address;
    if instances.len() == 1 && !answers.contains_key(address) && !is_loopback(address) {
        return Err(Obstacle::AmbiguousSeed(address.clone()));
    }
    Ok(Founders(instances.into_iter().map(|(id, it)| (id, it.as_founder.clone())).collect()))
}

fn answered(answers: &Answers) -> impl Iterator<Item = (&String, &Greeting)> {
    answers.iter().filter_map(|(seed, answer)| Some((seed, answer.as_ref().ok()?)))
}

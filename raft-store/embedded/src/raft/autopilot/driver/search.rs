//! What an instance does with greetings: it finds its leader, follows a restore, or founds the cluster.

use super::Driver;
use crate::Error;
use crate::raft::autopilot::context::Context;
use crate::raft::autopilot::founding::{self, Answers, Obstacle};
use crate::raft::autopilot::protocol::{CallError, Greeting};
use crate::raft::autopilot::state::Lineage;
use futures::future::join_all;
use quorate_seams::bug;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// For how many intervals a new instance listens before it promises or founds. This never permits founding; it only lets
/// a cluster whose seeds have all lost their disks prevent it.
const LISTEN_INTERVALS: u32 = 3;
/// How long the explicit step waits for the other seeds.
const SEEDS_TIMEOUT: Duration = Duration::from_secs(30);

impl Driver {
    pub(super) async fn read_greetings(&mut self) -> Result<(), Error> {
        let greetings = std::mem::take(&mut *self.context.inbox.lock());
        for greeting in greetings.into_values() {
            let Some(theirs) = greeting.lineage else { continue };
            match self.context.lineage() {
                None => {
                    self.context.update(|state| founding::learn(state, &greeting))?;
                    if self.context.state().contacts.is_empty() {
                        // The greeting is outdated, and must not be passed on as a sign of a cluster.
                        continue;
                    }
                    self.start_member().await?;
                }
                Some(own) if own == theirs => {}
                Some(own) if theirs.supersedes(own) => {
                    self.enter_lineage(theirs, &greeting.address).await?;
                }
                // The other instance learns of the restore from this one's greeting.
                Some(own) if own.supersedes(theirs) => continue,
                Some(own) => {
                    self.warn(format_args!(
                        "there are two clusters with one secret: this instance is in {:x}, and {} is in {:x}. Stop the \
                         instances of one of them, and empty their directories",
                        own.cluster.0, greeting.address, theirs.cluster.0
                    ));
                    continue;
                }
            }
            self.locate(greeting, theirs);
        }
        Ok(())
    }

    /// Takes note of where a member is, and whether it leads.
    fn locate(&mut self, greeting: Greeting, lineage: Lineage) {
        if greeting.names_leader() {
            self.followers.insert(greeting.address.clone(), lineage);
        }
        if greeting.is_leader || greeting.names_leader() {
            self.note_leader();
        }
        let Greeting { member: Some(id), address, is_leader, .. } = greeting else { return };
        self.context.sightings.lock().insert(id, address.clone());
        if is_leader {
            self.leader = Some((address.clone(), lineage));
        }
        if let Some(member) = self.context.member() {
            self.relocations.spawn(async move { member.consensus().follow(id, &address).await });
        }
    }

    /// Leaves a lineage that a restore has ended. An application that has used it must restart, because what it has read
    /// and been granted may no longer exist.
    async fn enter_lineage(&mut self, lineage: Lineage, address: &str) -> Result<(), Error> {
        self.context.update(|state| {
            state.lineage = Some(lineage);
            state.set_member(None);
            state.contacts.insert(address.to_owned());
        })?;
        if self.context.status.borrow().joined.is_some() {
            return Err(Error::Superseded { address: address.to_owned() });
        }
        tracing::warn!(
            "the cluster was restored or forced anew: this instance joins it through {address}"
        );
        self.leader = None;
        self.followers.clear();
        self.retire_member().await
    }

    /// Takes the next step towards a new cluster, if any is allowed.
    pub(super) async fn try_to_found(&mut self) -> Result<(), Error> {
        let context = Arc::clone(&self.context);
        let listen_until = self.last_contact + LISTEN_INTERVALS * context.interval();
        if context.has_fixed_port && context.clock().now() < listen_until {
            return Ok(());
        }
        context.founding_requests.lock().retain(|caller| !caller.is_closed());
        let is_asked = !context.founding_requests.lock().is_empty();
        if !is_asked {
            self.asked_since = None;
        }
        let asked_for = is_asked.then(|| {
            context.clock().now() - *self.asked_since.get_or_insert(context.clock().now())
        });
        let is_alone =
            context.own.founder == Some(context.id) || is_asked && context.own.seeds.is_empty();
        let is_told = is_asked || is_alone;
        if is_told {
            context.search().await;
        }
        let mut answers = ask_seeds(&context).await?;
        if bug("found-without-all") {
            answers.retain(|_, answer| answer.is_ok());
        }
        self.read_greetings().await?;
        if context.lineage().is_some() || self.leader.is_some() {
            return Ok(());
        }
        let next = match context.own.founder {
            Some(other) if other != context.id => Err(Obstacle::OtherFounder(other)),
            _ if is_alone => founding::alone(&context.state(), &answers),
            _ if is_asked || context.own.founds_unasked() => {
                founding::with_seeds(&context.state(), &answers)
            }
            _ => founding::check_permission(&context.state(), &answers)
                .and_then(|()| founding::with_seeds(&context.state(), &answers)),
        };
        match next {
            Ok(next) => {
                context.update(|state| *state = next)?;
                context.wake_driver.notify_one();
                if let Some(lineage) = context.lineage() {
                    tracing::info!("founded the cluster {:x}", lineage.cluster.0);
                }
                self.start_member().await?;
            }
            Err(obstacle) => {
                // The other seeds may still be starting, or the cluster is being founded through one of them.
                let is_early = !is_alone
                    && matches!(
                        obstacle,
                        Obstacle::Unanswered(_)
                            | Obstacle::NotPromised(_)
                            | Obstacle::ClusterExists(_)
                    );
                if asked_for.is_some_and(|time| !is_early || time >= SEEDS_TIMEOUT) {
                    self.answer_founding_requests(&Err(obstacle.to_string()));
                }
                self.log_obstacle(&obstacle);
            }
        }
        Ok(())
    }

    /// Waits until all seeds have said that they have no other cluster. Each of them may have run alone, too.
    pub(super) async fn meet_new_seeds(&mut self) -> Result<(), Error> {
        let context = Arc::clone(&self.context);
        loop {
            let answers = ask_seeds(&context).await?;
            let referrals = ask_referrals(&context, &answers).await;
            self.read_greetings().await?;
            if !context.state().has_run_alone() {
                return Ok(());
            }
            match founding::adopt_seeds(&context.state(), &answers, &referrals) {
                Ok(next) => return context.update(|state| *state = next),
                Err(obstacle @ Obstacle::TwoClusters(_)) => {
                    return Err(Error::Setting { field: "data_dir", reason: obstacle.to_string() });
                }
                Err(obstacle) => self.log_obstacle(&obstacle),
            }
            self.pause().await;
        }
    }

    pub(super) fn answer_founding_requests(&self, answer: &Result<Lineage, String>) {
        for caller in self.context.founding_requests.lock().drain(..) {
            // The caller may have given up.
            drop(caller.send(answer.clone()));
        }
    }
}

/// Fails if most seeds have another secret, because waiting would not help then.
async fn ask_seeds(context: &Context) -> Result<Answers, Error> {
    let seeds = &context.own.seeds;
    let answers = join_all(seeds.iter().map(|seed| context.greet(seed))).await;
    let refusals = answers.iter().filter(|it| it.as_ref().is_err_and(CallError::is_wrong_secret));
    if 2 * refusals.count() > seeds.len() {
        let reason = format!(
            "the seeds ({}) have another one: give all instances the same secret",
            seeds.join(", ")
        );
        return Err(Error::Setting { field: "secret", reason });
    }
    let answers = answers.into_iter().map(|it| it.map_err(|error| error.to_string()));
    Ok(seeds.iter().cloned().zip(answers).collect())
}

/// Greets the instances whose cluster a seed is about to join.
async fn ask_referrals(context: &Context, seeds: &Answers) -> Answers {
    let joining = seeds.values().flatten().filter(|seed| seed.lineage.is_none());
    let addresses: BTreeSet<&String> = joining.flat_map(|seed| &seed.contacts).collect();
    let answers = join_all(addresses.iter().map(|address| context.greet(address))).await;
    let answers = answers.into_iter().map(|it| it.map_err(|error| error.to_string()));
    addresses.into_iter().cloned().zip(answers).collect()
}

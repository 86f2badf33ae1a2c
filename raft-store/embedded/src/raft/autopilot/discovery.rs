//! Greets other instances. One without a leader does so to find it. The leader does so to be found: by a seed that has
//! lost its disk, and by the instances of another lineage.

use super::context::Context;
use super::protocol::{CallError, Greeting};
use super::settings::split;
use futures::StreamExt;
use futures::future::{join, join_all};
use futures::stream::FuturesUnordered;
use quorate_http::unstable::look_up_peer;
use quorate_seams::timeout;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::io::ErrorKind;

/// The most addresses that one search takes from DNS, and from referrals. Hundreds of instances that have lost their
/// leader must not all call each other.
const SAMPLE: usize = 12;
/// Once it has joined, an instance looks beyond seeds and voters in one of so many rounds.
const WIDE_ROUNDS: u64 = 5;

/// The answer from an address, or why there is none.
pub(super) type Answer = Result<Greeting, CallError>;

impl Context {
    /// Begins a round in every interval, however long earlier rounds wait for silent addresses.
    pub(super) async fn discover(&self) -> Infallible {
        let mut rounds = FuturesUnordered::new();
        let mut number = 0;
        loop {
            rounds.push(self.discovery_round(number));
            number += 1;
            let mut tick = self.clock().tick(self.interval());
            loop {
                tokio::select! {
                    biased;
                    Some(()) = rounds.next() => {}
                    () = &mut tick => break,
                    () = self.wake_discovery.notified() => break,
                }
            }
        }
    }

    async fn discovery_round(&self, number: u64) {
        let has_leader = self.status.borrow().leader.is_some();
        if self.leader().is_some() {
            self.greet_absent(self.own.seeds.clone()).await;
            if number.is_multiple_of(WIDE_ROUNDS) {
                self.greet_absent(self.resolve().await.unwrap_or_default()).await;
            }
        } else if !has_leader {
            // The next leader is almost always one of the voters, and each further address costs a connection.
            let voters = self.status.borrow().voters.clone();
            let answers = if voters.is_empty() || number.is_multiple_of(WIDE_ROUNDS) {
                self.search().await
            } else {
                let likely: BTreeSet<_> = voters.iter().chain(&self.own.seeds).collect();
                join_all(likely.into_iter().map(|it| self.greet(it))).await
            };
            *self.search_failures.lock() =
                answers.into_iter().filter_map(|it| Some(it.err()?.to_string())).collect();
        }
    }

    /// Greets the seeds, the contacts, some addresses from DNS, and some of those that they refer to.
    pub(super) async fn search(&self) -> Vec<Answer> {
        let mut known = self.contacts();
        known.extend(self.own.seeds.iter().cloned());
        let from_dns = async {
            match self.resolve().await {
                Ok(addresses) => self.greet_with_referrals(addresses.into_iter().collect()).await,
                Err(failure) => vec![Err(failure)],
            }
        };
        let (known, from_dns) = join(self.greet_with_referrals(known), from_dns).await;
        known.into_iter().chain(from_dns).collect()
    }

    async fn greet_with_referrals(&self, mut called: BTreeSet<String>) -> Vec<Answer> {
        let limit = called.len() + SAMPLE;
        let greet = |address: String| async move { self.greet(&address).await };
        let mut calls: FuturesUnordered<_> = called.iter().cloned().map(greet).collect();
        let mut answers = Vec::new();
        while let Some(answer) = calls.next().await {
            let referrals =
                answer.iter().flat_map(|it| it.contacts.difference(&called)).cloned().collect();
            for address in self.sample(referrals, limit - called.len()) {
                called.insert(address.clone());
                calls.push(greet(address));
            }
            answers.push(answer);
        }
        answers
    }

    async fn greet_absent(&self, mut addresses: Vec<String>) {
        let now = self.clock().now();
        addresses.retain(|it| {
            self.roster.lock().heard_at(it).is_none_or(|at| at + self.interval() < now)
        });
        join_all(addresses.iter().map(|it| self.greet(it))).await;
    }

    pub(super) async fn greet(&self, address: &str) -> Answer {
        if address == self.own.address {
            return Ok(self.greeting());
        }
        let answer = self.call(address, &self.greeting()).await;
        answer.inspect(|it| self.receive(it.clone()))
    }

    pub(super) fn greeting(&self) -> Greeting {
        let mut greeting = Greeting::new(self.state(), self.own.address.clone());
        greeting.member = self.member().map(|it| it.id());
        greeting.is_leader = self.leader().is_some();
        let leader = self.status.borrow().leader.clone();
        greeting.contacts = leader.map_or_else(|| self.contacts(), |leader| [leader].into());
        greeting
    }

    fn contacts(&self) -> BTreeSet<String> {
        let mut contacts = self.state().contacts;
        contacts.extend(self.sightings.lock().values().cloned());
        contacts
    }

    /// Passes the greeting of an instance that has a cluster to the driver.
    pub(super) fn receive(&self, greeting: Greeting) {
        if greeting.lineage.is_none() || greeting.address == self.own.address {
            return;
        }
        let is_leader = greeting.is_leader;
        self.inbox.lock().insert(greeting.address.clone(), greeting);
        if is_leader {
            self.wake_driver.notify_one();
        }
    }

    /// Some of the addresses of the DNS name.
    async fn resolve(&self) -> Result<Vec<String>, CallError> {
        let Some(name) = &self.own.dns else { return Ok(Vec::new()) };
        if self.port.is_none() {
            // A simulated network resolves names by itself.
            return Ok(vec![name.clone()]);
        }
        let (host, port) = split(name);
        let port = port.parse().unwrap_or_default();
        match timeout(self.clock(), 2 * self.call_timeout(), look_up_peer(host, port)).await {
            Some(Ok(found)) => {
                Ok(self.sample(found.iter().map(ToString::to_string).collect(), SAMPLE))
            }
            Some(Err(error)) => Err(CallError::Resolve(name.clone(), error)),
            None => Err(CallError::Resolve(name.clone(), ErrorKind::TimedOut.into())),
        }
    }

    fn sample(&self, mut addresses: Vec<String>, count: usize) -> Vec<String> {
        addresses.sort_by_cached_key(|_| self.settings.seams.random.next_u64());
        addresses.truncate(count);
        addresses
    }
}

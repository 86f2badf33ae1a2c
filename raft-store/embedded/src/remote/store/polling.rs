//! Keeps a long poll open at every voter, which is all the traffic at rest.
//!
//! A poll tests both directions, reports a new leader at once, and keeps a connection ready for failover.

use super::lag::Lag;
use super::link::Link;
use super::voters::{Contact, Voters};
use super::wire::{Answer, Call, Poll, Report, Request, Response};
use super::{REFERRAL, STORE};
use crate::remote::{CallErrorKind, Registration, too_old};
use prost::Message;
use quorate_seams::{Backoff, Task, spawn, timeout};
use quorate_store::Status;
use quorate_types::Revision;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// How long calls wait for a silent voter if that is their best chance.
const DOWN_AFTER: Duration = Duration::from_secs(5);
/// The shortest time between two polls of an address.
const MIN_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Clone)]
pub(super) struct Poller {
    pub(super) link: Arc<Link>,
    pub(super) voters: watch::Sender<Voters>,
    /// The time limit of a poll. A voter without news answers after a third of it.
    pub(super) silence: Duration,
}

impl Poller {
    /// Starts and stops polls as voters come and go, and publishes changes of leadership.
    pub(super) async fn run(self, status: watch::Sender<Status>) {
        let clock = &self.link.seams.clock;
        let mut changes = self.voters.subscribe();
        let mut polls: BTreeMap<String, Task<()>> = BTreeMap::new();
        let mut round = 0;
        let mut next_round = clock.sleep(2 * self.silence);
        loop {
            let addresses = changes.borrow_and_update().to_poll(round);
            let obsolete: Vec<_> =
                polls.extract_if(.., |address, _| !addresses.contains(address)).collect();
            for (address, poll) in obsolete {
                poll.stop().await;
                self.voters.send_if_modified(|voters| {
                    voters.lagging.remove(&address);
                    voters.contacts.remove(&address).is_some()
                });
            }
            for address in addresses {
                polls
                    .entry(address)
                    .or_insert_with_key(|address| spawn(self.clone().follow(address.clone())));
            }
            let now = self.link.status();
            status.send_if_modified(|known| {
                let before = std::mem::replace(known, now);
                before.leader != now.leader || before.term != now.term
            });
            tokio::select! {
                biased;
                _ = changes.changed() => {}
                () = &mut next_round, if now.leader.is_none() => {
                    round += 1;
                    next_round = clock.sleep(2 * self.silence);
                }
            }
        }
    }

    /// Polls one address, again and again.
    async fn follow(self, address: String) {
        let seams = &self.link.seams;
        let wait = self.silence / 3;
        let wait_millis = u32::try_from(wait.as_millis()).unwrap_or(u32::MAX);
        let backoff = Backoff { base: MIN_INTERVAL, limit: wait };
        let mut poll = Poll::default();
        let mut failures: u32 = 0;
        let mut silent_since = None;
        let mut lag = Lag::default();
        loop {
            let sent = seams.clock.now();
            let contact = match self.poll(&address, poll).await {
                Ok((contact, revision)) => {
                    silent_since = None;
                    let behind = lag.record(revision, self.link.seen(), seams.clock.now());
                    let lags = behind >= self.silence;
                    self.voters.send_if_modified(|voters| voters.record_lag(&address, lags));
                    contact
                }
                Err(reason) => {
                    let now = seams.clock.now();
                    if now - *silent_since.get_or_insert(now) < DOWN_AFTER {
                        Contact::Silent(reason)
                    } else {
                        Contact::Down(reason)
                    }
                }
            };
            let mut interval = MIN_INTERVAL;
            if let Contact::Member(report) = &contact {
                poll = Poll { leader: report.leader, term: report.term, wait_millis };
                failures = 0;
            } else {
                poll = Poll::default();
                failures = failures.saturating_add(1);
                interval = interval.max(backoff.delay(failures, seams.random.next_u64()));
            }
            self.voters.send_if_modified(|voters| voters.record(&address, contact));
            seams.clock.sleep_until(sent + interval).await;
        }
    }

    async fn poll(&self, address: &str, poll: Poll) -> Result<(Contact, Revision), String> {
        let contact = timeout(&*self.link.seams.clock, self.silence, self.ask(address, poll)).await;
        contact.ok_or_else(|| format!("{address} has not answered within {:?}", self.silence))?
    }

    async fn ask(&self, address: &str, poll: Poll) -> Result<(Contact, Revision), String> {
        let network = &self.link.network;
        let request = self.link.encode(Call::Poll(poll));
        let mut reply = network.ask(address, STORE, request.clone()).await;
        let is_referral =
            reply.as_ref().is_err_and(|error| error.kind() == CallErrorKind::NoService);
        if is_referral {
            reply = network.ask(address, REFERRAL, request).await;
        }
        let decoded = self.link.decode(reply.map_err(|error| error.to_string())?);
        let (answer, revision) = decoded.map_err(|error| format!("{address}: {error}"))?;
        let contact = match answer {
            Answer::Report(report) if is_referral => Contact::Referral(report.voters),
            Answer::Report(report) if !report.is_supported => return Err(too_old(address)),
            Answer::Report(report) => Contact::Member(report),
            Answer::OtherLineage(id) => Contact::OtherLineage(id.into()),
            other => return Err(format!("{address}: {}", other.into_error())),
        };
        Ok((contact, revision))
    }
}

/// Tells others where the voters are, so that any instance can be a seed.
pub(super) fn serve_referrals(link: &Link) -> Registration {
    let lineage = link.lineage.into();
    let voters = link.voters.clone();
    link.network.services().insert_unary(REFERRAL, move |request| {
        let answer = if Request::decode(request).is_ok_and(|request| request.lineage == lineage) {
            Answer::Report(Report {
                voters: voters.borrow().addresses.clone(),
                ..Report::default()
            })
        } else {
            Answer::OtherLineage(lineage)
        };
        let response = Response { answer: Some(answer), ..Response::default() };
        std::future::ready(response.encode_to_vec().into())
    })
}

//! The caller's side: finds an instance that answers, and turns to others if that cannot carry out a request.

use super::protocol::{END, Greeting, OUTPUT, Refusal, RefusalKind, Request, SERVICE};
use crate::maintenance::BackupSource;
use crate::{ClusterId, Error, Result, Secret};
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use quorate_embedded::remote::{CallError, CallErrorKind, Port, SharedNetwork};
use quorate_seams::sync::Mutex;
use quorate_seams::{Seams, timeout};
use quorate_store::Certainty;
use serde::de::DeserializeOwned;
use std::path::Path;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

/// How long an instance has for its greeting, with the connection.
const GREETING_TIMEOUT: Duration = Duration::from_secs(3);
/// The most instances that are greeted, or asked one after the other.
const MAX_CONTACTS: usize = 32;
const WRONG_SECRET: &str = "it has another secret";

/// Takes the output of a request. An error ends the request.
pub(crate) type Sink<'a> = &'a mut (dyn FnMut(&[u8]) -> Result<(), Refusal> + Send);

/// Sends an operator's requests to the instances of a cluster. The client listens on no port, and needs no leader.
#[derive(Debug)]
pub(crate) struct OperatorClient {
    pub(crate) network: SharedNetwork,
    pub(crate) seams: Seams,
    pub(crate) seeds: Vec<String>,
    /// The address and the answer of the instance that was last chosen.
    latest: Mutex<Option<(String, Greeting)>>,
}

impl OperatorClient {
    pub(crate) async fn open(seeds: Vec<String>, secret: &Secret) -> Result<Self> {
        for seed in &seeds {
            if seed.rsplit_once(':').is_none_or(|(_, port)| port.parse::<u16>().is_err()) {
                return Err(Error::setting("seeds", format!("expected host:port, found {seed:?}")));
            }
        }
        let seams = Seams::system();
        let network = Port::outbound(secret, &seams).await.map_err(Error::other)?;
        Ok(Self { network, seams, seeds, latest: Mutex::default() })
    }

    /// The instance that was last chosen, the seeds, and the others that it has named.
    pub(crate) fn contacts(&self) -> Vec<String> {
        let latest = self.latest.lock();
        let chosen = latest.iter().map(|(address, _)| address);
        let named = latest.iter().flat_map(|(_, it)| it.voters.iter().chain(it.instances.values()));
        let mut contacts = Vec::new();
        for address in chosen.chain(&self.seeds).chain(named) {
            if contacts.len() < MAX_CONTACTS && !contacts.contains(address) {
                contacts.push(address.clone());
            }
        }
        contacts
    }

    /// Chooses the first instance that is ready or, if none is, the one that has come furthest.
    pub(crate) async fn greet(&self) -> Result<Greeting> {
        let greet = async |address: String| (self.greet_at(&address).await, address);
        let mut answers: FuturesUnordered<_> = self.contacts().into_iter().map(greet).collect();
        let progress = |it: &Greeting| (it.unreadiness.is_none(), it.lineage, it.instances.len());
        let mut best: Option<(String, Greeting)> = None;
        let mut failures = Vec::new();
        while let Some((answer, address)) = answers.next().await {
            match answer {
                Ok(new) if best.as_ref().is_some_and(|(_, it)| progress(it) >= progress(&new)) => {}
                Ok(new) => best = Some((address, new)),
                Err(refusal) => failures.push((address, refusal.reason)),
            }
            if best.as_ref().is_some_and(|(_, greeting)| greeting.unreadiness.is_none()) {
                break;
            }
        }
        let (address, greeting) = best.ok_or_else(|| nobody_answers(failures))?;
        *self.latest.lock() = Some((address, greeting.clone()));
        Ok(greeting)
    }

    /// As [`OperatorClient::greet`], but it keeps the instance that was chosen while that is ready, and then calls no other.
    pub(crate) async fn refresh(&self) -> Result<Greeting> {
        let chosen = self.latest.lock().as_ref().map(|(address, _)| address.clone());
        if let Some(address) = chosen
            && let Ok(greeting) = self.greet_at(&address).await
            && greeting.unreadiness.is_none()
        {
            *self.latest.lock() = Some((address, greeting.clone()));
            return Ok(greeting);
        }
        self.greet().await
    }

    pub(crate) async fn greet_at(&self, address: &str) -> Result<Greeting, Refusal> {
        let greeting = self.ask_at(address, &Request::Greet);
        let late =
            || RefusalKind::Elsewhere.because(format!("no answer within {GREETING_TIMEOUT:?}"));
        timeout(&*self.seams.clock, GREETING_TIMEOUT, greeting).await.ok_or_else(late)?
    }

    pub(crate) async fn ask<T: DeserializeOwned>(&self, request: &Request) -> Result<T, Refusal> {
        decode(self.send(request, &mut |_| Ok(())).await?)
    }

    pub(crate) async fn ask_at<T: DeserializeOwned>(
        &self,
        address: &str,
        request: &Request,
    ) -> Result<T, Refusal> {
        decode(self.send_to(address, request, &mut |_| Ok(())).await?)
    }

    /// Asks only the instance of this name.
    #[cfg(feature = "cli")]
    pub(crate) async fn ask_instance<T: DeserializeOwned>(
        &self,
        name: &str,
        request: &Request,
    ) -> Result<T, Refusal> {
        let Greeting { name: chosen, mut instances, .. } = self.refresh().await?;
        // Through a forwarded port, its own address leads nowhere.
        if let Some(address) = self.contacts().into_iter().next() {
            instances.insert(chosen, address);
        }
        let Some(address) = instances.get(name) else {
            let live = Vec::from_iter(instances.keys());
            return Err(super::protocol::unknown("live instance", name, &live));
        };
        // A request has no time limit, so it goes only to an instance that has just answered.
        let greeting = self.greet_at(address).await?;
        if greeting.name != name {
            return Err(RefusalKind::Elsewhere.because("another instance has taken its address"));
        }
        self.ask_at(address, request).await
    }

    /// Asks one instance after the other, until one carries the request out or refuses it for all.
    pub(crate) async fn send(
        &self,
        request: &Request,
        output: Sink<'_>,
    ) -> Result<serde_json::Value, Refusal> {
        self.refresh().await?;
        let mut refusals = Vec::new();
        for (at, address) in self.contacts().iter().enumerate() {
            // A request has no time limit, so it goes only to an instance that has just answered.
            if at > 0 && self.greet_at(address).await.is_err() {
                continue;
            }
            let refusal = match self.send_to(address, request, output).await {
                Ok(answer) => return Ok(answer),
                Err(refusal) => refusal,
            };
            match refusal.kind {
                RefusalKind::Elsewhere | RefusalKind::NotHere => refusals.push(refusal),
                // An instance that is still ready has failed for a reason that the others share.
                RefusalKind::Transient
                    if request.is_repeatable() && !self.is_ready(address).await =>
                {
                    refusals.push(refusal);
                    if !self.greet().await.is_ok_and(|it| it.unreadiness.is_none()) {
                        break;
                    }
                }
                _ => return Err(refusal),
            }
        }
        let most_telling = refusals.into_iter().min_by_key(|it| it.kind == RefusalKind::Elsewhere);
        Err(most_telling.unwrap_or_else(|| RefusalKind::Elsewhere.because("no instance answers")))
    }

    /// Returns when the instance owns nothing.
    pub(crate) async fn drain(&self, name: &str) -> Result<(), Refusal> {
        let request = Request::Drain { instance: name.to_owned() };
        self.ask::<()>(&request).await?;
        // It may have placements that are not open on the instance that has answered.
        let own = self.latest.lock().as_ref().and_then(|(_, it)| it.instances.get(name).cloned());
        match own {
            Some(address) if self.is_ready(&address).await => self.ask_at(&address, &request).await,
            _ => Ok(()),
        }
    }

    /// Writes a backup to a new file, and counts the bytes that arrive.
    pub(crate) async fn backup(&self, file: &Path, received: &AtomicU64) -> Result<u64> {
        let Greeting { name, unreadiness, lineage, mut voters, .. } = self.greet().await?;
        if let Some(why) = unreadiness {
            let reason = format!("a backup needs a leader; {name}: {why}");
            return Err(quorate_store::Error::unavailable(reason).into());
        }
        let (cluster, _) = lineage.ok_or("there is no cluster yet")?;
        // Through a forwarded port, the voters' own addresses lead nowhere.
        if let Some(chosen) = self.contacts().into_iter().next() {
            voters.retain(|voter| *voter != chosen);
            voters.insert(0, chosen);
        }
        let Self { network, seams, .. } = self;
        let source =
            BackupSource { network: &**network, cluster: ClusterId(cluster), voters, seams };
        source.fetch(file, received).await
    }

    async fn is_ready(&self, address: &str) -> bool {
        self.greet_at(address).await.is_ok_and(|greeting| greeting.unreadiness.is_none())
    }

    async fn send_to(
        &self,
        address: &str,
        request: &Request,
        output: Sink<'_>,
    ) -> Result<serde_json::Value, Refusal> {
        let request = Bytes::from(serde_json::json!(request).to_string());
        let mut replies = self.network.call_for_application(address, SERVICE, request);
        while let Some(reply) = replies.next().await {
            match reply.map_err(|error| undelivered(&error))?.split_first() {
                Some((&OUTPUT, bytes)) => output(bytes)?,
                Some((&END, json)) => return serde_json::from_slice(json).map_err(unreadable)?,
                _ => {}
            }
        }
        Err(RefusalKind::Transient.because(format!("{address} has stopped before its answer")))
    }
}

fn decode<T: DeserializeOwned>(answer: serde_json::Value) -> Result<T, Refusal> {
    serde_json::from_value(answer).map_err(unreadable)
}

fn unreadable(error: serde_json::Error) -> Refusal {
    let reason = format!("this program cannot read the answer, and may be too old: {error}");
    RefusalKind::Failed.because(reason)
}

fn undelivered(error: &CallError) -> Refusal {
    match error.kind() {
        CallErrorKind::WrongSecret => RefusalKind::Elsewhere.because(WRONG_SECRET),
        CallErrorKind::NoService => RefusalKind::Elsewhere.because(
            "it takes no clients: it has stopped, or runs a release of Quorate older than 0.5",
        ),
        _ if error.certainty() == Certainty::DefinitelyNot => {
            let cause = std::error::Error::source(error).map(ToString::to_string);
            RefusalKind::Elsewhere.because(cause.unwrap_or_else(|| error.to_string()))
        }
        _ => RefusalKind::Transient.because(error.to_string()),
    }
}

/// Takes addresses, and why each has not answered.
fn nobody_answers(mut failures: Vec<(String, String)>) -> Error {
    failures.sort();
    if failures.iter().all(|(_, reason)| reason == WRONG_SECRET) {
        let addresses: Vec<_> = failures.into_iter().map(|(address, _)| address).collect();
        return Error::setting(
            "secret",
            format!("the instances at {} have another one", addresses.join(", ")),
        );
    }
    let reasons: Vec<_> =
        failures.iter().map(|(address, why)| format!("{address}: {why}")).collect();
    quorate_store::Error::unavailable(format!("no instance answers ({})", reasons.join("; ")))
        .into()
}

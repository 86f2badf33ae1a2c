//! `machine`: the cost of a state machine's command, in turn with that of a put of the same size.

use super::bench::{Bench, KEYS};
use super::in_process;
use super::load::{self, Client};
use super::table::Floor;
use super::wire::{Random, VALUE_BYTES, key};
use crate::Outcome;
use crate::usage::cpu_seconds;
use quorate_machine::{Machines, State, StateMachine};
use quorate_seams::Seams;
use quorate_store::{KeyRange, SharedStore, Txn, WatchRequest};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

const RATIO: &[Floor] = &[Floor::AtMost(1.2)];

/// Stores texts.
struct Texts;

#[derive(Serialize, Deserialize)]
struct Write {
    key: String,
    text: String,
    /// Whether the previous text is read, too.
    reads: bool,
}

impl StateMachine for Texts {
    const NAME: &'static str = "texts";
    type Command = Write;
    type Response = bool;
    type Rejection = String;
    type Value = String;

    fn apply(&self, state: &mut State<'_, String>, write: Write) -> Result<bool, String> {
        let existed = write.reads && state.get(&write.key).is_some();
        state.put(&write.key, &write.text);
        Ok(existed)
    }
}

/// What a writer sends.
#[derive(Clone, Copy)]
enum Request {
    Put,
    Command { reads: bool },
}

/// A writer with its own keys.
struct Writer {
    request: Request,
    store: SharedStore,
    texts: quorate_machine::Client<Texts>,
    key: u64,
    step: u64,
    random: Random,
}

impl Client for Writer {
    async fn once(&mut self) -> Outcome<()> {
        self.key = (self.key + self.step) % KEYS;
        let mut text = vec![0; VALUE_BYTES];
        self.random.fill(&mut text);
        text.iter_mut().for_each(|byte| *byte = b'a' + (*byte & 15));
        let (key, text) = (key(self.key), String::from_utf8(text)?);
        match self.request {
            Request::Put => drop(self.store.txn(Txn::put(key, text)).await?),
            Request::Command { reads } => {
                self.texts.execute(Write { key, text, reads }).await??;
            }
        }
        Ok(())
    }
}

pub(crate) async fn run(bench: &mut Bench) -> Outcome<()> {
    for (members, size) in [(1, "1 member"), (3, "3 members")] {
        for writers in [1, 256] {
            compare(bench, members, writers, &format!("{writers} writers, {size}")).await?;
        }
    }
    Ok(())
}

async fn compare(bench: &mut Bench, members: usize, writers: u64, setting: &str) -> Outcome<()> {
    let (dir, seams) = (tempfile::tempdir_in(&bench.options.dir)?, Seams::system());
    let mut machines = Machines::default();
    machines.add(Texts);
    // Nothing is compacted, because that would take time from the next measurement.
    let adapt = |options| machines.install(options).quota(1 << 40);
    let cluster = in_process::start_with(dir.path(), members, adapt).await?;
    let mut kept = Vec::new();
    for member in &cluster {
        // Every member of a control plane has watchers.
        let watch = member.store().watch(WatchRequest::new(KeyRange::prefix("/other/"))).await?;
        kept.push((machines.publish(member.core(), &seams).await?, watch));
    }
    let store = cluster[0].store();
    let texts = machines.client(Arc::clone(&store), Arc::new(cluster[0].core().clone()), &seams)?;
    let writer = |request, key| {
        let (store, texts, random) = (Arc::clone(&store), texts.clone(), Random::new(key + 1));
        Writer { request, store, texts, key, step: writers, random }
    };
    for _ in 0..bench.options.rounds {
        for (reads, name) in
            [(false, "command that writes"), (true, "command that reads and writes")]
        {
            let figure = format!("{name}, {setting}");
            bench.say(&figure);
            let clients = |request| (0..writers).map(|key| writer(request, key)).collect();
            let put = measure(bench, clients(Request::Put)).await?;
            let command = measure(bench, clients(Request::Command { reads })).await?;
            for (what, put, command) in [("time", put.0, command.0), ("CPU", put.1, command.1)] {
                bench.add(format!("{figure}: {what}"), "µs", &[], "ours", command);
                bench.add(format!("{figure}: {what} of a put"), "µs", &[], "ours", put);
                bench.add(format!("{figure}: {what}, ratio"), "x", RATIO, "ours", command / put);
            }
        }
    }
    drop(kept);
    for member in cluster {
        member.shutdown().await?;
    }
    Ok(())
}

/// Elapsed time and CPU time per operation, in microseconds.
async fn measure(bench: &Bench, writers: Vec<Writer>) -> Outcome<(f64, f64)> {
    let mut marks = Vec::new();
    let mark = || {
        marks.push(cpu_seconds(&[std::process::id()])?);
        Ok(())
    };
    let seen = load::run(writers, &bench.clock, bench.options.phases(), mark).await?;
    Ok((1e6 / seen.rate(), (marks[1] - marks[0]) * 1e6 / seen.operations()))
}

//! `machine`: the cost of a state machine's command, in turn with that of a put of the same size.

use super::data::{KEYS, VALUE_BYTES, key, value};
use super::{Options, in_process};
use crate::Outcome;
use crate::figure::{counted, print};
use quorate_machine::{Machines, State, StateMachine};
use quorate_seams::Seams;
use quorate_store::{KeyRange, Txn, WatchRequest};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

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

pub(super) async fn run(options: &Options) -> Outcome<()> {
    for writers in [1, 256] {
        for &members in &options.members {
            compare(options, writers, members.into()).await?;
        }
    }
    Ok(())
}

async fn compare(options: &Options, writers: u64, members: usize) -> Outcome<()> {
    let (dir, seams) = (tempfile::tempdir_in(&options.dir)?, Seams::system());
    let mut machines = Machines::default();
    machines.add(Texts);
    let cluster = in_process::start(dir.path(), members, |it| machines.install(it)).await?;
    let mut kept = Vec::new();
    for member in &cluster {
        // Every member of a control plane has watchers.
        let watch = member.store().watch(WatchRequest::new(KeyRange::prefix("/other/"))).await?;
        kept.push((machines.publish(member.core(), &seams).await?, watch));
    }
    let store = cluster[0].store();
    let texts = machines.client::<Texts>(
        Arc::clone(&store),
        Arc::new(cluster[0].core().clone()),
        &seams,
    )?;
    let (texts, load) = (Arc::new(texts), options.load(writers));
    let put = move |number: u64| {
        let store = Arc::clone(&store);
        async move { Ok(store.txn(Txn::put(key(number % KEYS), text()?)).await.map(drop)?) }
    };
    for (reads, name) in [(false, "writes"), (true, "reads and writes")] {
        let texts = Arc::clone(&texts);
        let command = move |number: u64| {
            let texts = Arc::clone(&texts);
            async move {
                let write = Write { key: key(number % KEYS), text: text()?, reads };
                texts.execute(write).await??;
                Ok(())
            }
        };
        let (mut time, mut cpu) = (Vec::new(), Vec::new());
        for _ in 0..options.rounds {
            let (put, command) = (load.run(put.clone()).await?, load.run(command.clone()).await?);
            time.push(put.per_second / command.per_second);
            cpu.push(command.cpu_us / put.cpu_us);
        }
        let name = format!(
            "command that {name}, {}, {}",
            counted(writers, "writer"),
            counted(members, "member")
        );
        print(format!("{name}: time"), "x a put", time);
        print(format!("{name}: CPU"), "x a put", cpu);
    }
    drop(kept);
    for member in cluster {
        member.shutdown().await?;
    }
    Ok(())
}

fn text() -> Outcome<String> {
    let letters = value(VALUE_BYTES).into_iter().map(|byte| b'a' + (byte & 15));
    Ok(String::from_utf8(letters.collect())?)
}

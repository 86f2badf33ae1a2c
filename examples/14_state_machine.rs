//! A state machine of the application on three members: the leader is killed, and every command is applied once.
//!
//! Shows: typed commands, responses and rejections; retries with a request id; a linearizable query.
//! Before: `02_three_members.rs`.

#![allow(clippy::print_stdout, reason = "an example speaks to a person")]

use quorate::Cluster;
use quorate::machine::{State, StateMachine};
use serde::{Deserialize, Serialize};
use std::error::Error;

/// The build minutes that each team has left.
struct Credits;

#[derive(Serialize, Deserialize)]
enum Command {
    Grant { team: String, minutes: u64 },
    Spend { team: String, minutes: u64 },
}

impl StateMachine for Credits {
    const NAME: &'static str = "credits";
    type Command = Command;
    type Response = u64;
    type Rejection = String;
    type Value = u64;

    // Runs on the leader; what it writes to the state is replicated.
    fn apply(&self, state: &mut State<'_, u64>, command: Command) -> Result<u64, String> {
        let (Command::Grant { team, .. } | Command::Spend { team, .. }) = &command;
        let has = state.get(team).unwrap_or(0);
        let left = match command {
            Command::Grant { minutes, .. } => has.saturating_add(minutes),
            Command::Spend { minutes, .. } => {
                has.checked_sub(minutes).ok_or_else(|| format!("{team} has only {has} minutes"))?
            }
        };
        state.put(team, &left);
        Ok(left)
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let dir = tempfile::tempdir()?;
    let builder = Cluster::builder().data_dir(dir.path()).members(3).bare();
    let cluster = builder.machine(Credits).start().await?;
    let credits = cluster.handle().machine::<Credits>()?;
    credits.execute(Command::Grant { team: "web".into(), minutes: 100 }).await??;

    let spend = || Command::Spend { team: "web".into(), minutes: 60 };
    let request = credits.request_id();
    println!("spent 60: {:?}", credits.execute_once(request, spend()).await?);

    let leader = cluster.leader().ok_or("nobody leads")?;
    cluster.kill_member(leader).await?;
    println!("killed the leader");

    // A caller that has lost the response asks again with the same id.
    println!("the same request: {:?}", credits.execute_once(request, spend()).await?);
    println!("another request: {:?}", credits.execute_once(credits.request_id(), spend()).await?);

    cluster.restart_member(leader).await?;
    println!("the member is back: {:?}", credits.list("").await?);
    cluster.shutdown().await?;
    Ok(())
}

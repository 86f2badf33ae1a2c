//! The time that a network namespace adds to the start of a pod: creating and connecting it.
//!
//! While the kernel deletes a network namespace, creating and connecting others is blocked. So all
//! of them are kept until the end.

use super::machine::Machine;
use super::{Rounds, WAIT_TIMEOUT, limited, print};
use crate::Outcome;
use std::process::Stdio;
use std::time::Instant;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, Command};

pub(super) async fn run(machine: &mut Machine, extent: Rounds) -> Outcome<()> {
    let (mut added, mut programs, mut pods) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..extent.rounds * 3 {
        // Compare with another kind of namespace, which costs almost nothing.
        let (with, one) = started("--net").await?;
        let (without, other) = started("--uts").await?;
        let pod = machine.pod("start").await?;
        added.push(with - without + pod.connected);
        programs.extend([one, other]);
        pods.push(pod);
    }
    print("a pod's own network: added to its start", "ms", added);
    Ok(())
}

/// Milliseconds until a program with a new namespace has started, and the program.
async fn started(own: &str) -> Outcome<(f64, Child)> {
    let begin = Instant::now();
    let mut program = Command::new("unshare");
    program.args([own, "cat"]).stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
    let mut program = program.spawn()?;
    let pipes = program.stdin.as_mut().zip(program.stdout.as_mut());
    let (input, output) = pipes.ok_or("a program has no input and output")?;
    let answered = limited(WAIT_TIMEOUT, async {
        input.write_all(b"?").await?;
        Ok(output.read_u8().await?)
    });
    answered.await.map_err(|error| format!("unshare {own} does not work: {error}"))?;
    Ok((begin.elapsed().as_secs_f64() * 1e3, program))
}

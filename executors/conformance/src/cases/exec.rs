//! Further commands in a running task (exec).

use crate::failure::{holds, same};
use crate::{Bench, Case, Failure, Need, Verdict};
use bytes::Bytes;
use futures::sink::SinkExt;
use futures::stream::StreamExt;
use quorate_executor::{Error, ExecConfig, ExecEvent, ExecSession, TaskConfig};
use std::time::Duration;

pub(super) const CASES: &[Case] = &[
    case!("exec.a_command_runs_and_its_end_is_told", runs, [Exec]),
    case!("exec.streams_are_apart", streams, [Exec]),
    case!("exec.every_byte_of_output_comes", every_byte, [Exec]),
    case!("exec.input_arrives_and_ends", input, [Exec]),
    case!("exec.without_input_it_ends_at_once", no_input, [Exec]),
    case!("exec.a_terminal_has_one_stream", terminal, [Exec]),
    case!("exec.it_runs_beside_the_task_and_leaves_it_alone", beside, [Exec]),
    case!("exec.its_output_is_not_in_the_log", not_logged, [Exec]),
    case!("exec.it_ends_with_its_task", ends, [Exec, Processes]),
    case!(
        "exec.a_timeout_kills_a_command_with_its_children_and_no_other",
        timeout,
        [ExecTimeouts, Processes]
    ),
    case!("exec.what_does_not_run_has_no_commands", ended, [Exec]),
    case!("exec.a_missing_program_is_told", missing, [Exec]),
    case!("exec.when_not_offered_it_is_unsupported", not_offered).without(Need::Exec),
];

/// The output of a command.
#[derive(Debug, Default, PartialEq)]
struct ExecOutput {
    stdout: Vec<u8>,
    stderr: Vec<u8>,
    code: Option<i32>,
}

fn command(b: &Bench<'_>, spec: &TaskConfig, steps: &[&str]) -> ExecConfig {
    let program = b.subject().program.to_string_lossy().into_owned();
    let token = spec.args.first().cloned();
    let steps = steps.iter().map(|step| (*step).to_owned());
    ExecConfig::new(std::iter::once(program).chain(token).chain(steps).collect())
}

async fn open(b: &Bench<'_>, spec: &TaskConfig, exec: &ExecConfig) -> Result<ExecSession, Failure> {
    b.executor().exec_task(&spec.id, exec).await.map_err(Failure::call("running a command"))
}

/// Reads a session until its end.
async fn listen(b: &Bench<'_>, mut session: ExecSession) -> Result<ExecOutput, Failure> {
    b.answer("the command ends", async {
        let mut said = ExecOutput::default();
        while let Some(event) = session.events.next().await {
            match event.map_err(Failure::call("listening to a command"))? {
                ExecEvent::Stdout(bytes) => said.stdout.extend_from_slice(&bytes),
                ExecEvent::Stderr(bytes) => said.stderr.extend_from_slice(&bytes),
                ExecEvent::Exited(code) => said.code = Some(code),
                other => return Err(Failure::differs("an event", "a known one", other)),
            }
        }
        Ok(said)
    })
    .await?
}

/// Runs a command to its end.
async fn ask(b: &Bench<'_>, spec: &TaskConfig, steps: &[&str]) -> Result<ExecOutput, Failure> {
    listen(b, open(b, spec, &command(b, spec, steps)).await?).await
}

async fn runs(b: &Bench<'_>) -> Verdict {
    let spec = b.running(&["out=up", "hang"]).await?;
    for code in [0, 3, 200] {
        let said = ask(b, &spec, &["out=hello", &format!("exit={code}")]).await?;
        let expected =
            ExecOutput { stdout: b"hello\n".to_vec(), code: Some(code), ..ExecOutput::default() };
        same("what it said", expected, said)?;
    }
    Ok(())
}

async fn streams(b: &Bench<'_>) -> Verdict {
    let spec = b.running(&["out=up", "hang"]).await?;
    let said = ask(b, &spec, &["out=one", "err=two", "part=three"]).await?;
    let (stdout, stderr) = (b"one\nthree".to_vec(), b"two\n".to_vec());
    same("what it said", ExecOutput { stdout, stderr, code: Some(0) }, said)
}

async fn every_byte(b: &Bench<'_>) -> Verdict {
    let spec = b.running(&["out=up", "hang"]).await?;
    let said = ask(b, &spec, &["bytes", "flood=200000", "lines=5000"]).await?;
    let lines: usize = (0..5000).map(|at| format!("line {at} of 5000\n").len()).sum();
    same("how many bytes it said", 256 + 200_000 + lines, said.stdout.len())?;
    same("its first bytes", (0..=255).collect::<Vec<u8>>(), said.stdout[..256].to_vec())
}

async fn input(b: &Bench<'_>) -> Verdict {
    let spec = b.running(&["out=up", "hang"]).await?;
    let mut exec = command(b, &spec, &["echo", "exit=5"]);
    exec.stdin = true;
    let mut session = open(b, &spec, &exec).await?;
    for piece in ["first ", "second\n"] {
        let sent = session.input.send(Bytes::from(piece)).await;
        sent.map_err(Failure::call("sending input"))?;
    }
    session.input.close().await.map_err(Failure::call("ending the input"))?;
    let said = listen(b, session).await?;
    let stdout = b"first second\nend of input\n".to_vec();
    same("what it said", ExecOutput { stdout, code: Some(5), ..ExecOutput::default() }, said)
}

async fn no_input(b: &Bench<'_>) -> Verdict {
    let spec = b.running(&["out=up", "hang"]).await?;
    same("what it said", b"end of input\n".to_vec(), ask(b, &spec, &["echo"]).await?.stdout)
}

async fn terminal(b: &Bench<'_>) -> Verdict {
    let spec = b.running(&["out=up", "hang"]).await?;
    let mut exec = command(b, &spec, &["out=one", "err=two", "exit=3"]);
    exec.tty = true;
    let said = listen(b, open(b, &spec, &exec).await?).await?;
    let stdout = b"one\r\ntwo\r\n".to_vec();
    same("what it said", ExecOutput { stdout, code: Some(3), ..ExecOutput::default() }, said)
}

async fn beside(b: &Bench<'_>) -> Verdict {
    let spec = b.running(&["out=up", "hang"]).await?;
    let before = b.observe(&spec.id).await;
    ask(b, &spec, &["exit=1"]).await?;
    same("the task", before, b.observe(&spec.id).await)
}

async fn not_logged(b: &Bench<'_>) -> Verdict {
    let spec = b.running(&["out=up", "hang"]).await?;
    ask(b, &spec, &["out=secret"]).await?;
    b.kill(&spec.id).await?;
    same("the task's output", vec!["up".to_owned()], b.texts(&spec)?)
}

async fn ends(b: &Bench<'_>) -> Verdict {
    let spec = b.running(&["out=up", "hang"]).await?;
    let mut session = open(b, &spec, &command(b, &spec, &["out=running", "hang"])).await?;
    let first = b.answer("the command says something", session.events.next()).await?;
    holds("it runs", matches!(first, Some(Ok(ExecEvent::Stdout(_)))), &first)?;
    b.kill(&spec.id).await?;
    b.no_process_left("after its end")
}

async fn timeout(b: &Bench<'_>) -> Verdict {
    let spec = b.running(&["out=up", "hang"]).await?;
    let mut left = open(b, &spec, &command(b, &spec, &["out=running", "hang"])).await?;
    b.answer("the command says something", left.events.next()).await?;
    let others = b.processes();
    drop(left);
    // A child in a session of its own, and an orphan.
    let mut exec =
        command(b, &spec, &["ignore=15", "spawn=setsid hang", "spawn=spawn=hang out=all", "hang"]);
    // The first one is killed while it starts. On a busy machine, further ones are, too.
    for millis in [0, 500, 2000, 8000, 16_000] {
        exec.timeout = Some(Duration::from_millis(millis));
        let said = listen(b, open(b, &spec, &exec).await?).await?;
        same("its exit code", Some(137), said.code)?;
        b.until("only the task and the command whose client has left run", async || {
            let now = b.processes();
            if now == others { Ok(()) } else { Err(format!("{now:?} instead of {others:?}")) }
        })
        .await?;
        if millis > 0 && !said.stdout.is_empty() {
            return Ok(());
        }
    }
    holds("it runs until its timeout", false, "no output")
}

async fn ended(b: &Bench<'_>) -> Verdict {
    let spec = b.new_task("main", &["exit=0"]);
    let answer = b.executor().exec_task(&spec.id, &command(b, &spec, &["exit=0"])).await;
    holds("an absent task has none", matches!(answer, Err(Error::Absent(_))), &answer)?;
    b.run_out(&spec).await?;
    let answer = b.executor().exec_task(&spec.id, &command(b, &spec, &["exit=0"])).await;
    holds("an ended task has none", answer.is_err(), &answer)
}

async fn missing(b: &Bench<'_>) -> Verdict {
    let spec = b.running(&["out=up", "hang"]).await?;
    let exec = ExecConfig::new(vec!["/nonexistent/program".into()]);
    let told = match b.executor().exec_task(&spec.id, &exec).await {
        Err(_) => true,
        Ok(session) => !matches!(listen(b, session).await, Ok(ExecOutput { code: Some(0), .. })),
    };
    holds("it does not succeed", told, "success")?;
    b.still_runs("the task runs on", &spec.id).await
}

async fn not_offered(b: &Bench<'_>) -> Verdict {
    let spec = b.running(&["out=up", "hang"]).await?;
    let answer = b.executor().exec_task(&spec.id, &command(b, &spec, &["exit=0"])).await;
    holds("it is unsupported", matches!(answer, Err(Error::Unsupported { .. })), &answer)
}

//! Sessions: commands with a terminal, processes that they leave running, and attaching to a main
//! process.

use crate::support::{Node, lines, pod, processes, token};
use bytes::Bytes;
use futures::sink::SinkExt;
use futures::stream::StreamExt;
use quorate_executor::{
    Console, Error, ExecConfig, ExecEvent, ExecSession, Executor, TaskConfig, TerminalSize,
};
use quorate_test_support::eventually;

pub(crate) fn shell(script: &str) -> ExecConfig {
    let command = ["sh", "-c", script].map(str::to_owned).to_vec();
    ExecConfig { command, ..ExecConfig::default() }
}

async fn say(session: &mut ExecSession, text: &str) {
    session.input.send(Bytes::copy_from_slice(text.as_bytes())).await.unwrap();
}

/// Reads output until it contains `wanted`. Returns all of it.
async fn hear(session: &mut ExecSession, wanted: &str) -> String {
    let mut heard = String::new();
    while !heard.contains(wanted) {
        match session.events.next().await {
            Some(Ok(ExecEvent::Stdout(bytes) | ExecEvent::Stderr(bytes))) => {
                heard.push_str(&String::from_utf8_lossy(&bytes));
            }
            other => panic!("{other:?} instead of {wanted:?} after {heard:?}"),
        }
    }
    heard
}

/// Returns the rest of the output, and the exit.
pub(crate) async fn rest(session: &mut ExecSession) -> (String, Option<Result<i32, Error>>) {
    let mut heard = String::new();
    loop {
        match session.events.next().await {
            Some(Ok(ExecEvent::Stdout(bytes) | ExecEvent::Stderr(bytes))) => {
                heard.push_str(&String::from_utf8_lossy(&bytes));
            }
            Some(Ok(ExecEvent::Exited(code))) => return (heard, Some(Ok(code))),
            Some(Err(error)) => return (heard, Some(Err(error))),
            _ => return (heard, None),
        }
    }
}

async fn running(node: &Node, console: Console, script: &str) -> TaskConfig {
    let mut spec = node.shell(&pod(), "main", script);
    spec.console = console;
    node.run(&spec).await;
    spec
}

/// A node with a task that only sleeps.
async fn sleeping() -> (Node, TaskConfig) {
    let node = Node::new();
    let spec = running(&node, Console::default(), "exec sleep 1000").await;
    (node, spec)
}

#[tokio::test]
async fn a_terminal_controls_its_command_and_has_a_size() {
    let (node, spec) = sleeping().await;
    let exec = ExecConfig { tty: true, stdin: true, ..shell("exec sh") };
    let mut session = node.executor.exec_task(&spec.id, &exec).await.unwrap();
    session.resize.send(TerminalSize { columns: 91, rows: 17 }).await.unwrap();
    say(&mut session, "stty size; echo $TERM; tty\n").await;
    let heard = hear(&mut session, "/dev/pts/").await;
    assert!(heard.contains("17 91\r\n") && heard.contains("xterm\r\n"), "{heard}");
    // An interrupt only reaches the command if the terminal is its controlling terminal.
    say(&mut session, "trap 'echo caught' INT; echo rea''dy\n").await;
    hear(&mut session, "ready\r\n").await;
    say(&mut session, "\u{3}\n").await;
    hear(&mut session, "caught\r\n").await;
    say(&mut session, "exit 7\n").await;
    assert!(matches!(rest(&mut session).await.1, Some(Ok(7))));
}

#[tokio::test]
async fn a_signal_is_reported_as_128_plus_its_number() {
    let (node, spec) = sleeping().await;
    let mut session =
        node.executor.exec_task(&spec.id, &shell("echo last; kill -TERM $$")).await.unwrap();
    let (heard, end) = rest(&mut session).await;
    assert!(heard == "last\n" && matches!(end, Some(Ok(143))), "{heard:?} {end:?}");
}

#[tokio::test]
async fn background_processes_of_an_exec_end_with_the_task() {
    let (node, spec) = sleeping().await;
    let token = token();
    let script = format!("sh -c 'while :; do sleep 1; done' {token} & echo begun");
    let mut session = node.executor.exec_task(&spec.id, &shell(&script)).await.unwrap();
    let (heard, end) = rest(&mut session).await;
    assert!(heard == "begun\n" && matches!(end, Some(Ok(0))), "{heard:?} {end:?}");
    assert!(!processes(&token).is_empty(), "it goes on although its command has ended");
    node.kill(&spec.id).await;
    assert!(processes(&token).is_empty(), "and ends with the task");
}

#[tokio::test]
async fn a_command_prints_on_after_its_client_has_left() {
    let ((node, spec), dir) = (sleeping().await, tempfile::tempdir().unwrap());
    let done = dir.path().join("done");
    // More than a pipe holds.
    let script = format!("seq 50000 && seq 50000 >&2 && touch {}", done.display());
    drop(node.executor.exec_task(&spec.id, &shell(&script)).await.unwrap());
    eventually("it has printed everything", async || done.exists()).await;
}

#[tokio::test]
async fn dropping_a_tty_session_hangs_up_its_command() {
    let (node, spec) = sleeping().await;
    let token = token();
    let exec = ExecConfig { tty: true, stdin: true, ..shell(&format!("echo up; cat; : {token}")) };
    let mut session = node.executor.exec_task(&spec.id, &exec).await.unwrap();
    hear(&mut session, "up").await;
    drop(session);
    eventually("the command is gone", async || processes(&token).is_empty()).await;
}

#[tokio::test]
async fn a_program_that_is_not_there_is_named() {
    let (node, spec) = sleeping().await;
    for program in ["no-such-program", "/no/such/program"] {
        let exec = ExecConfig { command: vec![program.to_owned()], ..ExecConfig::default() };
        match node.executor.exec_task(&spec.id, &exec).await {
            Err(Error::Start { command, .. }) => assert_eq!(command, program),
            other => panic!("{program}: {other:?}"),
        }
    }
    let text = node.executor.exec_task(&spec.id, &shell(&"x".repeat(200_000))).await.unwrap_err();
    assert!(text.to_string().contains("put it into a file"), "{text}");
}

#[tokio::test]
async fn stdin_once_belongs_to_the_first_client_and_closes_with_it() {
    let node = Node::new();
    let console = Console { stdin: true, stdin_once: true, tty: false };
    let script = "while read line; do echo \"got $line\"; echo \"saw $line\" >&2; done; echo over";
    let spec = running(&node, console, script).await;
    // A client without `stdin` leaves the input to others.
    drop(node.executor.attach(&spec.id, false).await.unwrap());
    let mut session = node.executor.attach(&spec.id, true).await.unwrap();
    say(&mut session, "one\n").await;
    hear(&mut session, "saw one\n").await;
    let mut second = node.executor.attach(&spec.id, true).await.unwrap();
    session.input.close().await.unwrap();
    let (heard, end) = rest(&mut session).await;
    assert!(heard.contains("over\n") && end.is_none(), "{heard:?} {end:?}");
    assert!(rest(&mut second).await.0.contains("over\n"), "everybody hears the same");
    assert!(node.exit(&spec.id).await.succeeded());
    assert_eq!(lines(&spec).len(), 3, "and the log has it all");
    assert!(node.executor.attach(&spec.id, true).await.is_err(), "there is nothing left to join");
}

#[tokio::test]
async fn the_attach_limit_keeps_the_shim_reachable_for_the_agent() {
    let (node, spec) = sleeping().await;
    let mut listening = Vec::new();
    let refused = loop {
        match node.executor.attach(&spec.id, false).await {
            Ok(session) => listening.push(session),
            Err(error) => break error.to_string(),
        }
    };
    assert!(refused.contains("sessions are attached to the pod already"), "{refused}");
    assert_eq!(node.kill(&spec.id).await.signal, Some(9));
}

#[tokio::test]
async fn a_task_with_a_terminal_is_talked_to_by_attaching() {
    let node = Node::new();
    let console = Console { stdin: true, stdin_once: true, tty: true };
    let spec = running(&node, console, "exec sh").await;
    for (columns, rows) in [(80, 24), (120, 40)] {
        // Disconnecting does not end the shell, so the next client finds the same one.
        let mut session = node.executor.attach(&spec.id, true).await.unwrap();
        session.resize.send(TerminalSize { columns, rows }).await.unwrap();
        say(&mut session, "stty size\n").await;
        hear(&mut session, &format!("{rows} {columns}\r\n")).await;
    }
    let mut session = node.executor.attach(&spec.id, true).await.unwrap();
    say(&mut session, "exit 5\n").await;
    rest(&mut session).await;
    assert_eq!(node.exit(&spec.id).await.code, Some(5));
}

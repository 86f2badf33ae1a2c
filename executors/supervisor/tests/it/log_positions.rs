//! Logs that are read in several parts.

use crate::machine::{Machine, shell, wait};
use futures::{StreamExt, TryStreamExt};
use quorate_supervisor::{LogChunk, LogOptions, LogPosition, Program, RestartPolicy, Supervisor};
use quorate_test_support::soon;
use std::io::ErrorKind;

async fn next_chunk(supervisor: &Supervisor, after: Option<LogPosition>) -> Option<LogChunk> {
    let mut chunks = supervisor.follow_log_chunks("app", after, LogOptions::default()).unwrap();
    soon(chunks.try_next()).await.unwrap()
}

#[tokio::test]
async fn a_reader_that_stops_after_each_chunk_gets_every_byte_once_across_rotations_and_a_restart()
{
    let machine = Machine::new();
    let supervisor = machine.start().await;
    let script = format!(
        "seq -f '%01000g' 12000; printf partial; test -e {0} || {{ touch {0}; exit 1; }}",
        machine.path("has-run").display()
    );
    supervisor
        .run("app", Program::new(shell(&script)).restart(RestartPolicy::OnFailure))
        .await
        .unwrap();
    let mut output = Vec::new();
    let mut position = None;
    while let Some(chunk) = next_chunk(&supervisor, position).await {
        output.extend_from_slice(&chunk.bytes);
        position = serde_json::from_str(&serde_json::to_string(&chunk.position).unwrap()).unwrap();
    }
    let run: String = (1..=12_000)
        .map(|number| format!("{number:01000}\n"))
        .chain(["partial".to_owned()])
        .collect();
    assert!(output == run.repeat(2).as_bytes(), "{} bytes", output.len());
    assert!(
        machine.files().iter().any(|file| file.ends_with("0.log.1")),
        "the log was not rotated"
    );
    assert_eq!(
        supervisor.log_chunks("app", position, LogOptions::default()).unwrap().count().await,
        0
    );
}

#[tokio::test]
async fn a_position_whose_output_has_been_deleted_is_refused() {
    let machine = Machine::new();
    let supervisor = machine.start().await;
    let go = machine.path("go");
    let script = format!(
        "echo first; until [ -e {} ]; do sleep 0.02; done; seq -f '%04000g' 14000",
        go.display()
    );
    supervisor
        .run("app", Program::new(shell(&script)).restart(RestartPolicy::Never))
        .await
        .unwrap();
    let first = next_chunk(&supervisor, None).await.unwrap();
    std::fs::write(go, "").unwrap();
    wait(&supervisor, "app", |status| status.state.has_ended()).await;
    let mut rest =
        supervisor.log_chunks("app", Some(first.position), LogOptions::default()).unwrap();
    assert_eq!(rest.try_next().await.unwrap_err().kind(), ErrorKind::NotFound);
}

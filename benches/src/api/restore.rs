//! From a backup of 100,000 objects and an empty directory to a ready API.

use super::process::{MiniKube, program};
use crate::Outcome;
use crate::figure::print;
use crate::http::Connection;
use std::net::SocketAddr;
use std::time::Instant;
use tokio::process::Command;

const READ_BUFFER_BYTES: usize = 1 << 16;
const OBJECTS: usize = 100_000;
const WRITERS: usize = 32;
const RESTORES: usize = 3;
const PATH: &str = "/api/v1/namespaces/default/configmaps";

pub(crate) async fn config_maps() -> Outcome<()> {
    let (server, dir) = (MiniKube::start()?, tempfile::tempdir()?);
    let (backup, data) = (dir.path().join("backup"), server.dir.path().join("data"));
    futures::future::try_join_all((0..WRITERS).map(|first| fill(server.address, first))).await?;
    run(Command::new(program()?).args(["store", "backup", "--data-dir"]).args([&data, &backup]))
        .await?;
    drop(server);
    let mut values = Vec::new();
    for _ in 0..RESTORES {
        let (empty, begin) = (tempfile::tempdir()?, Instant::now());
        let mut restore = Command::new(program()?);
        restore.arg("restore").arg(&backup).args(["dev", "--shared-network", "--data-dir"]);
        run(restore.arg(empty.path().join("data"))).await?;
        let server = MiniKube::start_in(empty)?;
        let mut connection = Connection::open(server.address, READ_BUFFER_BYTES).await?;
        connection.ask("GET", "/readyz", "").await?;
        connection.ask("GET", &format!("{PATH}/map-{}", OBJECTS - 1), "").await?;
        values.push(begin.elapsed().as_secs_f64());
    }
    print("from a backup of 100,000 ConfigMaps to a ready API", "s", values);
    Ok(())
}

/// Creates a share of the objects, each with about 1 KiB of data.
async fn fill(address: SocketAddr, first: usize) -> Outcome<()> {
    let mut connection = Connection::open(address, READ_BUFFER_BYTES).await?;
    for number in (first..OBJECTS).step_by(WRITERS) {
        let text = format!("{number:08}").repeat(128);
        let body = format!(
            r#"{{"apiVersion":"v1","kind":"ConfigMap","metadata":{{"name":"map-{number}"}},"data":{{"text":"{text}"}}}}"#
        );
        connection.ask("POST", PATH, &body).await?;
    }
    Ok(())
}

async fn run(command: &mut Command) -> Outcome<()> {
    let output = command.output().await?;
    match output.status.success() {
        true => Ok(()),
        false => Err(String::from_utf8_lossy(&output.stderr).into_owned().into()),
    }
}

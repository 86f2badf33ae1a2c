//! mini-kube: a Kubernetes cluster in one process or in many.
//!
//! It consists of the store, the controllers, the scheduler, nodes that run pods as plain
//! processes, the service proxy and the API server. `dev` runs all of it in one process and listens
//! on loopback without TLS or credentials, for experiments and tests. With `--tls`, and always as
//! `server`, it requires a certificate or a token, and RBAC applies.
//!
//! The program only parses arguments. The crate `quorate` does everything else.
//! `mini-kube --help` lists the commands.
//!
//! # Features
//!
//! - `wasm`: Also runs WebAssembly pods.
//! - `system-allocator`: Allocates with `malloc` instead of mimalloc, so that a heap profiler can be preloaded.

mod agent;
mod allocator;
mod arguments;
mod blobs;
mod certificate;
mod credentials;
mod dev;
mod doctor;
mod envtest;
mod maintenance;
mod rootless;
mod server;
mod status;
mod test_cluster;
mod token;
mod uninstall;

use arguments::{Command, Node, RestoreTarget, identity};
use quorate::agent::init::Signals;
use quorate::{Cluster, Result};
use quorate_metrics::{Progress, draw_progress};
use std::future::Future;
use std::net::IpAddr;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;
use tracing_subscriber::EnvFilter;

/// What is logged unless `RUST_LOG` says otherwise: errors, quorate's own warnings, and that values
/// are re-encrypted, which whoever replaces keys has to wait for.
const DEFAULT_LOG_FILTER: &str = "error,quorate=warn,quorate::encryption=info";

fn main() -> ExitCode {
    quorate::maybe_shim();
    quorate::maybe_wasm_worker();
    let words: Vec<_> = std::env::args_os().skip(1).collect();
    let mut command = Command::from_words(&words).unwrap_or_else(|error| error.exit());
    let asked = std::env::var("RUST_LOG").ok().filter(|asked| !asked.is_empty());
    let asked = asked.unwrap_or_else(|| DEFAULT_LOG_FILTER.to_owned());
    // Whoever names openraft wants to see what it says.
    let quiet = if asked.contains("openraft") { "" } else { quorate::member::LOG_DIRECTIVES };
    tracing_subscriber::fmt()
        .with_env_filter(EnvFilter::new(format!("{asked},{quiet}")))
        .with_writer(std::io::stderr)
        .init();
    let entered = rootless::enter(&mut command);
    quorate::run(async {
        let mut entered = entered?;
        tokio::select! {
            code = run(command) => code,
            Err(error) = rootless::serve(entered.as_mut()) => Err(error),
            never = allocator::return_free_pages() => match never {},
        }
    })
}

/// Runs a command, and prints its result.
async fn run(command: Command) -> Result<ExitCode> {
    let progress = draw_progress();
    let output = match command {
        Command::Test(options) => {
            drop(progress);
            return test_cluster::run(&options).await;
        }
        Command::Envtest(options) => envtest::install(&options),
        Command::EnvtestRun(options) => envtest::run(&options).await,
        Command::Help(text) => Ok(text),
        Command::Dev(options) => dev::run(&options).await.map(|()| String::new()),
        Command::Server(options) => server::run(&options).await.map(|()| String::new()),
        Command::Agent(options) => agent::run(&options).await.map(|()| String::new()),
        Command::StopPods { data_dir, docker } => {
            stop_pods(&data_dir, docker.as_deref(), Duration::MAX).await
        }
        Command::Status(options) => status::run(&options).await,
        Command::Doctor(options) => doctor::run(&options).await,
        Command::Uninstall(options) => uninstall::run(&options).await,
        Command::Token(options) => token::run(&options).await,
        Command::GenerateCredentials { dir } => credentials::generate(&dir),
        Command::Certificate(options) => certificate::run(&options).await,
        Command::Push(options) => blobs::push(&options).await,
        Command::Blob(options) => blobs::run(&options).await,
        Command::Member(options) => maintenance::member(&options).await,
        Command::Store(options) => maintenance::store(&options).await,
        Command::Restore { file, in_place, dry_run, target } => {
            restore(&file, &target, in_place, dry_run).await
        }
        Command::Salvage { file, data_dir } => {
            let report = Cluster::builder().data_dir(data_dir).offline().salvage(&file).await?;
            Ok(format!("{}: {report}\n", file.display()))
        }
        Command::ForceNewCluster(options) => {
            server::builder(&options)?.offline().force_new_cluster().await?;
            let next = "start it, and let others join";
            Ok(format!("{} is now the only member: {next}\n", options.name()))
        }
        Command::Completions { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut arguments::definition(), "mini-kube", &mut script);
            Ok(String::from_utf8_lossy(&script).into_owned())
        }
    }?;
    drop(progress);
    Ok(print(&output))
}

async fn stop_pods(data_dir: &Path, docker: Option<&Path>, max_grace: Duration) -> Result<String> {
    let _stopping = Progress::new("waiting for pods to end within their grace periods");
    let mut builder = Cluster::builder().data_dir(data_dir);
    if let Some(socket) = docker {
        builder = builder.docker(socket);
    }
    Ok(match builder.offline().stop_pods_within(max_grace).await? {
        1 => "stopped 1 pod\n".to_owned(),
        pods => format!("stopped {pods} pods\n"),
    })
}

async fn restore(
    backup: &Path,
    target: &RestoreTarget,
    in_place: bool,
    dry_run: bool,
) -> Result<String> {
    let _restoring = Progress::reading(format!("restoring {}", backup.display()), backup);
    let builder = match target {
        RestoreTarget::Dev(options) => dev::builder(options)?,
        RestoreTarget::Server(options) => server::builder(options)?,
    };
    if dry_run {
        let objects = builder.offline().check_backup(backup).await?.objects;
        return Ok(format!(
            "{} has {objects} objects and can be restored; nothing was changed\n",
            backup.display()
        ));
    }
    match in_place {
        true => builder.offline().restore_in_place(backup).await?,
        false => builder.offline().restore(backup).await?,
    };
    Ok(format!("restored {}: start the cluster with the same options\n", backup.display()))
}

/// Logs what is doubtful in the options of a node. `address` is the value of `--node-address`.
fn warn_about(node: &Node, address: Option<IpAddr>) {
    let foreign = address.and_then(|address| identity::foreign_address("--node-address", address));
    for warning in node.warnings().into_iter().chain(foreign) {
        tracing::warn!(target: "quorate", "{warning}");
    }
}

/// Names `--listen` in the error of a start that has failed because of it.
fn blame_listen(error: quorate::Error, address: IpAddr) -> quorate::Error {
    if error.to_string().contains(&address.to_string())
        && let Err(fault) = identity::check_listen(address)
    {
        return quorate::Error::other(fault.to_string());
    }
    error
}

/// The reason why pods share the machine's network although they could have their own; empty if
/// there is none.
fn network(cluster: &Cluster) -> String {
    let reason = cluster.shared_network();
    reason.map(|it| format!("pods share the machine's network: {it}\n")).unwrap_or_default()
}

/// Prints a message when something is running. It handles signals by then, so whoever reads the
/// message can stop it.
async fn announce<T>(running: impl Future<Output = T>, text: &str) -> T {
    let (ended, _) = tokio::join!(biased; running, async { print(text) });
    ended
}

/// Starts something again; `None` if a signal comes first. After a first run, signals no longer end the process by
/// themselves, and a start may wait for other servers.
async fn restart<T>(start: impl Future<Output = Result<T>>) -> Result<Option<T>> {
    let mut signals = Signals::listen()?;
    tokio::select! {
        started = start => started.map(Some),
        _ = signals.next() => Ok(None),
    }
}

fn print(text: &str) -> ExitCode {
    use std::io::Write;
    // Not `print!`, which panics if the reader has gone. Scripts wait for the text, so it is flushed.
    let mut stdout = std::io::stdout();
    match stdout.write_all(text.as_bytes()).and_then(|()| stdout.flush()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(_) => ExitCode::FAILURE,
    }
}

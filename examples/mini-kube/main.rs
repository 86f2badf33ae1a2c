//! mini-kube: a Kubernetes cluster in one process or in many.
//!
//! ```text
//! mini-kube dev --data-dir DIR [--port 8001] [--kubeconfig FILE] [--images DIR] [--agents 1] [--tls]
//! KUBECONFIG=DIR/kubeconfig kubectl get nodes
//!
//! mini-kube server --data-dir A --name a --listen 127.0.0.1:6443 --peers a=127.0.0.1:2380,b=…,c=…
//! mini-kube agent --server https://127.0.0.1:6443 --name node-1 --token-file A/join-token
//!
//! mini-kube stop-pods --data-dir DIR
//! ```
//!
//! It consists of the store, the controllers, the scheduler, nodes that run pods as plain
//! processes, the service proxy and the API server. `dev` runs all of it in one process and listens
//! on loopback without TLS or credentials, for experiments and tests. With `--tls`, and always as
//! `server`, it requires a certificate or a token, and RBAC applies.
//!
//! The program only parses arguments. The crate `quorate` does everything else.

mod agent;
mod arguments;
mod dev;
mod server;
mod stop_pods;
mod token;
mod upkeep;

use arguments::Command;
use quorate::Cluster;
use quorate_metrics::{Progress, show_progress};
use std::future::Future;
use std::path::Path;
use std::process::ExitCode;
use tracing_subscriber::EnvFilter;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// What is logged unless `RUST_LOG` says otherwise: errors, quorate's own warnings, and that values
/// are re-encrypted, which whoever replaces keys has to wait for.
const LOG: &str = "error,quorate=warn,quorate::encryption=info";

#[quorate::main]
async fn main() -> quorate::Result<ExitCode> {
    let asked = std::env::var("RUST_LOG").ok().filter(|asked| !asked.is_empty());
    let asked = asked.unwrap_or_else(|| LOG.to_owned());
    // Whoever names openraft wants to see what it says.
    let quiet = if asked.contains("openraft") { "" } else { quorate::member::LOG_DIRECTIVES };
    tracing_subscriber::fmt()
        .with_env_filter(EnvFilter::new(format!("{asked},{quiet}")))
        .with_writer(std::io::stderr)
        .init();
    let _shown = show_progress();
    match Command::parse(std::env::args().skip(1)) {
        Ok(Command::Help(text)) => return Ok(print(&text)),
        Ok(Command::Dev(options)) => dev::run(&options).await?,
        Ok(Command::Server(options)) => server::run(&options).await?,
        Ok(Command::Agent(options)) => agent::run(&options).await?,
        Ok(Command::StopPods(options)) => return stop_pods::run(&options).await,
        Ok(Command::Token(options)) => return token::run(&options).await,
        Ok(Command::Upkeep(options)) => return upkeep::run(&options).await,
        Ok(Command::RestoreDev(backup, options)) => {
            let _restoring = restoring(&backup);
            dev::builder(&options)?.restore(&backup).await?;
            return Ok(print(&restored(&backup)));
        }
        Ok(Command::ForceNewCluster(options)) => {
            server::builder(&options)?.force_new_cluster().await?;
            let text = format!(
                "{} is now the only member: start it, and add others with 'mini-kube member \
                 add'\n",
                options.name
            );
            return Ok(print(&text));
        }
        Ok(Command::RestoreServer(backup, options)) => {
            let _restoring = restoring(&backup);
            server::builder(&options)?.restore(&backup).await?;
            return Ok(print(&restored(&backup)));
        }
        Err(error) => return Ok(complain(&error)),
    }
    Ok(ExitCode::SUCCESS)
}

fn restoring(backup: &Path) -> Progress {
    Progress::reading(format!("restoring {}", backup.display()), backup)
}

fn restored(backup: &Path) -> String {
    format!("restored {}: start the cluster with the same options\n", backup.display())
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

#[allow(clippy::print_stdout, reason = "the program's output, which scripts wait for")]
fn print(text: &str) -> ExitCode {
    use std::io::Write;
    print!("{text}");
    // Otherwise, the text would stay in the buffer if the output is a pipe.
    match std::io::stdout().flush() {
        Ok(()) => ExitCode::SUCCESS,
        Err(_) => ExitCode::FAILURE,
    }
}

#[allow(clippy::print_stderr, reason = "the program's errors")]
fn complain(error: &str) -> ExitCode {
    eprintln!("mini-kube: {error}");
    ExitCode::from(2)
}

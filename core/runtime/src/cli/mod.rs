//! The operator's commands, as subcommands that an application adds to its own. The program `quoratectl` has the same ones, except for
//! `restore` and `force-new-cluster`, which need the application's machines and its data directory.
//!
//! ```no_run
//! use clap::Parser;
//! use quorate_runtime::{Instance, cli};
//! use std::process::ExitCode;
//!
//! #[derive(Parser)]
//! struct Arguments {
//!     #[command(subcommand)]
//!     command: Option<cli::Command>,
//! }
//!
//! #[tokio::main]
//! async fn main() -> quorate_runtime::Result<ExitCode> {
//!     let builder = Instance::from_env()?;
//!     if let Some(command) = Arguments::parse().command {
//!         return Ok(command.run(builder).await);
//!     }
//!     builder.start().await?.run_until_signal().await?;
//!     Ok(ExitCode::SUCCESS)
//! }
//! ```

#[cfg(feature = "raft")]
mod application;
mod arguments;
mod columns;
mod dry_run;
mod instances;
mod items;
mod machines;
mod rows;
mod status;
mod terminal;
mod workloads;

#[cfg(feature = "raft")]
pub use application::Command;

use crate::Secret;
use crate::client::Access;
use crate::operator::OperatorClient;
use arguments::{Action, Options};
use clap::Parser;
use clap::error::{ContextKind, ContextValue};
use std::process::ExitCode;
use terminal::{Exit, Outcome, Terminal};

const IN_APPLICATION: &str = "`restore` and `force-new-cluster` are commands of the application's own program, since they need its machines.";

/// Operates any cluster that is built on quorate-runtime.
#[derive(Debug, Parser)]
#[command(name = "quoratectl", version, after_help = format!("{IN_APPLICATION}\n\n{}", arguments::EXIT_CODES))]
struct Standalone {
    #[command(flatten)]
    options: Options,
    #[command(subcommand)]
    action: Action,
}

/// The program `quoratectl`.
#[doc(hidden)]
pub async fn main() -> ExitCode {
    let Standalone { options, action } = Standalone::try_parse().unwrap_or_else(|mut error| {
        let unknown = error.get(ContextKind::InvalidSubcommand).map(ToString::to_string);
        if unknown.is_some_and(|name| name == "restore" || name == "force-new-cluster") {
            error.insert(
                ContextKind::Suggested,
                ContextValue::StyledStrs(vec![IN_APPLICATION.into()]),
            );
        }
        error.exit()
    });
    let terminal = Terminal::new(&options);
    let outcome = async { run(action, &options, Access::from_env()?, &terminal).await };
    terminal.finish(outcome.await)
}

/// What the commands that talk to a cluster share.
struct Session<'a> {
    operator: OperatorClient,
    terminal: &'a Terminal,
    /// The address of the instance that `ready` and `found` mean, if there is just one.
    own: Option<String>,
}

async fn run(
    action: Action,
    options: &Options,
    mut access: Access,
    terminal: &Terminal,
) -> Outcome {
    if !options.seeds.is_empty() {
        access =
            Access { seeds: options.seeds.clone(), secret: access.secret, ..Access::default() };
    }
    if let Some(file) = &options.secret_file {
        access.secret = Some(Secret::read(file).map_err(crate::Error::from)?);
    }
    if let Action::Ready { address: Some(address) } | Action::Found { address: Some(address) } =
        &action
    {
        access.address = Some(address.clone());
    }
    let only_seed = if access.seeds.len() == 1 { access.seeds.first() } else { None };
    let own = access.address.as_ref().or(only_seed).cloned();
    let session = Session { operator: access.open().await?, terminal, own };
    match action {
        Action::Status => return session.status().await,
        Action::Ready { .. } => return session.ready().await,
        Action::Events => session.events().await?,
        Action::Owners(arguments) => session.owners(arguments).await?,
        Action::Explain(item) => session.explain(item).await?,
        Action::Pin { item, instances } => session.pin(item, instances).await?,
        Action::Unpin(item) => session.unpin(item).await?,
        Action::Drain { instance } => session.drain(&instance).await?,
        Action::Undrain { instance } => session.undrain(instance).await?,
        Action::Remove { instance, confirmation } => session.remove(instance, confirmation).await?,
        Action::Found { .. } => session.found().await?,
        Action::Backup { file } => session.backup(&file).await?,
        Action::Versions { change } => session.versions(change).await?,
        Action::ResetTime { machine, confirmation } => {
            session.reset_time(machine, confirmation).await?;
        }
        Action::Tables => session.tables().await?,
        Action::Rows(action) => session.rows(action).await?,
        Action::Workloads { workload } => session.workloads(workload).await?,
        Action::Logs(arguments) => session.logs(arguments).await?,
    }
    Ok(Exit::Success)
}

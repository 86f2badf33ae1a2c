//! The commands within an application, which has those of recovery besides.

use super::arguments::{Action, Confirmation, Options};
use super::terminal::{Exit, Outcome, Terminal};
use crate::InstanceBuilder;
use clap::error::ErrorKind;
use clap::{ArgMatches, Args, FromArgMatches, Subcommand};
use std::future::ready;
use std::path::PathBuf;
use std::process::ExitCode;

/// One of the operator's commands. Use it with `#[command(subcommand)]`, or with `#[command(flatten)]` among your own.
#[derive(Debug)]
pub struct Command {
    options: Options,
    action: AnyAction,
}

#[derive(Debug, Subcommand)]
#[command(about = None, long_about = None)]
enum AnyAction {
    #[command(flatten)]
    Online(Action),
    /// Begin a new cluster from a backup, in this instance's data directory; stop all instances first
    Restore {
        /// The file, or an s3:// URL
        backup: PathBuf,
        /// Only check that it could be restored, and change nothing
        #[arg(long)]
        check: bool,
        #[command(flatten)]
        confirmation: Confirmation,
    },
    /// Begin a new cluster from this voter's data, when a majority is lost for good; stop all instances first
    ForceNewCluster {
        #[command(flatten)]
        confirmation: Confirmation,
    },
}

impl Command {
    /// Carries it out, prints its result or its error, and returns the exit code. Give it the builder with which the program
    /// would start, with all of its machines. No instance is started.
    #[quorate_macros::boxed]
    pub async fn run(self, builder: InstanceBuilder) -> ExitCode {
        let terminal = Terminal::new(&self.options);
        let outcome = match self.action {
            AnyAction::Online(action) => {
                super::run(action, &self.options, builder.access(), &terminal).await
            }
            AnyAction::Restore { backup, check: true, .. } => {
                check(&terminal, builder, backup).await
            }
            AnyAction::Restore { backup, confirmation, .. } => {
                restore(&terminal, builder, backup, confirmation).await
            }
            AnyAction::ForceNewCluster { confirmation } => {
                force(&terminal, builder, confirmation).await
            }
        };
        terminal.finish(outcome)
    }
}

const NEXT_STEPS: &str = "start this instance, and then the others";

async fn check(terminal: &Terminal, builder: InstanceBuilder, backup: PathBuf) -> Outcome {
    let progress = || ready("reading the backup".to_owned());
    terminal.with_progress(builder.offline().check_backup(&backup), progress).await?;
    terminal.done(&format!("{} can be restored", backup.display()))?;
    Ok(Exit::Success)
}

async fn restore(
    terminal: &Terminal,
    builder: InstanceBuilder,
    backup: PathBuf,
    confirmation: Confirmation,
) -> Outcome {
    let consequence = [
        format!("A new cluster will begin from {}, with this instance as its only voter.", backup.display()),
        "What was written since that backup will be lost: the other instances set their data aside when they start.".to_owned(),
    ];
    terminal.confirm(confirmation.yes, &consequence).await?;
    let progress = || ready("checking and restoring the backup".to_owned());
    drop(terminal.with_progress(builder.offline().restore(backup), progress).await?);
    terminal.done(&format!("the backup is restored: {NEXT_STEPS}"))?;
    Ok(Exit::Success)
}

async fn force(
    terminal: &Terminal,
    builder: InstanceBuilder,
    confirmation: Confirmation,
) -> Outcome {
    let consequence = [
        "A new cluster will begin from the data of this instance, which will be its only voter.",
        "Writes that only the others have will be lost: they set their data aside when they start.",
        "If a majority of the voters can be started again, do that instead.",
    ];
    terminal.confirm(confirmation.yes, &consequence.map(String::from)).await?;
    let progress = || ready("copying this instance's data".to_owned());
    drop(terminal.with_progress(builder.offline().force_new_cluster(), progress).await?);
    terminal.done(&format!("this instance has a new cluster: {NEXT_STEPS}"))?;
    Ok(Exit::Success)
}

/// The common options belong to each of these commands, so that the application's own do not get them.
impl Subcommand for Command {
    fn augment_subcommands(parent: clap::Command) -> clap::Command {
        let own = AnyAction::augment_subcommands(clap::Command::new(""));
        let with_options = |command: &clap::Command| {
            let about = command.get_about().cloned().unwrap_or_default();
            Options::augment_args(command.clone()).about(about).display_order(None)
        };
        parent.subcommands(own.get_subcommands().map(with_options))
    }

    fn augment_subcommands_for_update(parent: clap::Command) -> clap::Command {
        Self::augment_subcommands(parent)
    }

    fn has_subcommand(name: &str) -> bool {
        AnyAction::has_subcommand(name)
    }
}

impl FromArgMatches for Command {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let missing = || clap::Error::new(ErrorKind::MissingSubcommand);
        let (_, own) = matches.subcommand().ok_or_else(missing)?;
        let action = AnyAction::from_arg_matches(matches)?;
        Ok(Self { options: Options::from_arg_matches(own)?, action })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

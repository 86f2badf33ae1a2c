//! The grammar of the commands. The comments are their help.

use clap::{Args, Subcommand, ValueEnum};
use std::path::PathBuf;

pub(super) const EXIT_CODES: &str = "\
Exit codes: 0 done, or healthy; 1 failed, or no answer; 2 wrong usage; 3 the status has warnings;
4 it has a critical problem; 5 not found; 6 the row has changed; 7 not confirmed.";

#[derive(Debug, Args)]
#[command(about = None, long_about = None, next_help_heading = "Common options")]
pub(super) struct Options {
    /// Instances to ask [default: QUORATE_ADDRESS, QUORATE_SEEDS and QUORATE_DNS]
    #[arg(long, global = true, value_name = "HOST:PORT,…", value_delimiter = ',')]
    pub(super) seeds: Vec<String>,
    /// A file with the cluster's secret [default: QUORATE_SECRET or QUORATE_SECRET_FILE]
    #[arg(long, global = true, value_name = "FILE")]
    pub(super) secret_file: Option<PathBuf>,
    /// The form of the output
    #[arg(short, long, global = true, value_enum, ignore_case = true, default_value = "table")]
    pub(super) output: Format,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Format {
    Table,
    Json,
}

#[derive(Debug, Subcommand)]
pub(super) enum Action {
    /// Show what is wrong and what to do, and then the instances and their work
    #[command(after_help = EXIT_CODES)]
    Status,
    /// Show what has happened lately
    Events,
    /// Exit with 0 if one instance is ready, as its probe would say
    Ready {
        /// Its host:port [default: QUORATE_ADDRESS]
        address: Option<String>,
    },
    /// List the items of a placement with their owners
    Owners(Owners),
    /// Say where an item is, and what keeps it from being where it should
    Explain(Item),
    /// Keep an item on these instances whenever they can take it
    Pin {
        #[command(flatten)]
        item: Item,
        /// The names of the instances; the first is the primary
        #[arg(required = true)]
        instances: Vec<String>,
    },
    /// Leave an item to the policy again
    Unpin(Item),
    /// Move the items and workloads off an instance, and keep it empty until `undrain`
    Drain {
        /// Its name
        instance: String,
    },
    /// Let a drained instance take work again
    Undrain {
        /// Its name
        instance: String,
    },
    /// Remove an instance that has stopped and will not return, once its lease has expired
    Remove {
        /// Its name
        instance: String,
        #[command(flatten)]
        confirmation: Confirmation,
    },
    /// Show the versions of state machines and instances, or hold, try and activate one
    Versions {
        #[command(subcommand)]
        change: Option<VersionChange>,
    },
    /// Set a machine's time back to the leader's clock, after a wrong clock has left it ahead
    ResetTime {
        /// The name of the state machine
        machine: String,
        #[command(flatten)]
        confirmation: Confirmation,
    },
    /// List the declared tables
    Tables,
    /// List, get, mend or delete the rows of a declared table
    #[command(subcommand)]
    Rows(RowAction),
    /// List the workloads, or the allocations of one
    Workloads {
        /// Its name
        workload: Option<String>,
    },
    /// Print what a workload has written
    Logs(Logs),
    /// Fetch a backup of the whole cluster
    Backup {
        /// A file that does not exist yet
        file: PathBuf,
    },
    /// Permit waiting instances to found a new cluster: needed once, at the first start
    Found {
        /// Its host:port [default: QUORATE_ADDRESS]
        address: Option<String>,
    },
}

#[derive(Clone, Copy, Debug, Args)]
pub(super) struct Confirmation {
    /// Do not ask
    #[arg(short, long)]
    pub(super) yes: bool,
}

#[derive(Debug, Args)]
pub(super) struct Owners {
    /// Its name; without it, the placements are listed
    pub(super) placement: Option<String>,
    /// Only the items that this instance owns
    #[arg(long, value_name = "NAME", requires = "placement")]
    pub(super) instance: Option<String>,
    /// Only the items whose keys contain this text
    #[arg(long, value_name = "TEXT", requires = "placement")]
    pub(super) key: Option<String>,
    /// Only the items that move, fail or lack an owner
    #[arg(long, requires = "placement")]
    pub(super) unsettled: bool,
    /// The most items to list, or 0 for all
    #[arg(long, default_value_t = 100)]
    pub(super) limit: usize,
}

#[derive(Debug, Args)]
pub(super) struct Item {
    /// The name of the placement
    pub(super) placement: String,
    /// The item's key as `owners` shows it; a string needs no quotes
    #[arg(allow_negative_numbers = true)]
    pub(super) key: String,
}

#[derive(Debug, Subcommand)]
pub(super) enum VersionChange {
    /// Keep a machine at its active version, so that a release can be rolled back
    Hold {
        /// The name of the state machine
        machine: String,
    },
    /// Run the migrations and index builds of an upgraded instance on a copy in its memory, and change nothing
    DryRun {
        /// The name of the state machine
        machine: String,
        /// The instance whose release is tried [default: one that supports the highest version]
        #[arg(long, value_name = "NAME")]
        instance: Option<String>,
    },
    /// End the hold: the version that all instances support becomes active, for good
    Activate {
        /// The name of the state machine
        machine: String,
        #[command(flatten)]
        confirmation: Confirmation,
    },
}

#[derive(Debug, Subcommand)]
pub(super) enum RowAction {
    /// List rows, in the order of their stored keys
    List {
        /// Its name, after that of its machine and a slash if several have one
        table: String,
        /// Begin after the row with this key
        #[arg(long, value_name = "KEY", allow_negative_numbers = true)]
        after: Option<String>,
        /// The most rows to list, or 0 for all
        #[arg(long, default_value_t = 100)]
        limit: usize,
    },
    /// Show one row with its digest
    Get(Row),
    /// Replace one row, without the checks of the application's commands
    Mend {
        #[command(flatten)]
        row: Row,
        /// The new row as JSON
        #[arg(allow_negative_numbers = true, required_unless_present = "file")]
        json: Option<String>,
        /// A file with that JSON
        #[arg(short, long, conflicts_with = "json")]
        file: Option<PathBuf>,
        #[command(flatten)]
        guard: Guard,
    },
    /// Delete one row with those that cascade from it, without the checks of the application's commands
    Delete {
        #[command(flatten)]
        row: Row,
        #[command(flatten)]
        guard: Guard,
    },
}

#[derive(Debug, Args)]
pub(super) struct Row {
    /// Its name, after that of its machine and a slash if several have one
    pub(super) table: String,
    /// The row's key as JSON; a string needs no quotes
    #[arg(allow_negative_numbers = true)]
    pub(super) key: String,
}

#[derive(Debug, Args)]
pub(super) struct Guard {
    /// Only if the row still has the digest that `get` or `list` has shown
    #[arg(long, value_name = "DIGEST")]
    pub(super) if_match: Option<String>,
    /// Do not ask; this needs --if-match
    #[arg(short, long, requires = "if_match")]
    pub(super) yes: bool,
}

#[derive(Debug, Args)]
pub(super) struct Logs {
    /// Its name
    pub(super) workload: String,
    /// One of those that `workloads NAME` lists [default: the newest]
    #[arg(long, value_name = "ID")]
    pub(super) allocation: Option<u64>,
    /// Go on with new output
    #[arg(short, long)]
    pub(super) follow: bool,
    /// The run before the latest restart
    #[arg(short, long)]
    pub(super) previous: bool,
    /// Only the last lines
    #[arg(long, value_name = "LINES")]
    pub(super) tail: Option<usize>,
    /// Begin each line with its time
    #[arg(long)]
    pub(super) timestamps: bool,
}

#![doc = include_str!("../README.md")]
// The future that starts a member contains the futures of every layer below it.
#![recursion_limit = "256"]
#![cfg_attr(docsrs, feature(doc_cfg))]
#![cfg_attr(not(feature = "raft"), allow(dead_code, reason = "instances on disk use the rest"))]
//!
//! # Where to start
//!
//! | to | use |
//! |---|---|
//! | form a cluster | [`Instance::builder`] or [`Instance::from_env`], with a [`Secret`] |
//! | stop in order at SIGTERM | [`InstanceBuilder::run`], with [`Instance::shutdown_signal`] |
//! | keep replicated state | a [`TableMachine`] with [`Table`]s, [`Index`]es and [`Timer`]s |
//! | change and query it | the [`Client`] from [`Instance::machine`] |
//! | read it without a round trip | a [`Mirror`] |
//! | act on rows until they are as they should be | [`Instance::reconcile`] |
//! | spread work over the instances | [`Instance::placement`] or [`Instance::place_rows`], with a [`Policy`] |
//! | send a request to an item's owner | [`Placement::to`] and [`Placement::handlers`]; for axum or tonic, the feature `http` |
//! | keep a former owner from writing | a [`Grant`], with [`Client::fenced`] |
//! | run a program on another instance, and get its output | `Instance::job_pool`, with the feature `jobs` |
//! | keep services, batch jobs and cron jobs running | `Instance::workloads`, with the feature `workloads` |
//! | take locks, or run a task on one instance | [`Instance::session`], [`Instance::while_leading`] |
//! | see how it is doing | `Instance::status`; for probes, metrics and a page, `Instance::monitor` |
//! | operate it | [`Instance::drain`], [`Instance::backup`], [`Instance::metrics`]; from a shell, the feature `cli` |
//! | use it from a program that is no instance | `ClusterClient` |
//! | test it | [`Instance::in_memory`]; with faults, the crate `quorate-simulation` |
//!
//! # How it works
//!
//! Instances talk over one port, with mutual TLS. Three of them vote and have the data on disk. The
//! others send their requests to those, through the same handles. Two of these stand by with a copy
//! of the data, and take over the vote of a voter that stops or stays silent. A write is acknowledged once a majority of the voters has synced it.
//! Commands, timers and reconcilers run on the voter that leads.
//!
//! # Features
//!
//! | feature | adds |
//! |---|---|
//! | `raft` (default) | instances on disk and on the network; it compiles RocksDB |
//! | `client` | `ClusterClient` alone, without RocksDB; `raft` includes it |
//! | `cli` | the operator's commands, as subcommands of clap |
//! | `ring` or `aws-lc-rs` | that provider of rustls. An instance on disk and a client need one of them, unless the program installs a provider |
//! | `http` | a tower layer that passes HTTP requests to their owners; with `raft`, also probes, metrics and a page |
//! | `jobs` | pools of instances that run jobs for each other; Linux only |
//! | `workloads` | services, batch jobs and cron jobs, which the instances keep running; Linux only |
//! | `s3` | backups to S3, and restores from there |
//! | `chrono`, `jiff`, `time`, `rust_decimal`, `bigdecimal` | the times or decimals of that crate as [`Sortable`] keys |
//! | `uuid` | `Uuid` as a [`Key`](trait@Key) |

#[cfg(feature = "client")]
mod application_encryption;
mod application_store;
#[doc(hidden)]
pub mod assembly;
mod backend;
mod builder;
#[cfg(feature = "cli")]
pub mod cli;
#[cfg(feature = "client")]
mod client;
#[cfg(feature = "raft")]
mod comparison;
mod error;
mod instance;
#[cfg(feature = "jobs")]
mod jobs;
mod maintenance;
#[cfg(doctest)]
#[path = "../tests/manual/mod.rs"]
mod manual;
#[cfg(feature = "client")]
mod operator;
#[cfg(feature = "client")]
pub mod status;
#[cfg(feature = "client")]
mod variables;
#[cfg(feature = "workloads")]
pub mod workloads;

pub use builder::InstanceBuilder;
pub use error::{Error, Result};
pub use instance::{Instance, StopGuard};
pub use maintenance::{Maintenance, StoreSize};
pub use quorate_codec::{ByEncoding, Descending, Key, Sortable, UnknownFields};
pub use quorate_coordination::{Fence, Map, Session, keep_fence, unfenced};
pub use quorate_embedded::{Error as MembershipError, MemberTiming};
#[cfg(feature = "s3")]
pub use quorate_embedded::{S3Credentials, S3Options};
pub use quorate_machine::{
    Client, Context, Cursor, Index, IndexClient, IndexSnapshot, Migration, Mirror, Next,
    OpenTables, Page, Query, ReconcileError, Reconciler, RequestId, Schema, Snapshot, Stale, State,
    StateMachine, Table, TableClient, TableMachine, Timer,
};
#[cfg(feature = "http")]
pub use quorate_placement::http;
pub use quorate_placement::{
    Assignment, CallError, CallErrorKind, Callee, Explanation, Grant, Handlers, Handling,
    InstanceChange, Method, Owned, Owner, Placement, Replies, Responder, Serving, StreamMethod,
    TaskError,
};
pub use quorate_planner::{Filter, InstanceInfo, Policy, Refusal, Score};
pub use quorate_seams::Task;
pub use quorate_types::{ClusterId, LeaseId, MemberId, Revision, Term};
#[cfg(feature = "raft")]
pub use {
    builder::Offline,
    quorate_embedded::remote::PortError,
    quorate_embedded::{BackupSchedule, InstanceId},
    quorate_member::{Alarm, AlarmKind, Integrity, LOG_DIRECTIVES},
};
#[cfg(feature = "client")]
pub use {
    client::{ClusterClient, ClusterClientBuilder},
    quorate_embedded::remote::{Secret, SecretError},
    quorate_encryption::{EncryptionKey, Error as EncryptionError, Keyring},
};
#[cfg(feature = "jobs")]
pub use {
    jobs::{JobPool, JobServing},
    quorate_executor as executor,
};

#[doc(no_inline)]
pub use {
    quorate_codec as codec, quorate_coordination as coordination, quorate_machine as machine,
    quorate_placement as placement, quorate_planner as planner, quorate_seams as seams,
    quorate_store as store,
};

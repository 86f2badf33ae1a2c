//! Runs tasks as WebAssembly modules and components, in the agent's process or in workers.
//!
//! This is an implementation of [`quorate_executor::Executor`], which the node agent drives. No
//! other crate depends on wasmtime.
//!
//! ```text
//! image ── digest ── program (compiled; authenticated cache on disk) ── one store per task
//! guests' runtime: a few threads ── many fibers, one per task ── epochs take the thread from a guest
//! ```
//!
//! A task is a core module for WASI preview 1 (it exports `_start`) or a component for WASI 0.2 or
//! 0.3. A component runs to its end (it exports `wasi:cli/run`) or answers HTTP requests (it exports
//! the handler of `wasi:http`). For the latter, the executor listens at the pod's address on the
//! container's ports. A component that can do both answers requests if the container has ports.
//!
//! The engine, its address space and the guests' threads exist only from the first program on.
//!
//! Guests are fibers on a separate runtime, not threads. An idle guest costs only the memory that
//! it has touched and never wakes up, so a node can hold thousands. A guest that computes must
//! yield every millisecond; CPU limits and stops rely on this. The agent's runtime never runs a
//! guest, compiles a module or reads a file.
//!
//! [`WasmWorkers`] runs each task in its own process, which outlives the agent: for guests that are
//! not trusted, or that must not end with the agent.
//!
//! An application gives guests functions, egress and a store with a [`WasmHost`], and calls their
//! exports through a [`Plugin`].
//!
//! # Stopping a task
//!
//! WASI has no signals. Instead, a guest can ask whether it should stop: it imports
//! `stop-requested` from `quorate:task/control@0.1.0` (`func() -> bool`; for core modules a
//! function that returns an `i32`). From its first call on, a graceful stop gives the guest its
//! grace period and then ends it by force, like a process that handles SIGTERM. A guest that has
//! never called the function is ended at once, like a process without a handler. Its exit is
//! reported as signal 15, an exit by force as signal 9. A component that answers requests exits
//! with code 0 after it has answered the pending ones.
//!
//! Invariants:
//! - Tasks end with the process. A directory is locked by the only executor that uses it. So if the
//!   next executor finds a task that was started and has no exit record, the task is provably gone,
//!   and is reported as [`quorate_executor::ExitCause::ExecutorLost`].
//! - An exit is reported only after the output is in the log file and the exit record is durable.
//! - A guest gets what its specification lists and nothing else: it inherits no directory,
//!   environment variable, input, socket or file descriptor.
//! - Machine code from the cache runs only if it is authenticated by this node's key (`aot`), and
//!   code from elsewhere only if the application's [`CompilerKey`] has signed it.
//!
//! ```no_run
//! use quorate_seams::Seams;
//! use quorate_wasm::{WasmExecutor, WasmOptions};
//!
//! # fn main() -> Result<(), quorate_executor::Error> {
//! let executor = WasmExecutor::open(WasmOptions::new("/var/lib/my-app/wasm"), Seams::system())?;
//! // Hand `executor` to the agent.
//! # drop(executor); Ok(()) }
//! ```
//!
//! # Features
//!
//! - `ring`: TLS by rustls' provider for *ring*.
//! - `aws-lc-rs`: TLS by rustls' provider for AWS-LC. It wins over `ring`.
//! - `mimalloc`: The program `quorate-wasm-worker` allocates with mimalloc. The library is the same.

mod admission;
mod aot;
mod artifact;
mod bind;
mod calls;
mod compilations;
mod control;
mod egress;
mod egress_gate;
mod engine;
mod executor;
mod failure;
mod guest;
mod handler;
mod host;
mod image;
mod imports;
mod input;
mod interfaces;
mod invoke;
mod job;
mod launch;
mod limiter;
mod lookup;
mod mounts;
mod names;
mod network;
mod node;
mod options;
mod outbound;
mod output;
mod pipe;
mod plugin;
mod plugin_options;
mod program;
mod programs;
mod quota;
mod records;
mod request_slots;
mod reuse;
mod run;
mod runtime;
mod sections;
mod serve;
mod service;
mod sessions;
mod shipped;
mod spin_headers;
mod stall;
mod tasks;
mod ticker;
mod workers;

pub use egress::{Egress, InvalidEgress};
pub use executor::WasmExecutor;
pub use guest::{ComponentGuest, CoreGuest};
pub use host::WasmHost;
pub use network::{Endpoint, Network};
pub use options::WasmOptions;
pub use plugin::{Plugin, PluginError};
pub use plugin_options::PluginOptions;
pub use quorate_images::{BlobDir, Blobs};
pub use shipped::CompilerKey;
pub use workers::{WasmWorkers, maybe_worker};
/// For host functions. Their major version may change with each minor version of this crate.
pub use {wasmtime, wasmtime_wasi};

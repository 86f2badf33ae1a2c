//! Pods as WebAssembly.

use super::NodeOptions;
use super::context::{ExecutorFactory, NodeContext, executor_factory};
use crate::Error;
use quorate_executor::SharedExecutor;
use quorate_wasm::{Egress, InvalidEgress, WasmExecutor, WasmHost, WasmOptions, WasmWorkers};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The directory of the process executor that runs the workers.
const WORKERS: &str = "wasm-workers";

impl NodeOptions {
    /// The factory of WebAssembly executors; `nodes` is the number of nodes in this process.
    pub(super) fn wasm_factory(&self, nodes: u8) -> ExecutorFactory {
        let settings = self.wasm.clone();
        let host = self.wasm_host();
        let blobs = self.blobs.clone();
        let shim = self.shim.clone();
        // The path is read now, because an upgrade may replace the running program.
        let program = WasmWorkers::default_program();
        let in_workers = settings.in_workers && !self.shim_failed;
        executor_factory(move |context| {
            let mut options = WasmOptions::new(context.dir.join("wasm"));
            options.node.clone_from(&context.name);
            // Each instance reserves 4 GiB of address space, and a process has 128 TiB.
            options.pool = (8192 / u32::from(nodes.max(1))).min(1024);
            options.blobs = blobs.of(context);
            for change in &settings.changes {
                change(&mut options);
            }
            let host = host.clone().map_err(|error| Error::node(&context.name, error))?;
            let executor = WasmExecutor::with_host(options, host, context.seams.clone());
            let executor = executor.map_err(|error| Error::node(&context.name, error))?;
            // Workers of an earlier agent must not be left without one.
            if in_workers || has_pods(&context.dir.join(WORKERS)) {
                return workers(executor, &program, shim.clone(), context);
            }
            Ok(executor)
        })
    }

    /// The setting with which no node could start, and the reason.
    pub(super) fn wasm_fault(&self) -> Option<(&'static str, String)> {
        if let Err(error) = self.wasm_host() {
            return Some(("wasm_egress", error.to_string()));
        }
        let program = WasmWorkers::default_program();
        if self.wasm.in_workers && !program.exists() {
            let advice = "call quorate::maybe_wasm_worker() first in main, or install";
            return Some(("wasm_workers", format!("{advice} {}", program.display())));
        }
        None
    }

    pub(super) fn wasm_host(&self) -> Result<WasmHost, InvalidEgress> {
        let host = self.wasm.host.clone().egress(Egress::CLUSTER);
        let mut rules = self.wasm.egress.iter().filter(|rule| !rule.trim().is_empty());
        rules.try_fold(host, |host, rule| Ok(host.egress(rule.parse()?)))
    }
}

fn has_pods(dir: &Path) -> bool {
    let mut entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    entries.any(|entry| {
        quorate_executor::is_plain_name(&entry.file_name().to_string_lossy(), 64)
            && entry.path().is_dir()
    })
}

#[cfg(feature = "process")]
fn workers(
    compiler: Arc<WasmExecutor>,
    program: &Path,
    shim: Option<PathBuf>,
    context: &NodeContext,
) -> Result<SharedExecutor, Error> {
    let mut options = quorate_process::ProcessOptions::new(context.dir.join(WORKERS));
    options.shim = super::process::command(shim);
    let processes = quorate_process::ProcessExecutor::new(options, context.seams.clone());
    let workers = processes.and_then(|processes| WasmWorkers::new(compiler, program, processes));
    Ok(workers.map_err(|error| Error::node(&context.name, error))?)
}

#[cfg(not(feature = "process"))]
fn workers(
    _: Arc<WasmExecutor>,
    _: &Path,
    _: Option<PathBuf>,
    _: &NodeContext,
) -> Result<SharedExecutor, Error> {
    Err(Error::Builder { field: "wasm_workers", reason: "needs the feature `process`".to_owned() })
}

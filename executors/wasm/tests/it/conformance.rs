//! The conformance suite for executors.

use crate::support::{Bench, probe};
use quorate_conformance::{Subject, Wasi, cases, run};
use quorate_executor::SharedExecutor;
use quorate_wasm::WasmExecutor;
use std::path::Path;
use std::sync::Arc;

/// Runs the suite with the probe in one format. `open` creates the executor under test, like an
/// agent that starts, from a directory and a `WasmExecutor` that lives through all cases.
pub(crate) async fn hold_to_the_contract(
    form: Wasi,
    open: fn(&Path, &Arc<WasmExecutor>) -> SharedExecutor,
) {
    let Some(probe) = probe(form) else { return };
    // One for all cases, because tasks end with it.
    let Bench { dir, executor } = Bench::with(|it| it.network.inbound = true);
    let path = dir.path().to_owned();
    let open = Subject::opener(move || std::future::ready(Ok(open(&path, &executor))));
    let image = format!("file://{}", probe.path().display());
    let mut subject = Subject::new(open, image, probe.path(), dir.path().join("kit"));
    subject.unix = false;
    subject.shares_processes = false;
    // WASI preview 1 cannot open sockets.
    subject.shares_network = form == Wasi::P2;
    subject.missing_image = format!("blob://sha256:{}", "0".repeat(64));
    let report = run(&subject, &cases()).await;
    println!("{report}");
    assert!(report.failures().next().is_none(), "{report}");
    assert!(report.passed() > 80, "{report}");
}

#[tokio::test(flavor = "multi_thread")]
async fn with_core_modules_the_executor_holds_to_the_contract() {
    hold_to_the_contract(Wasi::P1, |_, executor| executor.clone()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn with_components_the_executor_holds_to_the_contract() {
    hold_to_the_contract(Wasi::P2, |_, executor| executor.clone()).await;
}

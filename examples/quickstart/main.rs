//! A whole cluster in one process: three members of the replicated store, three nodes and a Deployment behind a
//! Service. The demo kills a workload, the leader and a node, scales, and rolls out a new version.
//!
//! Run it with `make demo`. It prints one line per step with the time that the step took. The last line is `demo: ok`
//! if every step succeeded; otherwise it names the step that failed and the directory with the logs.
//! `make demo KEEP=1` leaves the cluster running and prints the address of the Service. However a run ends, it stops its pods.

#![allow(clippy::print_stdout, reason = "an example speaks to a person")]

mod leftovers;
mod report;
mod steps;
mod traffic;
mod watchdog;
mod workspace;
mod writes;

use report::{Failure, Report};
use std::process::ExitCode;
use steps::Demo;
use tokio::signal::unix::{SignalKind, signal};
use watchdog::Watchdog;
use workspace::Workspace;

fn main() -> ExitCode {
    // The processes of pods are children of a copy of this program, which continues from here.
    quorate::maybe_shim();
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let outcome = match runtime {
        Ok(runtime) => runtime.block_on(run()),
        Err(error) => Err(Failure::from(format!("no async runtime: {error}"))),
    };
    match outcome {
        Ok(()) => {
            println!("demo: ok");
            ExitCode::SUCCESS
        }
        Err(failure) => {
            println!("demo: FAILED: {failure}");
            ExitCode::FAILURE
        }
    }
}

async fn run() -> Result<(), Failure> {
    if let Some(watched) = watchdog::watch().await {
        return watched;
    }
    let workspace = Workspace::create()?;
    let mut report = Report::new(12, workspace.log_path());
    let keep = std::env::var("KEEP").is_ok_and(|value| value == "1");
    let outcome = play(&mut report, &workspace, keep).await;
    match outcome {
        Ok(()) if !keep => workspace.remove(),
        Ok(()) => Ok(()),
        Err(failure) => {
            Err(Failure::from(format!("{failure} (logs: {})", workspace.root().display())))
        }
    }
}

async fn play(report: &mut Report, workspace: &Workspace, keep: bool) -> Result<(), Failure> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut signalled = std::pin::pin!(async {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
    });
    let mut demo = report.step("form the cluster", Demo::form(workspace)).await?;
    let watchdog = Watchdog::start(&workspace.data())?;
    let outcome = tokio::select! {
        outcome = steps(report, &mut demo, keep) => outcome,
        () = &mut signalled => Err(Failure::from("interrupted")),
    };
    if keep && outcome.is_ok() {
        signalled.await;
    }
    let stopped = demo.shut_down().await;
    if stopped.is_ok() {
        watchdog.dismiss()?;
    }
    outcome.and(stopped)
}

async fn steps(report: &mut Report, demo: &mut Demo, keep: bool) -> Result<(), Failure> {
    report.step("apply the manifests", demo.apply()).await?;
    report.step("run the pods", demo.pods_run()).await?;
    report.step("reach all of them through the Service", demo.all_answer()).await?;
    report.step("kill one workload process", demo.kill_process()).await?;
    report.step("kill the leader", demo.kill_leader()).await?;
    report.step("bring the member back", demo.restart_member()).await?;
    report.step("stop one node dead", demo.kill_node()).await?;
    report.step("bring the node back", demo.restart_node()).await?;
    report.step("scale 6, 10, 4", demo.scale()).await?;
    report.step("roll out version 2.0", demo.roll_out()).await?;
    if !keep {
        return report.step("delete the namespace", demo.delete_namespace()).await;
    }
    report.note(&format!("the Service answers at http://{}/", demo.service_address()?));
    report.note(&format!("data, logs and workloads' output lie in {}", demo.root().display()));
    report.note("press Ctrl-C to stop the cluster");
    Ok(())
}

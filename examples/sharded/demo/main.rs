//! The first part of `make demo`: five processes of the service join, die and drain while clients write.

#![allow(clippy::print_stdout, reason = "an example speaks to a person")]

use fleet::{Addresses, BoxError, Fleet, Signal};
use quorate_runtime::seams::Moment;
use std::process::ExitCode;
use tokio::signal::unix::{SignalKind, signal};

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    match play_until_signal().await {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            println!("demo: FAILED: {failure}");
            ExitCode::FAILURE
        }
    }
}

async fn play_until_signal() -> Result<(), BoxError> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        outcome = play() => outcome,
        _ = interrupt.recv() => Err("interrupted".into()),
        _ = terminate.recv() => Err("terminated".into()),
    }
}

async fn play() -> Result<(), BoxError> {
    let program = std::env::current_exe()?.with_file_name("sharded");
    let mut fleet = Fleet::new(program, Addresses::on_loopback(5)?)?;
    let mut step_began = Moment::now();
    let mut report = |text: String| {
        println!("    ok {:6.2} s  {text}", (Moment::now() - step_began).as_secs_f64());
        step_began = Moment::now();
    };

    (0..3).try_for_each(|instance| fleet.start(instance))?;
    let shares = fleet.served_by(&[0, 1, 2]).await?;
    report(format!("[1/5] start three processes: they own {shares:?} partitions"));

    (3..5).try_for_each(|instance| fleet.start(instance))?;
    let shares = fleet.served_by(&[0, 1, 2, 3, 4]).await?;
    report(format!("[2/5] start two more: all five own {shares:?}"));

    fleet.stop(4, Signal::TERM).await?;
    let shares = fleet.served_by(&[0, 1, 2, 3]).await?;
    report(format!("[3/5] drain one: the others own {shares:?}"));

    fleet.stop(0, Signal::KILL).await?;
    let shares = fleet.served_by(&[1, 2, 3]).await?;
    report(format!("[4/5] kill a voter: after its lease of 3 s, the others own {shares:?}"));

    let messages = fleet.read_back(3).await?;
    report(format!("[5/5] read everything back: {messages} acknowledged writes, none lost"));
    Ok(())
}

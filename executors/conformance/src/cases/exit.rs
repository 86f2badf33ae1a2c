//! Exit codes, signals and causes are reported exactly.

use crate::failure::{ended_with, holds, same};
use crate::{Bench, Case, Need, Verdict};
use quorate_executor::ExitCause;

pub(super) const CASES: &[Case] = &[
    case!("exit.codes_are_kept", codes),
    case!("exit.only_zero_is_success", success),
    case!("exit.a_large_code_is_not_lost", large),
    case!("exit.signals_are_kept", signals, [ExitSignals, Unix]),
    case!("exit.a_code_above_128_is_no_signal", no_signal, [ExitSignals]),
    case!("exit.a_kill_is_a_signal", killed),
    case!("exit.an_ordinary_end_has_an_ordinary_cause", cause),
];

async fn codes(b: &Bench<'_>) -> Verdict {
    keeps_codes(b, &[0, 1, 7, 42, 127]).await
}

async fn keeps_codes(b: &Bench<'_>, codes: &[i32]) -> Verdict {
    let mut spec = b.new_task("main", &["exit=0"]);
    for &code in codes {
        spec = b.next(&spec, &[&format!("exit={code}")]);
        ended_with(Some(code), None, &b.run_out(&spec).await?)?;
    }
    Ok(())
}

async fn success(b: &Bench<'_>) -> Verdict {
    let first = b.new_task("main", &["exit=0"]);
    let record = b.run_out(&first).await?;
    holds("code 0 is success", record.succeeded(), &record)?;
    let record = b.run_out(&b.next(&first, &["exit=1"])).await?;
    holds("code 1 is none", !record.succeeded(), &record)
}

async fn large(b: &Bench<'_>) -> Verdict {
    ended_with(Some(255), None, &b.run_out(&b.new_task("main", &["exit=255"])).await?)
}

async fn signals(b: &Bench<'_>) -> Verdict {
    let mut spec = b.new_task("main", &["exit=0"]);
    for signal in [1, 6, 9, 15] {
        spec = b.next(&spec, &[&format!("raise={signal}"), "hang"]);
        ended_with(None, Some(signal), &b.run_out(&spec).await?)?;
    }
    Ok(())
}

async fn no_signal(b: &Bench<'_>) -> Verdict {
    keeps_codes(b, &[129, 137, 143]).await
}

async fn killed(b: &Bench<'_>) -> Verdict {
    let spec = b.running(&["out=up", "hang"]).await?;
    ended_with(None, Some(9), &b.kill(&spec.id).await?)
}

async fn cause(b: &Bench<'_>) -> Verdict {
    let first = b.new_task("main", &["exit=0"]);
    same("the cause", ExitCause::Normal, b.run_out(&first).await?.cause)?;
    same("the cause", ExitCause::Normal, b.run_out(&b.next(&first, &["exit=1"])).await?.cause)
}

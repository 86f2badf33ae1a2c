//! Runs the cases: one at a time per subject.

use crate::{Bench, Case, Failure, Outcome, Report, Row, Subject, Verdict};
use futures::future::{FutureExt, join_all};
use quorate_seams::timeout;
use std::cell::RefCell;
use std::panic::AssertUnwindSafe;
use std::slice;

/// Time limit of a case, as a multiple of the subject's patience.
const CASE_TIMEOUT_FACTOR: u32 = 6;

/// Runs cases on a subject. The tasks of a case are removed before the next case starts; if that
/// fails, so does the case.
pub async fn run(subject: &Subject, cases: &[Case]) -> Report {
    let mut report = Report { kind: "unknown", rows: Vec::new() };
    for case in cases {
        let begin = subject.clock.now();
        let outcome = match Bench::open(subject).await {
            Err(failure) => Outcome::Failed(failure),
            Ok(bench) => {
                report.kind = bench.executor().kind();
                attempt(case, &bench).await
            }
        };
        let took = subject.clock.now() - begin;
        report.rows.push(Row { case: case.name, outcome, took });
    }
    report
}

/// Distributes the cases over several identical subjects that share no state. This is faster,
/// because cases spend most of their time waiting for tasks.
pub async fn run_side_by_side(subjects: &[Subject], cases: &[Case]) -> Report {
    let left = &RefCell::new(cases.iter().enumerate());
    let lanes = subjects.iter().map(|subject| async move {
        let mut reports = Vec::new();
        let next = || left.borrow_mut().next();
        while let Some((place, case)) = next() {
            reports.push((place, run(subject, slice::from_ref(case)).await));
        }
        reports
    });
    let mut reports: Vec<(usize, Report)> = join_all(lanes).await.into_iter().flatten().collect();
    reports.sort_by_key(|(place, _)| *place);
    let kind = reports.first().map_or("unknown", |(_, report)| report.kind);
    Report { kind, rows: reports.into_iter().flat_map(|(_, report)| report.rows).collect() }
}

async fn attempt(case: &Case, bench: &Bench<'_>) -> Outcome {
    let capabilities = bench.executor().capabilities();
    if let Some(reason) = case.reason_to_skip(bench.subject(), capabilities) {
        return Outcome::NotAsked(reason);
    }
    let verdict = bounded(case, bench).await;
    let cleaned = bench.clean_up().await;
    match verdict.and(cleaned) {
        Ok(()) => Outcome::Passed,
        Err(failure) => Outcome::Failed(failure),
    }
}

async fn bounded(case: &Case, bench: &Bench<'_>) -> Verdict {
    let subject = bench.subject();
    let patience = subject.patience * CASE_TIMEOUT_FACTOR;
    let caught = AssertUnwindSafe((case.action)(bench)).catch_unwind();
    match timeout(&*subject.clock, patience, caught).await {
        Some(Ok(verdict)) => verdict,
        Some(Err(panic)) => {
            let text = panic.downcast_ref::<String>().cloned();
            let text = text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
            Err(Failure::Panicked(text.unwrap_or_default()))
        }
        None => {
            let what = "every call is answered".to_owned();
            Err(Failure::Never { what, patience, last: "a call that hangs".to_owned() })
        }
    }
}

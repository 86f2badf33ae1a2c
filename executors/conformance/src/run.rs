//! Runs the cases: one at a time per subject.

use crate::{Bench, Case, Failure, Outcome, Quirks, Report, Row, Subject, Verdict};
use futures::future::{FutureExt, join_all};
use quorate_seams::{panic_message, timeout};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::slice;

/// Time limit of a case, as a multiple of the subject's patience.
const CASE_TIMEOUT_FACTOR: u32 = 6;

/// Runs cases on a subject. The tasks of a case are removed before the next case starts; if that
/// fails, so does the case.
pub async fn run(subject: &Subject, cases: &[Case]) -> Report {
    run_side_by_side(slice::from_ref(subject), cases).await
}

/// Distributes the cases over several identical subjects that share no state. This is faster,
/// because cases spend most of their time waiting for tasks.
pub async fn run_side_by_side(subjects: &[Subject], cases: &[Case]) -> Report {
    run_with_quirks(subjects, Quirks::default(), cases).await
}

/// Like [`run_side_by_side`], for subjects that have quirks.
pub async fn run_with_quirks(subjects: &[Subject], quirks: Quirks, cases: &[Case]) -> Report {
    let (left, kind) = (&RefCell::new(cases.iter().enumerate()), &Cell::new("unknown"));
    let lanes = subjects.iter().map(|subject| async move {
        let mut rows = Vec::new();
        let next = || left.borrow_mut().next();
        while let Some((place, case)) = next() {
            let begin = subject.clock.now();
            let outcome = match Bench::open(subject, quirks).await {
                Err(failure) => Outcome::Failed(failure),
                Ok(bench) => {
                    kind.set(bench.executor().kind());
                    attempt(case, &bench).await
                }
            };
            rows.push((place, Row { case: case.name, outcome, took: subject.clock.now() - begin }));
        }
        rows
    });
    let rows: BTreeMap<usize, Row> = join_all(lanes).await.into_iter().flatten().collect();
    Report { kind: kind.get(), rows: rows.into_values().collect() }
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
        Some(Err(panic)) => Err(Failure::Panicked(panic_message(&*panic).to_owned())),
        None => {
            let what = "every call is answered".to_owned();
            Err(Failure::Never { what, patience, last: "a call that hangs".to_owned() })
        }
    }
}

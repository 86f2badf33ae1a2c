//! Downloads from servers that break connections, mishandle ranges or are overloaded.

use crate::fake::{Answer, BreakAfter, Registry, extended, manifest, partial, status, with_header};
use hyper::Response;
use hyper::header::{LOCATION, RETRY_AFTER, WWW_AUTHENTICATE};
use quorate_executor::Pull;
use quorate_images::Failure;
use std::sync::Mutex;

const PROGRAM: &[u8] = b"0123456789";

/// Gives these answers for the program, and returns the offsets that were asked for.
async fn fetch(answers: Vec<Answer>) -> (Result<(), Failure>, Vec<usize>) {
    let answers = Mutex::new(answers.into_iter());
    let registry = Registry::start(move |asked| match asked.path.contains("/manifests/") {
        true => Response::new(manifest(PROGRAM).into()),
        false => answers.lock().unwrap().next().unwrap_or_else(|| status(404)),
    })
    .await;
    let done = registry.fetch(&manifest(PROGRAM), &Pull::default()).await;
    let done = done.map(|program| assert_eq!(program, PROGRAM));
    (done, registry.asked()[1..].iter().map(|asked| asked.offset).collect())
}

fn from(offset: usize) -> Answer {
    if offset == 0 {
        Response::new(PROGRAM.into())
    } else {
        partial(PROGRAM, offset, PROGRAM.len())
    }
}

#[tokio::test]
async fn a_broken_download_resumes_as_long_as_it_makes_progress() {
    let (done, offsets) =
        fetch((0..10).map(|at| extended(from(at), BreakAfter(1))).collect()).await;
    done.unwrap();
    assert_eq!(offsets, Vec::from_iter(0..10));
}

#[tokio::test]
async fn a_download_survives_any_answer_to_its_range() {
    let tokens = Registry::start(|_| Response::new(r#"{"token":"t"}"#.into())).await;
    let realm = format!("Bearer realm=\"http://{}\"", tokens.address);
    let signed = format!("../signed?{}", "s".repeat(30_000));
    for (why, mut answers, expected) in [
        ("ignored", vec![from(0)], &[0, 4][..]),
        ("refused", vec![status(416), from(0)], &[0, 4, 0]),
        ("another range", vec![from(2), from(0)], &[0, 4, 0]),
        ("other bytes", vec![partial(b"abcdefghij", 4, 10), from(0)], &[0, 4, 0]),
        ("shortened", vec![partial(PROGRAM, 4, 6), from(6)], &[0, 4, 6]),
        ("unavailable", vec![status(503), from(4)], &[0, 4, 4]),
        ("limited", vec![with_header(429, RETRY_AFTER, "0"), from(4)], &[0, 4, 4]),
        ("redirected", vec![with_header(307, LOCATION, &signed), from(4)], &[0, 4, 4]),
        ("challenged", vec![with_header(401, WWW_AUTHENTICATE, &realm), from(4)], &[0, 4, 4]),
    ] {
        answers.insert(0, extended(from(0), BreakAfter(4)));
        let (done, offsets) = fetch(answers).await;
        assert!(done.is_ok() && offsets == expected, "{why}: {done:?} {offsets:?}");
    }
}

#[tokio::test]
async fn a_lasting_rate_limit_fails_the_pull_with_the_message_of_the_registry() {
    for (seconds, attempts) in [("0", 7), ("3600", 1)] {
        let body = r#"{"errors":[{"message":"slow down"}]}"#;
        let limited = |_| with_header(429, RETRY_AFTER, seconds).map(|_| body.into());
        let (done, offsets) = fetch((0..9).map(limited).collect()).await;
        let failure = done.unwrap_err();
        assert!(
            failure.is_transient() && failure.to_string().ends_with("429: slow down"),
            "{failure}"
        );
        assert_eq!(offsets.len(), attempts);
    }
}

//! Health checks: `/livez`, `/readyz` and the older `/healthz`.

use crate::handlers::Call;
use crate::protocol::response::{Failure, Reply, reply};
use crate::served::Served;
use quorate_seams::timeout;
use quorate_store::{Error, RangeRequest};
use std::pin::pin;
use std::time::Duration;

/// How long a store in a local network may take to respond before the server counts as not ready.
const STORE_TIMEOUT: Duration = Duration::from_secs(2);
/// What a store that knows its leader gets in addition, because that may be far away.
const DISTANCE_ALLOWANCE: Duration = Duration::from_secs(3);

/// As in Kubernetes, `ping` fails only by getting no response.
const CHECKS: [&str; 2] = ["ping", "store"];

/// Handles a request for all checks of a path, or for one.
pub(crate) async fn health(
    served: &Served,
    call: &Call,
    path: &str,
    check: Option<&str>,
) -> Result<Reply, Failure> {
    if let Some(check) = check {
        // Kubernetes' name for the check of its store.
        let check = if check == "etcd" { "store" } else { check };
        let known = CHECKS.iter().find(|name| **name == check).ok_or(Failure::NoSuchPath)?;
        let ok = holds(served, call, path, known).await;
        return Ok(if ok { reply::text(200, "ok") } else { reply::text(500, "failed") });
    }
    let (mut lines, mut well) = (String::new(), true);
    for check in CHECKS {
        let ok = holds(served, call, path, check).await;
        well &= ok;
        lines += &if ok { format!("[+]{check} ok\n") } else { format!("[-]{check} failed\n") };
    }
    let verbose = call.query.all("verbose").next().is_some();
    Ok(match (well, verbose) {
        (true, false) => reply::text(200, "ok"),
        (true, true) => reply::text(200, format!("{lines}{path} check passed\n")),
        (false, _) => reply::text(500, format!("{lines}{path} check failed\n")),
    })
}

async fn holds(served: &Served, call: &Call, path: &str, check: &str) -> bool {
    match (check, path) {
        ("store", "livez") => is_alive(served).await,
        ("store", _) => is_ready(served, call).await,
        _ => true,
    }
}

/// Whether the store can serve without a restart. A restart does not help one that only lacks a leader.
async fn is_alive(served: &Served) -> bool {
    let objects = served.objects(false);
    let read = objects.store().range(RangeRequest::key("/health").count_only().serializable());
    let answer = timeout(&*objects.seams().clock, STORE_TIMEOUT, read).await;
    !matches!(answer, Some(Err(Error::Fatal { .. })))
}

/// Whether a linearizable read from the store succeeds in time.
pub(crate) async fn is_ready(served: &Served, call: &Call) -> bool {
    if call.require_leader().is_err() {
        return false;
    }
    let objects = served.objects(false);
    let mut read = pin!(objects.store().range(RangeRequest::key("/health").count_only()));
    let clock = &*objects.seams().clock;
    let mut answer = timeout(clock, STORE_TIMEOUT, &mut read).await;
    if answer.is_none() && objects.store().status().leader.is_some() {
        answer = timeout(clock, DISTANCE_ALLOWANCE, read).await;
    }
    matches!(answer, Some(Ok(_)))
}

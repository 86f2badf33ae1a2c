//! Asks a member something where the lack of an answer has consequences.
//!
//! No time limit tells a distant member from one that is switched off. So this one does not depend
//! on a measurement, and is long enough for any link on which members work.

use crate::options::Timing;
use crate::transport::{CallError, Method, Peer, Transport};
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use quorate_seams::{Clock, bug};
use std::time::Duration;

/// Enough for TCP, TLS and a call at a round trip of 400 ms, with several lost packets.
const MIN_LIMIT: Duration = Duration::from_secs(5);
/// So many broken calls count as a refusal: a proxy accepts connections for a member that is down.
const BROKEN_CALLS: usize = 3;

/// Why a member has not answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NoAnswer {
    /// The network or its machine says that it is not there.
    Unreachable,
    /// Nothing is known: it may be switched off, cut off, paused or slow.
    Silent,
}

/// How long a member may take to answer.
pub(crate) fn limit(timing: Timing) -> Duration {
    if bug("raft-takes-a-late-answer-for-consent") {
        return timing.election_min / 2;
    }
    MIN_LIMIT.max(timing.election_max)
}

/// Sends [`Method::Hello`], and repeats it without giving up on the earlier calls.
pub(crate) async fn hello(
    transport: &dyn Transport,
    clock: &dyn Clock,
    timing: Timing,
    peer: &Peer,
    body: Bytes,
) -> Result<Bytes, NoAnswer> {
    let (limit, mut next_call) = (limit(timing), clock.now());
    let mut deadline = clock.sleep(limit);
    let (mut calls, mut broken) = (FuturesUnordered::new(), 0);
    loop {
        if clock.now() >= next_call {
            // The deadline comes first, so that no timeout is taken for a refusal.
            calls.push(transport.call(peer, Method::Hello, body.clone(), 2 * limit));
            next_call = clock.now() + timing.election_min;
        }
        tokio::select! {
            biased;
            Some(reply) = calls.next() => match reply {
                Ok(reply) => return Ok(reply),
                Err(CallError::Lost { .. }) if broken + 1 < BROKEN_CALLS => {
                    broken += 1;
                    next_call = clock.now() + timing.heartbeat;
                }
                Err(_) => return Err(NoAnswer::Unreachable),
            },
            () = &mut deadline => return Err(NoAnswer::Silent),
            () = clock.sleep_until(next_call) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::member::UnaryTransport;
    use crate::transport::Lane;
    use quorate_seams::sync::Mutex;
    use quorate_seams::{Host, SharedClock, World};
    use quorate_types::MemberId;

    /// After how many milliseconds a call ends, and how.
    type Outcome = (u64, Result<Bytes, CallError>);

    /// Calls beyond the script never end.
    #[derive(Debug)]
    struct Script(SharedClock, Mutex<std::vec::IntoIter<Outcome>>);

    #[quorate_macros::async_impl]
    impl UnaryTransport for Script {
        async fn unary(&self, _: &Peer, _: Method, _: Duration) -> Result<Bytes, CallError> {
            let next = self.1.lock().next();
            let Some((millis, outcome)) = next else { return std::future::pending().await };
            self.0.sleep(Duration::from_millis(millis)).await;
            outcome
        }
    }

    /// The error, and the virtual seconds until the result.
    fn run(script: Vec<Outcome>) -> (Option<NoAnswer>, u64) {
        let world = World::new(1);
        let script = Script(world.clock(Host::HARNESS), Mutex::new(script.into_iter()));
        let peer = Peer { id: MemberId(2), addr: String::new(), lane: Lane::Control };
        let asked = hello(&script, &*script.0, Timing::default(), &peer, Bytes::new());
        (world.block_on(asked).unwrap().err(), world.now().as_secs())
    }

    #[test]
    fn only_a_refusal_ends_the_wait_for_an_answer() {
        let answer = |millis| (millis, Ok(Bytes::new()));
        let broken = (1, Err(CallError::Lost { peer: String::new(), reason: String::new() }));
        let refused = (1, Err(CallError::NotSent { peer: String::new(), reason: String::new() }));
        assert_eq!(run(vec![answer(4500)]), (None, 4));
        assert_eq!(run(vec![answer(60_000), answer(1)]), (None, 1));
        assert_eq!(run(vec![broken.clone(), answer(1)]), (None, 0));
        assert_eq!(run(vec![refused]), (Some(NoAnswer::Unreachable), 0));
        assert_eq!(run(vec![broken; 3]), (Some(NoAnswer::Unreachable), 0));
        assert_eq!(run(Vec::new()), (Some(NoAnswer::Silent), 5));
    }
}

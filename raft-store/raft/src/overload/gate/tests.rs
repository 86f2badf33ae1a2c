//! Gates in the simulated world, in front of a leader that takes a fixed time for each request.

use super::*;
use crate::tests::member::simulate;
use futures::future::join_all;
use quorate_seams::spawn;
use quorate_store::Certainty;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

const WINDOW: usize = 4;
/// With [`WINDOW`], 40 requests pass in a second.
const ROUND_TRIP: Duration = Duration::from_millis(100);

struct Sender {
    gates: Gates,
    clock: SharedClock,
    sent: AtomicUsize,
}

impl Sender {
    fn new(clock: SharedClock) -> Arc<Self> {
        Arc::new(Self { gates: Gates::new(WINDOW, &clock), clock, sent: AtomicUsize::new(0) })
    }

    /// Sends a request that gets this answer, and returns the result and how long it took.
    async fn send(
        self: Arc<Self>,
        traffic: Traffic,
        answer: Result<(), Error>,
    ) -> (Result<(), Error>, Duration) {
        let began = self.clock.now();
        let send = || async {
            self.sent.fetch_add(1, Ordering::Relaxed);
            self.clock.sleep(ROUND_TRIP).await;
            answer
        };
        let result = self.gates.pass(traffic, 10, send).await;
        (result, self.clock.now() - began)
    }

    async fn burst(self: &Arc<Self>, count: usize, answer: &Result<(), Error>) -> Vec<Error> {
        let all = (0..count).map(|_| Arc::clone(self).send(Traffic::Writes, answer.clone()));
        join_all(all).await.into_iter().filter_map(|(result, _)| result.err()).collect()
    }
}

#[test]
fn a_burst_passes_whole_however_long_it_takes() {
    simulate(1, async |stage| {
        assert_eq!(Sender::new(stage.clock()).burst(1000, &Ok(())).await, []);
    });
}

#[test]
fn a_lasting_excess_is_refused_at_once_and_holds_up_no_other_traffic() {
    simulate(2, async |stage| {
        let sender = Sender::new(stage.clock());
        let mut requests = Vec::new();
        // Five times the capacity, for 30 s.
        for _ in 0..6000 {
            requests.push(spawn(Arc::clone(&sender).send(Traffic::Writes, Ok(()))));
            stage.clock().sleep(Duration::from_millis(5)).await;
        }
        let load = sender.gates.load();
        assert!(load.queued < 60 && load.refusals > 4000, "{load:?}");
        let (system, took) = Arc::clone(&sender).send(Traffic::System, Ok(())).await;
        assert!(system.is_ok() && took < 2 * ROUND_TRIP, "{system:?} after {took:?}");

        let mut acknowledged = 0;
        for request in requests.split_off(4000) {
            match request.join().await.unwrap() {
                (Ok(()), _) => acknowledged += 1,
                (Err(error), took) => assert!(is_overload(&error) && took < 2 * PAUSE),
            }
        }
        assert!(acknowledged > 380, "{acknowledged} of 400");
    });
}

#[test]
fn after_a_refusal_by_the_leader_nothing_is_sent_for_a_moment() {
    simulate(3, async |stage| {
        let sender = Sender::new(stage.clock());
        let refusal = overloaded("it is a test");
        let _refused = spawn(Arc::clone(&sender).send(Traffic::Writes, Err(refusal.clone())));
        stage.clock().sleep(ROUND_TRIP + PAUSE / 2).await;
        assert_eq!(sender.burst(3, &Ok(())).await, vec![refusal; 3]);
        assert_eq!(sender.sent.load(Ordering::Relaxed), 1);
        assert_eq!(sender.burst(3, &Ok(())).await, []);
    });
}

#[test]
fn requests_that_wait_behind_failures_are_reported_as_not_sent() {
    simulate(4, async |stage| {
        let sender = Sender::new(stage.clock());
        let errors = sender.burst(1000, &Err(Error::Timeout)).await;
        let unknown = errors.iter().filter(|error| error.certainty() == Certainty::Unknown).count();
        assert_eq!((errors.len(), unknown), (1000, sender.sent.load(Ordering::Relaxed)));
        assert!(unknown < 250, "{unknown}");
    });
}

//! Old revisions are compacted by default: otherwise a cluster would fill its store within weeks.

use futures::future::BoxFuture;
use quorate::seams::{Clock, Monotonic, Seams, SharedClock, SystemClock, WallTime};
use quorate::store::{Error, RangeRequest, Txn};
use quorate::{Cluster, ClusterBuilder};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// How long Kubernetes keeps old revisions, and how often their number is checked.
const RETENTION: Duration = Duration::from_secs(300);
/// How often a sleeping task checks the clock.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// The machine's clock, which a test can advance.
#[derive(Clone, Debug)]
struct FastForwardClock {
    real: SharedClock,
    seconds: Arc<AtomicU64>,
}

impl FastForwardClock {
    fn ahead(&self) -> Duration {
        Duration::from_secs(self.seconds.load(Ordering::Relaxed))
    }
}

impl Clock for FastForwardClock {
    fn now(&self) -> Monotonic {
        self.real.now() + self.ahead()
    }

    fn wall(&self) -> WallTime {
        WallTime(self.real.wall().0 + self.ahead())
    }

    fn sleep_until(&self, deadline: Monotonic) -> BoxFuture<'static, ()> {
        let clock = self.clone();
        Box::pin(async move {
            while clock.now() < deadline {
                clock.real.sleep(POLL_INTERVAL).await;
            }
        })
    }
}

/// How much time passes until the store of a cluster has compacted an old value.
async fn forgotten_after(builder: ClusterBuilder) -> Duration {
    let clock = FastForwardClock { real: SystemClock::shared(), seconds: Arc::default() };
    let begun = clock.now();
    let seams = Seams { clock: Arc::new(clock.clone()), ..Seams::system() };
    let cluster = builder.bare().seams(seams).start().await.unwrap();
    let store = cluster.store();
    let old = store.txn(Txn::put("key", "old")).await.unwrap().revision;
    for _ in 0..1000 {
        store.txn(Txn::put("key", "new")).await.unwrap();
        match store.range(RangeRequest::key("key").at(old)).await {
            Ok(found) => assert_eq!(found.kvs[0].value, "old"),
            Err(Error::Compacted { .. }) => {
                let passed = clock.now() - begun;
                cluster.shutdown().await.unwrap();
                return passed;
            }
            Err(error) => panic!("{error}"),
        }
        clock.seconds.fetch_add(10, Ordering::Relaxed);
        clock.real.sleep(5 * POLL_INTERVAL).await;
    }
    panic!("the first value is still there after {:?}", clock.now() - begun);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn history_is_compacted_after_five_minutes_by_default() {
    let by_default = forgotten_after(Cluster::builder()).await;
    assert!(by_default >= RETENTION, "{by_default:?}");
    let by_revisions =
        forgotten_after(Cluster::builder().store(|store| store.history_revisions(2))).await;
    assert!(by_revisions >= RETENTION, "{by_revisions:?}");
}

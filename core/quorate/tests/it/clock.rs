//! A server that starts with a wrong clock, which is set later.

use futures::future::BoxFuture;
use quorate::{AdminClient, Cluster, ServeOptions};
use quorate_seams::{Clock, Monotonic, Seams, SharedClock, SystemClock, WallTime, timeout};
use std::sync::{Arc, Mutex};
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(120);

/// Shows a wrong time until that is removed.
#[derive(Debug)]
struct WrongClock {
    right: SharedClock,
    wrong: Mutex<Option<WallTime>>,
}

impl Clock for WrongClock {
    fn now(&self) -> Monotonic {
        self.right.now()
    }

    fn wall(&self) -> WallTime {
        self.wrong.lock().unwrap().unwrap_or_else(|| self.right.wall())
    }

    fn sleep_until(&self, deadline: Monotonic) -> BoxFuture<'static, ()> {
        self.right.sleep_until(deadline)
    }
}

async fn recovers_from(wrong: Duration) {
    let (dir, right) = (tempfile::tempdir().unwrap(), SystemClock::shared());
    let clock =
        Arc::new(WrongClock { right: right.clone(), wrong: Mutex::new(Some(WallTime(wrong))) });
    let seams = Seams { clock: clock.clone(), ..Seams::system() };
    let builder = Cluster::builder().data_dir(dir.path()).bare().seams(seams);
    let cluster = builder.serve(ServeOptions::new("127.0.0.1:0").tls()).start().await.unwrap();
    let answers =
        async || AdminClient::open(cluster.kubeconfig().unwrap()).unwrap().members().await.is_ok();
    assert!(!answers().await, "the certificates are of another time");
    *clock.wrong.lock().unwrap() = None;
    let recovered = async {
        while !answers().await {
            right.sleep(Duration::from_millis(500)).await;
        }
    };
    timeout(&*right, LIMIT, recovered).await.expect("the certificates are renewed");
    cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_that_starts_in_1970_renews_its_certificates() {
    recovers_from(Duration::from_secs(600)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_that_starts_in_the_future_renews_its_certificates() {
    recovers_from(SystemClock::shared().wall().0 * 2).await;
}

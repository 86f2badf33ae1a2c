//! Clients that rate films all the time and remember every acknowledged rating, to check that none is lost.

use crate::report::Failure;
use movie_recommender::web::HttpClient;
use movie_recommender::{Catalogue, FilmId, Viewers};
use quorate::json;
use quorate_seams::sync::Mutex;
use quorate_seams::{SystemClock, Task, spawn};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const RATERS: u32 = 4;
/// Pause between two ratings of one client: there are enough films for more than a minute.
const PAUSE: Duration = Duration::from_millis(50);

#[derive(Debug, Default)]
struct Journal {
    acknowledged: BTreeMap<(String, FilmId), f64>,
    count: usize,
    failed: usize,
}

pub(crate) struct Raters {
    journal: Arc<Mutex<Journal>>,
    _tasks: Vec<Task<()>>,
}

impl Raters {
    /// Starts to rate films through the ingestion Service at an address, as some of the existing viewers.
    pub(crate) fn start(address: &str) -> Self {
        let journal = Arc::new(Mutex::new(Journal::default()));
        let rate = |number| spawn(rate(address.to_owned(), number, journal.clone()));
        let tasks = (0..RATERS).map(rate).collect();
        Self { journal, _tasks: tasks }
    }

    /// How many ratings have been acknowledged.
    pub(crate) fn acknowledged(&self) -> usize {
        self.journal.lock().count
    }

    /// Compares the ratings acknowledged so far with those in the store.
    pub(crate) async fn check(&self, viewers: &Viewers) -> Result<String, Failure> {
        let (acknowledged, count, failed) = {
            let journal = self.journal.lock();
            (journal.acknowledged.clone(), journal.count, journal.failed)
        };
        let all = viewers.all().await?.into_iter();
        let all: BTreeMap<_, _> =
            all.map(|viewer| (viewer.metadata.name, viewer.spec.ratings)).collect();
        let stored =
            |viewer: &str, film: &FilmId| all.get(viewer)?.0.get(film).map(|it| f64::from(*it));
        let lost = acknowledged
            .iter()
            .filter(|((viewer, film), stars)| stored(viewer, film) != Some(**stars));
        match lost.count() {
            0 => Ok(format!("{count} ratings acknowledged, none lost, {failed} tried again")),
            lost => Err(format!("{lost} of {count} acknowledged ratings are lost").into()),
        }
    }
}

/// Each client rates each film once, so that there is only one right value.
async fn rate(address: String, number: u32, journal: Arc<Mutex<Journal>>) {
    let (clock, caller) = (SystemClock::shared(), HttpClient::default());
    let viewer = format!("viewer-{number:04}");
    for (at, film) in Catalogue::get().films().iter().enumerate() {
        let stars = [0.5, 1.5, 2.5, 3.5, 4.5][at % 5];
        let url = format!("http://{address}/viewers/{viewer}/ratings/{}", film.id);
        let body = json!({ "stars": stars }).to_string();
        loop {
            let answer = caller.send(hyper::Method::PUT, &url, body.clone()).await;
            let done = answer.is_ok_and(|answer| answer.status.is_success());
            {
                let mut journal = journal.lock();
                if done {
                    journal.acknowledged.insert((viewer.clone(), film.id), stars);
                    journal.count += 1;
                } else {
                    journal.failed += 1;
                }
            }
            clock.sleep(PAUSE).await;
            if done {
                break;
            }
        }
    }
}

//! Models: the trainer makes one for new ratings without listing all viewers again, and only valid models are used.

use crate::world::{World, get};
use hyper::StatusCode;
use movie_recommender::ingestion::import;
use movie_recommender::{Catalogue, Shelf, Stars, Training, training};
use quorate_seams::{Task, spawn};
use quorate_test_support::eventually;
use std::fs::{self, File};
use std::sync::Mutex;
use std::time::Duration;

/// Starts a trainer that writes to the volume of this world.
fn train(world: &World, how: Training) -> (Shelf, Task<()>) {
    let (viewers, models) = (world.viewers.clone(), Shelf::new(world.volume(), "model"));
    let shelf = models.clone();
    let training = async move {
        training::train(&viewers, &shelf, how, Duration::from_millis(1)).await;
    };
    (models, spawn(training))
}

/// The API server's metrics for list requests for viewers.
async fn lists(world: &World) -> String {
    let page = get(&format!("{}/metrics", world.api)).await;
    let wanted = ["apiserver_request_total{", "resource=\"viewers\"", "verb=\"LIST\""];
    let lines = page.lines().filter(|line| wanted.iter().all(|part| line.contains(part)));
    lines.collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rating_makes_a_new_model_without_reading_all_of_them_again() {
    let world = World::new().await;
    import(&world.viewers, 200).await.unwrap();
    let (models, _training) = train(&world, Training::default());
    let newest = || models.numbers().unwrap().first().copied().unwrap_or(0);
    eventually("a model", async || newest() > 0).await;
    let before = lists(&world).await;
    assert!(!before.is_empty());
    let rated = world.viewers.get("viewer-0007").await.unwrap().spec.ratings;
    let mut films = Catalogue::get().films().iter().map(|film| film.id);
    let film = films.find(|film| !rated.0.contains_key(film)).unwrap();
    for stars in [1.0, 3.0, 5.0] {
        let (known, stars) = (newest(), Stars::try_from(stars).unwrap());
        world.viewers.rate("viewer-0007", film, stars).await.unwrap();
        eventually("a newer model", async || newest() > known).await;
    }
    assert_eq!(lists(&world).await, before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_last_good_model_outlives_a_damaged_one_and_a_trainer_that_diverges() {
    let world = World::new().await;
    world.publish_any().await;
    let log = world.volume().join("trainer.log");
    let writer = Mutex::new(File::create(&log).unwrap());
    tracing_subscriber::fmt().with_ansi(false).with_writer(writer).init();
    let (models, _training) = train(&world, Training { rate: 50.0, ..Training::default() });
    let diverged = async || fs::read_to_string(&log).unwrap().contains("diverged");
    eventually("a word about the trainer", diverged).await;
    assert_eq!(models.numbers().unwrap(), [1]);

    let good = fs::read(models.path(1)).unwrap();
    fs::write(models.path(2), &good[..good.len() / 2]).unwrap();
    let metrics = format!("http://{}/metrics", world.serving);
    let refused = async || get(&metrics).await.contains("\nfiles_refused_total 1\n");
    eventually("a refusal", refused).await;
    let served = world.served("recommendations/viewer-0007", StatusCode::OK).await;
    assert_eq!(served["model"], 1);
}

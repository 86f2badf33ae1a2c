//! The services as their clients see them: over HTTP.

use crate::world::{NAMESPACE, World};
use futures::future::join_all;
use hyper::{Method, StatusCode};
use movie_recommender::ingestion::import;
use movie_recommender::web::{HttpClient, Refusal, Reply, Request, Server, Service};
use movie_recommender::{Catalogue, Stars};
use quorate_seams::spawn;
use serde_json::{Value, json};
use std::sync::Arc;
use tokio::sync::{Notify, oneshot};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ratings_lead_to_recommendations_of_other_films() {
    let world = World::new().await;
    let imported = import(&world.viewers, 200).await.unwrap();
    assert!(imported > 10_000, "{imported}");
    assert_eq!(import(&world.viewers, 200).await.unwrap(), imported, "once more changes nothing");
    world.served("readyz", StatusCode::SERVICE_UNAVAILABLE).await;
    let number = world.publish().await;
    world.served("readyz", StatusCode::OK).await;
    assert_eq!(world.served("popular", StatusCode::OK).await.as_array().unwrap().len(), 100);

    let name = json!({ "displayName": " <i>Łucja</i> " }).to_string();
    let (status, added) = world.ingest(Method::POST, "viewers", &name).await;
    assert_eq!(status, StatusCode::OK, "{added}");
    let viewer = added["viewer"].as_str().unwrap();
    let path = |revision: &Value| format!("recommendations/{viewer}?revision={revision}");
    let before = world.served(&path(&added["revision"]), StatusCode::OK).await;
    assert_eq!(before["model"], number);
    let first = &before["films"][0];
    let rating = format!("viewers/{viewer}/ratings/{}", first["id"]);
    let (status, rated) = world.ingest(Method::PUT, &rating, r#"{"stars": 4.5}"#).await;
    assert_eq!(status, StatusCode::OK, "{rated}");
    let after = world.served(&path(&rated["revision"]), StatusCode::OK).await;
    let films = after["films"].as_array().unwrap();
    assert_eq!(films.len(), 20);
    assert!(films.iter().all(|film| film["id"] != first["id"]), "it has been seen");
    let (_, known) = world.ingest(Method::GET, &format!("viewers/{viewer}"), "").await;
    let ratings = json!({ first["id"].to_string(): 4.5 });
    assert_eq!(known, json!({ "displayName": "<i>Łucja</i>", "ratings": ratings }));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ratings_at_the_same_time_are_all_kept() {
    let world = World::new().await;
    import(&world.viewers, 1).await.unwrap();
    let stars = Stars::try_from(2.5).unwrap();
    let films: Vec<_> = Catalogue::get().films().iter().take(12).map(|film| film.id).collect();
    let rate = |film| world.viewers.rate("viewer-0000", film, stars);
    for outcome in join_all(films.iter().copied().map(rate)).await {
        outcome.unwrap();
    }
    let ratings = world.viewers.get("viewer-0000").await.unwrap().spec.ratings;
    assert!(films.iter().all(|film| ratings.0.get(film) == Some(&stars)), "{ratings:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_requests_are_rejected_with_a_reason() {
    let world = World::new().await;
    import(&world.viewers, 1).await.unwrap();
    let (post, put) = (Method::POST, Method::PUT);
    let (bad, none) = (StatusCode::BAD_REQUEST, StatusCode::NOT_FOUND);
    let long = json!({ "displayName": "x".repeat(81) }).to_string();
    let large = "x".repeat(1 << 20);
    let film = "viewers/viewer-0000/ratings/1";
    let table = [
        (&put, film, r#"{"stars": 5.5}"#, bad, "0.5 to 5 stars"),
        (&put, film, r#"{"stars": 0}"#, bad, "0.5 to 5 stars"),
        (&put, film, r#"{"stars": 1e999}"#, bad, "out of range"),
        (&put, film, r#"{"stars": "5"}"#, bad, "expected f64"),
        (&put, film, r#"{"stars": 3, "at": 1}"#, bad, "unknown field"),
        (&put, film, "", bad, "EOF"),
        (&put, film, &large, StatusCode::PAYLOAD_TOO_LARGE, "larger than"),
        (&put, "viewers/viewer-0000/ratings/1683", r#"{"stars": 3}"#, none, "no film"),
        (&put, "viewers/viewer-0000/ratings/-1", r#"{"stars": 3}"#, none, "no film"),
        (&put, "viewers/nobody/ratings/1", r#"{"stars": 3}"#, none, "nobody"),
        (&put, "viewers/..%2F..%2Fnodes/ratings/1", r#"{"stars": 3}"#, none, "not found"),
        (&post, "viewers", r#"{"displayName": "  "}"#, bad, "1 to 80 characters"),
        (&post, "viewers", &long, bad, "1 to 80 characters"),
        (&post, "elsewhere", "", none, "there is no POST /elsewhere"),
    ];
    for (method, path, body, status, reason) in table {
        let (found, value) = world.ingest(method.clone(), path, body).await;
        let text = value["error"].as_str().unwrap_or_default();
        let body = body.get(..30).unwrap_or(body);
        assert!(found == status && text.contains(reason), "{path} {body}: {found} {value}");
    }
    world.publish_any().await;
    for (path, status) in
        [("recommendations/nobody", none), ("recommendations/viewer-0000?revision=x", bad)]
    {
        assert!(world.served(path, status).await["error"].is_string());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_malformed_viewer_does_not_block_others() {
    let world = World::new().await;
    let by_hand = json!({
        "apiVersion": "movies.example/v1", "kind": "Viewer",
        "metadata": { "name": "by-hand", "namespace": NAMESPACE },
        "spec": { "displayName": "Ada", "ratings": { "no film": 3 } },
    });
    let object = quorate::resources::Object::from_value(by_hand).unwrap();
    world.cluster.objects().create(object).await.unwrap();
    world.publish_any().await;
    assert_eq!(world.viewers.all().await.unwrap().len(), 200);
    world.served("recommendations/viewer-0007", StatusCode::OK).await;
    world.served("recommendations/by-hand", StatusCode::NOT_FOUND).await;
}

/// A service whose first response waits for a signal.
struct Slow(tokio::sync::Mutex<Option<oneshot::Receiver<()>>>, Arc<Notify>);

impl Service for Slow {
    async fn answer(&self, _: Request) -> Result<Reply, Refusal> {
        self.1.notify_one();
        let allowed = self.0.lock().await.take();
        if let Some(allowed) = allowed {
            allowed.await.unwrap();
        }
        Ok(Reply::text("text/plain", "done"))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shutdown_drains_requests_in_flight() {
    let ((allow, allowed), (end, ended)) = (oneshot::channel(), oneshot::channel::<()>());
    let asked = Arc::new(Notify::new());
    let slow = Slow(Some(allowed).into(), asked.clone());
    let server = Server::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", server.address().unwrap());
    let running = spawn(server.run(slow, async { drop(ended.await) }));
    let same = url.clone();
    let asking = spawn(async move { HttpClient::default().get(&same).await.unwrap().body });
    asked.notified().await;
    end.send(()).unwrap();
    allow.send(()).unwrap();
    assert_eq!(asking.join().await.unwrap(), "done");
    running.join().await.unwrap();
    assert!(HttpClient::default().get(&url).await.is_err(), "nobody is there any more");
}

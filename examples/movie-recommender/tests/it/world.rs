//! The services of the recommender, with ratings in the API of an in-memory cluster.

use hyper::{Method, StatusCode};
use movie_recommender::ingestion::{Ingestion, import};
use movie_recommender::web::{HttpClient, Server, Service};
use movie_recommender::{Features, Ratings, Serving, Shelf, Training, UserInterface, Viewers};
use quorate::Cluster;
use quorate_seams::{Task, spawn};
use quorate_test_support::eventually;
use serde_json::Value;
use std::future::pending;
use std::path::Path;
use std::sync::Arc;

pub(crate) const NAMESPACE: &str = "movies";

/// Ingestion, serving and the page, with a cluster that has no nodes.
pub(crate) struct World {
    pub(crate) cluster: Cluster,
    /// The URL of the API.
    pub(crate) api: String,
    pub(crate) viewers: Viewers,
    volume: tempfile::TempDir,
    ingestion: String,
    pub(crate) serving: String,
    /// The address of the page.
    pub(crate) page: String,
    caller: HttpClient,
    _tasks: Vec<Task<()>>,
}

/// Serves until the test ends.
async fn run(service: impl Service) -> (String, Task<()>) {
    let server = Server::bind("127.0.0.1:0").await.unwrap();
    let address = server.address().unwrap().to_string();
    (address, spawn(server.run(service, pending())))
}

impl World {
    pub(crate) async fn new() -> Self {
        let cluster = Cluster::builder().serve("127.0.0.1:0").start().await.unwrap();
        let manifest = include_str!("../../manifests/01-movies.yaml");
        cluster.load("01-movies.yaml", manifest).await.unwrap();
        let api = format!("http://{}", cluster.api_address().unwrap());
        let viewers = Viewers::connect(&api, NAMESPACE).unwrap();
        let volume = tempfile::tempdir().unwrap();
        let (ingestion, first) = run(Ingestion::new(viewers.clone())).await;
        let serving = Arc::new(Serving::default());
        let (followed, following, path) =
            (serving.clone(), viewers.clone(), volume.path().to_owned());
        let second = spawn(async move { followed.follow(&following, &path).await });
        let (serving, third) = run(serving).await;
        let people = UserInterface::between(viewers.clone(), &ingestion, &serving);
        let (page, fourth) = run(people).await;
        let (caller, _tasks) = (HttpClient::default(), vec![first, second, third, fourth]);
        Self { cluster, api, viewers, volume, ingestion, serving, page, caller, _tasks }
    }

    /// The directory with models and features.
    pub(crate) fn volume(&self) -> &Path {
        self.volume.path()
    }

    pub(crate) async fn ask(&self, method: Method, url: &str, body: &str) -> (StatusCode, Value) {
        let answer = self.caller.send(method, url, body.to_owned()).await.unwrap();
        (answer.status, serde_json::from_slice(&answer.body).unwrap_or_default())
    }

    pub(crate) async fn ingest(
        &self,
        method: Method,
        path: &str,
        body: &str,
    ) -> (StatusCode, Value) {
        self.ask(method, &format!("http://{}/{path}", self.ingestion), body).await
    }

    /// Repeats a request to the serving service until the response has this status.
    pub(crate) async fn served(&self, path: &str, status: StatusCode) -> Value {
        self.asked(&self.serving, path, status).await
    }

    /// Repeats a request to a server until the response has this status.
    pub(crate) async fn asked(&self, server: &str, path: &str, status: StatusCode) -> Value {
        let url = format!("http://{server}/{path}");
        let attempt = async || {
            let (found, value) = self.ask(Method::GET, &url, "").await;
            if found == status { Ok(value) } else { Err(found) }
        };
        eventually(&format!("{path} gives {status}"), attempt).await
    }

    /// Trains a model with the ratings in the store.
    pub(crate) async fn publish(&self) -> u64 {
        publish(&self.viewers, self.volume()).await
    }

    /// Imports the generated data set, and waits until a model of it is in use.
    pub(crate) async fn publish_any(&self) {
        import(&self.viewers, 200).await.unwrap();
        self.publish().await;
        self.served("readyz", StatusCode::OK).await;
    }
}

/// Computes features and a model from all ratings. Returns the model's number.
pub(crate) async fn publish(viewers: &Viewers, volume: &Path) -> u64 {
    let all = viewers.all().await.unwrap();
    let ratings: Vec<Ratings> = all.into_iter().map(|viewer| viewer.spec.ratings).collect();
    let features = serde_json::to_vec(&Features::of(&ratings)).unwrap();
    Shelf::new(volume, "features").publish(&features).unwrap();
    let model = Training::default().run(&ratings).unwrap().bytes().unwrap();
    Shelf::new(volume, "model").publish(&model).unwrap()
}

/// The body of a response to `GET`.
pub(crate) async fn get(url: &str) -> String {
    String::from_utf8(HttpClient::default().get(url).await.unwrap().body.to_vec()).unwrap()
}

//! Steps that use the page, with valid and with invalid requests.

use crate::report::Failure;
use crate::stage::Stage;
use hyper::{Method, StatusCode};
use movie_recommender::{Catalogue, Film};
use quorate::json;
use quorate::serde_json::Value;

/// A name that contains markup characters.
const NAME: &str = "Zoë <b>& friends</b>";
/// Number of films that a user rates well, and number of those rated badly.
const RATED: usize = 10;
/// How often the user reloads the page.
const ATTEMPTS: usize = 10;

impl Stage {
    /// A new user rates films of one genre well and others badly, and then gets more recommendations of that genre.
    pub(crate) async fn visit(&self) -> Result<String, Failure> {
        let url = format!("http://{}/", self.address("page")?);
        // The proxy learns of a ready pod a moment after the cache does.
        let page = self.observe("the page", async || self.caller.get(&url).await.ok()).await?;
        if !String::from_utf8_lossy(&page.body).contains("<title>Films for you</title>") {
            return Err("there is no page".into());
        }
        let entered = self.api(Method::POST, "viewers", json!({ "displayName": NAME })).await?;
        let viewer = entered["viewer"].as_str().ok_or("no viewer was made")?.to_owned();
        let known = self.api(Method::GET, &format!("viewers/{viewer}"), Value::Null).await?;
        if known["displayName"] != NAME {
            return Err(format!("the name has become {}", known["displayName"]).into());
        }
        let before = self.recommended(&viewer, &entered["revision"]).await?;
        let genre = Catalogue::get().films()[0].genres[0];
        let is_of = |film: &&Film| film.genres.contains(&genre);
        let films = || Catalogue::get().films().iter();
        let liked = films().filter(is_of).map(|film| (film, 5.0)).take(RATED);
        let others = films().filter(|film| !is_of(film)).map(|film| (film, 1.0)).take(RATED);
        let mut revision = Value::Null;
        for (film, stars) in liked.chain(others) {
            let path = format!("viewers/{viewer}/ratings/{}", film.id);
            revision =
                self.api(Method::PUT, &path, json!({ "stars": stars })).await?["revision"].take();
        }
        let count = |films: &[Value]| {
            let of_genre = |film: &&Value| {
                film["genres"]
                    .as_array()
                    .is_some_and(|all| all.iter().any(|it| *it == genre.name()))
            };
            films.iter().filter(of_genre).count()
        };
        let mut after = Vec::new();
        // A pod that has waited a second for the ratings answers without them.
        for _ in 0..ATTEMPTS {
            after = self.recommended(&viewer, &revision).await?;
            if count(&after) > count(&before) {
                break;
            }
        }
        let (few, many) = (count(&before), count(&after));
        if many <= few {
            return Err(format!(
                "of 20 films {few} were {genre}, and then {many}",
                genre = genre.name()
            )
            .into());
        }
        Ok(format!(
            "20 ratings later, {many} of 20 recommended films are of the genre {}, before it were {few}",
            genre.name()
        ))
    }

    async fn recommended(&self, viewer: &str, revision: &Value) -> Result<Vec<Value>, Failure> {
        let path = format!("recommendations/{viewer}?revision={revision}");
        match self.api(Method::GET, &path, Value::Null).await?["films"].take() {
            Value::Array(films) if films.len() == 20 => Ok(films),
            other => Err(format!("not 20 films: {other}").into()),
        }
    }

    /// Sends a request like the page does.
    async fn api(&self, method: Method, path: &str, body: Value) -> Result<Value, Failure> {
        let url = format!("http://{}/api/{path}", self.address("page")?);
        let body = if body.is_null() { String::new() } else { body.to_string() };
        Ok(self.caller.send(method, &url, body).await?.json()?)
    }

    /// Checks that invalid requests are rejected with the right status.
    pub(crate) async fn nonsense(&self) -> Result<String, Failure> {
        let (put, get) = (Method::PUT, Method::GET);
        let film = "viewers/viewer-0000/ratings/1";
        let large = "9".repeat(1 << 20);
        let requests = [
            (&put, film, r#"{"stars": 7}"#, StatusCode::BAD_REQUEST),
            (&put, film, r#"{"stars": "#, StatusCode::BAD_REQUEST),
            (&put, film, &large, StatusCode::PAYLOAD_TOO_LARGE),
            (&put, "viewers/viewer-0000/ratings/99999", r#"{"stars": 3}"#, StatusCode::NOT_FOUND),
            (&put, "viewers/nobody/ratings/1", r#"{"stars": 3}"#, StatusCode::NOT_FOUND),
            (&get, "recommendations/nobody", "", StatusCode::NOT_FOUND),
        ];
        for (method, path, body, expected) in &requests {
            let url = format!("http://{}/api/{path}", self.address("page")?);
            let answer = self.caller.send((*method).clone(), &url, (*body).to_owned()).await?;
            if answer.status != *expected {
                let sent = body.get(..40).unwrap_or(body);
                return Err(format!("{method} {path} {sent} gives {}", answer.status).into());
            }
        }
        Ok(format!("{} wrong requests are refused", requests.len()))
    }
}

//! The responses of the service, which equal those of `recommender serve`.

use crate::files::Files;
use crate::now;
use movie_recommender_model::{Features, Knowledge, Model, RecommendError};
use quorate_metrics::{FORMAT, Page, Type};
use serde_json::json;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long a request waits for a rating that the viewer has just given.
const FRESH_RATING_TIMEOUT: Duration = Duration::from_secs(1);
const JSON: &str = "application/json";

/// A parsed request.
#[derive(Debug)]
pub(crate) struct Question {
    method: String,
    path: String,
    query: String,
    asked: Instant,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Answer {
    status: u16,
    kind: &'static str,
    body: Vec<u8>,
}

/// The data from which requests are answered.
pub(crate) struct Answers {
    pub(crate) known: Knowledge,
    /// The store revision up to which the ratings are known; 0 until all of them have been read.
    pub(crate) seen: u64,
    models: Files,
    features: Files,
    requests: u64,
}

impl Question {
    pub(crate) fn new(method: String, target: &str) -> Self {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        Self { method, path: path.to_owned(), query: query.to_owned(), asked: now() }
    }

    /// The store revision that the response must reflect.
    fn revision(&self) -> Option<&str> {
        let mut pairs = self.query.split('&').filter_map(|pair| pair.split_once('='));
        pairs.find(|(name, _)| *name == "revision").map(|(_, value)| value)
    }
}

impl Answer {
    fn text(kind: &'static str, body: impl Into<Vec<u8>>) -> Self {
        Self { status: 200, kind, body: body.into() }
    }

    pub(crate) fn refusal(status: u16, reason: &str) -> Self {
        Self { status, kind: JSON, body: json!({ "error": reason }).to_string().into() }
    }

    fn lacking(lacking: &RecommendError) -> Self {
        let status = match lacking {
            RecommendError::Viewer(_) => 404,
            RecommendError::Files => 503,
        };
        Self::refusal(status, &lacking.to_string())
    }

    /// Appends the response to `to`. `last` announces that the connection closes after it.
    pub(crate) fn write(&self, last: bool, to: &mut Vec<u8>) {
        let word = match self.status {
            200 => "OK",
            400 => "Bad Request",
            404 => "Not Found",
            _ => "Service Unavailable",
        };
        let head = format!(
            "HTTP/1.1 {} {word}\r\ncontent-type: {}\r\ncontent-length: {}\r\ncache-control: no-store\r\n\
             x-content-type-options: nosniff\r\n{}\r\n",
            self.status,
            self.kind,
            self.body.len(),
            if last { "connection: close\r\n" } else { "" },
        );
        to.extend_from_slice(head.as_bytes());
        to.extend_from_slice(&self.body);
    }
}

impl Answers {
    pub(crate) fn new(volume: &Path) -> Self {
        let (models, features) = (Files::new(volume, "model"), Files::new(volume, "features"));
        Self { known: Knowledge::default(), seen: 0, models, features, requests: 0 }
    }

    /// Loads the newest valid model and features from the volume.
    pub(crate) fn look(&mut self) {
        if let Some((number, model)) = self.models.newer(Model::read) {
            self.known.model = Some((number, Arc::new(model)));
        }
        let read = |bytes: &[u8]| serde_json::from_slice::<Features>(bytes);
        if let Some((_, features)) = self.features.newer(read) {
            self.known.features = Some(Arc::new(features));
        }
    }

    /// Answers a request; `None` as long as it has to wait for a newer rating.
    pub(crate) fn to(&mut self, question: &Question) -> Option<Answer> {
        let path: Vec<&str> = question.path.split('/').skip(1).collect();
        let ready = self.known.model.is_some() && self.seen > 0;
        match (question.method.as_str(), &path[..]) {
            (_, ["healthz"]) => return Some(Answer::text("text/plain", "ok\n")),
            (_, ["readyz"]) if ready => return Some(Answer::text("text/plain", "ok\n")),
            (_, ["readyz"]) => return Some(Answer::refusal(503, "not ready yet")),
            (_, ["metrics"]) => return Some(Answer::text(FORMAT, self.metrics())),
            _ => {}
        }
        let answer = match (question.method.as_str(), &path[..]) {
            ("GET", ["recommendations", viewer]) => self.recommend(viewer, question)?,
            ("GET", ["popular"]) => match self.known.popular() {
                Ok(films) => Answer::text(JSON, films),
                Err(lacking) => Answer::lacking(&lacking),
            },
            (method, _) => Answer::refusal(404, &format!("there is no {method} {}", question.path)),
        };
        self.requests += 1;
        Some(answer)
    }

    fn recommend(&self, viewer: &str, question: &Question) -> Option<Answer> {
        match question.revision().map(str::parse::<u64>) {
            Some(Err(_)) => return Some(Answer::refusal(400, "revision must be a number")),
            // After that time, an older state is better than no response.
            Some(Ok(wanted))
                if self.seen < wanted && question.asked.elapsed() < FRESH_RATING_TIMEOUT =>
            {
                return None;
            }
            _ => {}
        }
        Some(match self.known.of(viewer) {
            Ok(case) => Answer::text(JSON, case.recommend()),
            Err(lacking) => Answer::lacking(&lacking),
        })
    }

    fn metrics(&self) -> String {
        let mut page = Page::default();
        let mut add = |name: &str, kind, help: &str, value: u64| page.one(name, kind, help, value);
        let model = self.known.model.as_ref().map_or(0, |(number, _)| *number);
        let (viewers, refused) =
            (self.known.viewers.len(), self.models.refused + self.features.refused);
        add("http_requests_total", Type::Counter, "Requests to the service.", self.requests);
        add("model_number", Type::Gauge, "Number of the model in use.", model);
        add("viewers", Type::Gauge, "Viewers with known ratings.", viewers as u64);
        let help = "Damaged files of models and features.";
        add("files_refused_total", Type::Counter, help, refused);
        page.into_text()
    }
}

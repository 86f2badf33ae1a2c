//! The ratings of all viewers: one watch on the API, which starts with the existing objects.

use crate::answers::Answers;
use crate::tell;
use httparse::{EMPTY_HEADER, Response, Status};
use movie_recommender_model::Ratings;
use serde::Deserialize;
use serde_json::Value;
use std::collections::{BTreeMap, HashMap};
use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::sync::Arc;

/// The annotation of the bookmark that follows the existing objects.
const ALL: &str = "k8s.io/initial-events-end";

pub(crate) struct Feed {
    stream: TcpStream,
    heard: Vec<u8>,
    /// Whether the head of the response was read.
    begun: bool,
    /// Collects the existing viewers until all are read. Until then the previous ones stay in use.
    first: Option<HashMap<String, Arc<Ratings>>>,
}

#[derive(Deserialize)]
struct Change {
    #[serde(rename = "type")]
    kind: String,
    object: Viewer,
}

#[derive(Deserialize)]
struct Viewer {
    #[serde(default)]
    metadata: Metadata,
    #[serde(default)]
    spec: Value,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Metadata {
    name: String,
    resource_version: String,
    annotations: BTreeMap<String, String>,
}

#[derive(Deserialize)]
struct Spec {
    #[serde(default)]
    ratings: Ratings,
}

impl Feed {
    /// Starts a watch on all viewers at an API server.
    pub(crate) fn open(server: &str, namespace: &str) -> io::Result<Self> {
        let host = server.trim_end_matches('/').strip_prefix("http://");
        let host = host.ok_or_else(|| io::Error::other("only http:// URLs are supported"))?;
        let mut stream = TcpStream::connect(host)?;
        // HTTP/1.0 has no chunked encoding: the body lasts until the connection ends.
        let request = format!(
            "GET /apis/movies.example/v1/namespaces/{namespace}/viewers?watch=true&allowWatchBookmarks=true\
             &sendInitialEvents=true&resourceVersionMatch=NotOlderThan HTTP/1.0\r\n\
             host: {host}\r\naccept: application/json\r\n\r\n"
        );
        stream.write_all(request.as_bytes())?;
        stream.set_nonblocking(true)?;
        Ok(Self { stream, heard: Vec::new(), begun: false, first: Some(HashMap::new()) })
    }

    /// Applies the events that have arrived. Returns whether there were any.
    pub(crate) fn read(&mut self, answers: &mut Answers) -> io::Result<bool> {
        let (mut piece, mut heard) = ([0; 16 * 1024], false);
        loop {
            match self.stream.read(&mut piece) {
                Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
                Ok(length) => {
                    self.heard.extend_from_slice(&piece[..length]);
                    self.take(answers)?;
                    heard = true;
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(heard),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Applies all complete lines.
    fn take(&mut self, answers: &mut Answers) -> io::Result<()> {
        if !self.begun {
            let Some(length) = head(&self.heard)? else { return Ok(()) };
            self.heard.drain(..length);
            self.begun = true;
        }
        let Some(end) = self.heard.iter().rposition(|byte| *byte == b'\n') else { return Ok(()) };
        let rest = self.heard.split_off(end + 1);
        let lines = std::mem::replace(&mut self.heard, rest);
        for line in lines.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
            self.change(serde_json::from_slice(line)?, answers)?;
        }
        Ok(())
    }

    fn change(&mut self, change: Change, answers: &mut Answers) -> io::Result<()> {
        let Change { kind, object: Viewer { metadata, spec } } = change;
        let viewers = self.first.as_mut().unwrap_or(&mut answers.known.viewers);
        match kind.as_str() {
            "ADDED" | "MODIFIED" => match serde_json::from_value::<Spec>(spec) {
                Ok(spec) => drop(viewers.insert(metadata.name, Arc::new(spec.ratings))),
                Err(error) => tell(&format!("ignoring viewer {}: {error}", metadata.name)),
            },
            "DELETED" => drop(viewers.remove(&metadata.name)),
            "BOOKMARK" if metadata.annotations.contains_key(ALL) => {
                if let Some(all) = self.first.take() {
                    answers.known.viewers = all;
                }
            }
            "BOOKMARK" => {}
            other => return Err(io::Error::other(format!("unexpected watch event {other}"))),
        }
        if self.first.is_none() {
            let revision = metadata.resource_version.parse().unwrap_or(0);
            answers.seen = answers.seen.max(revision);
        }
        Ok(())
    }
}

/// The length of the response's head; `None` if it is incomplete.
fn head(heard: &[u8]) -> io::Result<Option<usize>> {
    let mut headers = [EMPTY_HEADER; 64];
    let mut response = Response::new(&mut headers);
    match (response.parse(heard).map_err(io::Error::other)?, response.code) {
        (Status::Partial, _) => Ok(None),
        (Status::Complete(length), Some(200)) => Ok(Some(length)),
        (_, code) => Err(io::Error::other(format!("status {}", code.unwrap_or(0)))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    #[test]
    fn ratings_apply_once_the_initial_list_is_complete() {
        let mut answers = Answers::new(Path::new("/none"));
        let mut feed = feed();
        let viewer = |kind: &str, name: &str, version: u32, stars: &str| {
            let ratings = format!(r#"{{"ratings":{{"1":{stars}}}}}"#);
            let metadata = format!(r#"{{"name":"{name}","resourceVersion":"{version}"}}"#);
            format!(r#"{{"type":"{kind}","object":{{"metadata":{metadata},"spec":{ratings}}}}}"#)
                + "\n"
        };
        let end = r#"{"type":"BOOKMARK","object":{"metadata":{"resourceVersion":"7","annotations":{"k8s.io/initial-events-end":"true"}}}}"#;
        let first = viewer("ADDED", "ada", 5, "4.5") + &viewer("ADDED", "bob", 6, "7");
        let text = format!("HTTP/1.0 200 OK\r\nx: y\r\n\r\n{first}{end}\n");
        let (one, two) = text.split_at(60);
        hear(&mut feed, one, &mut answers).unwrap();
        assert_eq!((answers.known.viewers.len(), answers.seen), (0, 0));
        hear(&mut feed, two, &mut answers).unwrap();
        let names: Vec<&str> = answers.known.viewers.keys().map(String::as_str).collect();
        assert_eq!((names, answers.seen), (vec!["ada"], 7), "seven stars are none");

        hear(&mut feed, &viewer("MODIFIED", "cleo", 9, "1"), &mut answers).unwrap();
        hear(&mut feed, &viewer("DELETED", "ada", 10, "4.5"), &mut answers).unwrap();
        assert!(answers.known.viewers.contains_key("cleo") && answers.seen == 10);
        assert_eq!(answers.known.viewers.len(), 1);
        let expired = r#"{"type":"ERROR","object":{"kind":"Status","code":410}}"#;
        assert!(hear(&mut feed, &format!("{expired}\n"), &mut answers).is_err());
        assert!(head(b"HTTP/1.1 403 Forbidden\r\n\r\n").is_err());
    }

    fn hear(feed: &mut Feed, text: &str, answers: &mut Answers) -> io::Result<()> {
        feed.heard.extend_from_slice(text.as_bytes());
        feed.take(answers)
    }

    /// A feed whose server sends nothing.
    fn feed() -> Feed {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        Feed { stream, heard: Vec::new(), begun: false, first: Some(HashMap::new()) }
    }
}

//! The version of the engine's API.

use quorate_docker::diagnose;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixListener;

#[tokio::test(flavor = "multi_thread")]
async fn requests_name_the_negotiated_version() {
    let dir = tempfile::tempdir().unwrap();
    let socket = dir.path().join("engine.sock");
    let listener = UnixListener::bind(&socket).unwrap();
    let answer = move || {
        let (mut stream, body) = (listener.accept().unwrap().0, r#"{"ApiVersion": "1.44"}"#);
        let lines = BufReader::new(&stream).lines().map(Result::unwrap);
        let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
        // The diagnosis first checks that it can connect.
        let first = head.into_iter().next()?;
        write!(stream, "HTTP/1.0 200 OK\r\n\r\n{body}").unwrap();
        Some(first)
    };
    let engine = quorate_seams::spawn_blocking(move || {
        std::iter::repeat_with(answer).flatten().take(2).collect::<Vec<_>>()
    });
    let (requests, _) = tokio::join!(engine, diagnose(&socket));
    assert_eq!(requests.unwrap(), ["GET /version HTTP/1.1", "GET /v1.44/info HTTP/1.1"]);
}

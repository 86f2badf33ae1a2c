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
        write!(stream, "HTTP/1.0 200 OK\r\n\r\n{body}").unwrap();
        head[0].clone()
    };
    let engine = quorate_seams::spawn_blocking(move || [answer(), answer()]);
    let (requests, _) = tokio::join!(engine, diagnose(&socket));
    assert_eq!(requests.unwrap(), ["GET /version HTTP/1.1", "GET /v1.44/info HTTP/1.1"]);
}

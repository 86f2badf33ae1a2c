//! A client of the platform and of its apps.

use axum::BoxError;
use quorate_runtime::seams::{SystemClock, timeout};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
const WAIT_LIMIT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The body of a response with the status 200. It follows a redirect, without the token.
pub async fn request(method: &str, url: &str, token: &str, body: &str) -> Result<String, BoxError> {
    let mut response = exchange(method, url, token, body).await?;
    if let Some(location) = response.lines().find_map(|line| line.strip_prefix("location: ")) {
        response = exchange(method, location, "", body).await?;
    }
    let (head, body) = response.split_once("\r\n\r\n").ok_or("no response")?;
    match head.split(' ').nth(1).ok_or("no status")? {
        "200" => Ok(body.to_owned()),
        status => Err(format!("status {status}: {body}").into()),
    }
}

/// One exchange of HTTP/1.0, in which the body ends with the connection.
async fn exchange(method: &str, url: &str, token: &str, body: &str) -> Result<String, BoxError> {
    let (address, path) = url.trim_start_matches("http://").split_once('/').ok_or("no path")?;
    let length = body.len();
    let request = format!(
        "{method} /{path} HTTP/1.0\r\nhost: {address}\r\nauthorization: Bearer {token}\r\ncontent-length: {length}\r\n\r\n{body}"
    );
    let exchanged = async {
        let mut stream = TcpStream::connect(address).await?;
        stream.write_all(request.as_bytes()).await?;
        let mut response = String::new();
        stream.read_to_string(&mut response).await?;
        Ok(response)
    };
    timeout(&*SystemClock::shared(), REQUEST_TIMEOUT, exchanged).await.ok_or("no answer")?
}

/// Repeats an attempt until it succeeds, or returns its last error.
pub async fn retry<T>(
    mut attempt: impl AsyncFnMut() -> Result<T, BoxError>,
) -> Result<T, BoxError> {
    let clock = SystemClock::shared();
    let deadline = clock.now() + WAIT_LIMIT;
    loop {
        match attempt().await {
            Err(_) if clock.now() < deadline => clock.sleep(POLL_INTERVAL).await,
            outcome => return outcome,
        }
    }
}

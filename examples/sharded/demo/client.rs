//! A client of the service.

use axum::BoxError;
use quorate_runtime::seams::SystemClock;
use quorate_runtime::seams::sync::Mutex;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

pub(crate) const PARTITIONS: usize = 16;
const WRITE_INTERVAL: Duration = Duration::from_millis(40);

/// A message that an instance has acknowledged.
#[derive(Debug)]
pub(crate) struct Acknowledged {
    pub(crate) owner: usize,
    pub(crate) partition: usize,
    pub(crate) path: String,
    pub(crate) text: String,
}

/// Offers one instance messages for all partitions in turn. `all` has the addresses of all instances.
pub(crate) async fn write(
    instance: usize,
    all: Vec<SocketAddr>,
    acknowledged: Arc<Mutex<Vec<Acknowledged>>>,
) {
    let clock = SystemClock::shared();
    for (count, partition) in (0..PARTITIONS).cycle().enumerate() {
        let text = format!("message {count} to instance {instance}");
        let url = format!("http://{}/{partition}", all[instance]);
        if let Ok(response) = request("POST", &url, &text).await {
            let is_owner = |http: &SocketAddr| response.served_by == Some(http.to_string());
            let owner = all.iter().position(is_owner);
            if let Ok(path) = response.success() {
                let owner =
                    owner.expect("a successful response names the instance that has served it");
                acknowledged.lock().push(Acknowledged { owner, partition, path, text });
            }
        }
        clock.sleep(WRITE_INTERVAL).await;
    }
}

/// What a service has answered.
#[derive(Debug)]
pub struct Response {
    status: String,
    served_by: Option<String>,
    body: String,
}

impl Response {
    /// The body, if the status is 200.
    pub fn success(self) -> Result<String, BoxError> {
        if self.status != "200" {
            return Err(format!("status {}: {}", self.status, self.body).into());
        }
        Ok(self.body)
    }
}

/// One exchange of HTTP/1.0, in which the body ends with the connection.
pub async fn request(method: &str, url: &str, body: &str) -> Result<Response, BoxError> {
    let (address, path) = url.trim_start_matches("http://").split_once('/').ok_or("no path")?;
    let length = body.len();
    let request = format!("{method} /{path} HTTP/1.0\r\ncontent-length: {length}\r\n\r\n{body}");
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(request.as_bytes()).await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    let (head, body) = response.split_once("\r\n\r\n").ok_or("no response")?;
    Ok(Response {
        status: head.split(' ').nth(1).ok_or("no status")?.to_owned(),
        served_by: head
            .lines()
            .find_map(|line| line.strip_prefix("served-by: "))
            .map(str::to_owned),
        body: body.to_owned(),
    })
}

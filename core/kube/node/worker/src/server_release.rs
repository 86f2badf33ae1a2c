//! Refuses servers of a release with which this node cannot work.

use crate::Error;
use crate::error::failed;
use quorate_api_client::{Call, Client};
use quorate_seams::{SharedClock, timeout};
use serde_json::Value;
use std::time::Duration;

/// The major and minor version of the oldest supported release.
const OLDEST: (u32, u32) = (0, 5);
/// A node has to start even if no server answers. This is time to connect to a distant server.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(12);
/// Pause between two attempts of [`report_when_known`].
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// Fails if a server answers and is too old. Otherwise returns whether a server has told its version.
pub(crate) async fn check(client: &Client, node: &str, clock: &SharedClock) -> Result<bool, Error> {
    let Some(version) = timeout(&**clock, CONTACT_TIMEOUT, version(client)).await.flatten() else {
        return Ok(false);
    };
    let Some(release) = unsupported_release(&version) else { return Ok(true) };
    let (major, minor) = OLDEST;
    let reason = format!(
        "its server runs release {release}, which is older than {major}.{minor}: stop all servers and agents and \
         upgrade them together, or upgrade through {major}.{minor}"
    );
    Err(failed(node, reason))
}

/// For a node that has started without a server: logs the refusal once a server answers. The node's pods keep running.
pub(crate) async fn report_when_known(client: Client, node: String, clock: SharedClock) {
    loop {
        clock.sleep(RETRY_INTERVAL).await;
        match check(&client, &node, &clock).await {
            Ok(true) => return,
            Ok(false) => {}
            Err(error) => tracing::error!(%error, "this node cannot work with its server"),
        }
    }
}

/// The `gitVersion` of a server, such as `v1.34.0+quorate-0.5.0`.
async fn version(client: &Client) -> Option<String> {
    let (_, body) = client.channel().ask(&Call::get("/version")).await.ok()?;
    let info: Value = serde_json::from_slice(&body).ok()?;
    Some(info["gitVersion"].as_str()?.to_owned())
}

/// The release of Quorate in a `gitVersion`, if that release is too old.
fn unsupported_release(version: &str) -> Option<&str> {
    let (_, release) = version.split_once("+quorate-")?;
    let mut numbers = release.split('.').map(|number| number.parse::<u32>().ok());
    ((numbers.next()??, numbers.next()??) < OLDEST).then_some(release)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{JoinOptions, Registration};
    use http_body_util::Full;
    use hyper::body::Bytes;
    use hyper::server::conn::http1;
    use hyper::service::service_fn;
    use hyper_util::rt::TokioIo;
    use quorate_api_client::JoinToken;
    use quorate_seams::{Task, TaskSet, spawn};
    use serde_json::json;
    use std::convert::Infallible;
    use tokio::net::TcpListener;

    /// The URL of a server that answers every request with its version.
    async fn server(release: &str) -> (String, Task<()>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let info = json!({ "gitVersion": format!("v1.34.0+quorate-{release}") });
        let body = Bytes::from(info.to_string());
        let serving = spawn(async move {
            let connections = TaskSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                let body = body.clone();
                let service = service_fn(move |_| {
                    let response = hyper::Response::new(Full::new(body.clone()));
                    std::future::ready(Ok::<_, Infallible>(response))
                });
                connections.spawn(async move {
                    let _ =
                        http1::Builder::new().serve_connection(TokioIo::new(stream), service).await;
                });
            }
        });
        (url, serving)
    }

    #[test]
    fn releases_are_compared_by_their_numbers() {
        for (release, is_refused) in [
            ("0.1.0", true),
            ("0.4.9", true),
            ("0.5.0", false),
            ("0.10.0", false),
            ("1.0.0", false),
        ] {
            let version = format!("v1.34.0+quorate-{release}");
            assert_eq!(unsupported_release(&version), is_refused.then_some(release));
        }
        assert_eq!(unsupported_release("v1.34.0"), None);
    }

    #[tokio::test]
    async fn a_server_older_than_0_5_is_refused_with_the_way_to_upgrade() {
        let (url, _serving) = server("0.4.0").await;
        let token: JoinToken = format!("secret.{}", "0".repeat(64)).parse().unwrap();
        for has_run_before in [false, true] {
            let dir = tempfile::tempdir().unwrap();
            let mut options = JoinOptions::new("edge".to_owned(), dir.path().to_owned());
            options.pod_addresses = Some(quorate_agent::PodAddresses::loopback(10, 1));
            if has_run_before {
                std::fs::create_dir(dir.path().join("journal")).unwrap();
            }
            let joined = Registration::new(options, [&url], &token, Duration::from_secs(10)).await;
            let refusal = joined.unwrap_err().to_string();
            for words in ["release 0.4.0", "stop all", "through 0.5"] {
                assert!(refusal.contains(words), "{refusal}");
            }
        }
    }
}

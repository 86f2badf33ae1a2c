//! The user interface: a page on which users rate films and see their recommendations change.
//!
//! The browser talks only to this service. It forwards requests about viewers to ingestion, and those about
//! recommendations to serving, which it finds as Services of the same namespace.

use crate::viewers::Viewers;
use crate::web::{HttpClient, Refusal, Reply, Request, Service};
use hyper::StatusCode;
use movie_recommender_model::Catalogue;
use tokio::sync::Mutex;

const HTML: &str = include_str!("index.html");
const SCRIPT: &str = include_str!("page.js");
const FILM: &str = include_str!("film.js");
const STYLE: &str = include_str!("page.css");

/// The service.
#[derive(Debug)]
pub struct UserInterface {
    viewers: Viewers,
    caller: HttpClient,
    ingestion: Upstream,
    serving: Upstream,
}

/// A Service to which requests are forwarded.
#[derive(Debug)]
struct Upstream {
    name: &'static str,
    address: Mutex<Option<String>>,
}

impl UserInterface {
    /// Looks up the other services in the API to which `viewers` is connected.
    #[must_use]
    pub fn new(viewers: Viewers) -> Self {
        Self::of(viewers, None, None)
    }

    /// Starts with these addresses of the other services, such as `127.0.0.1:8080`.
    #[must_use]
    pub fn between(viewers: Viewers, ingestion: &str, serving: &str) -> Self {
        Self::of(viewers, Some(ingestion.to_owned()), Some(serving.to_owned()))
    }

    fn of(viewers: Viewers, ingestion: Option<String>, serving: Option<String>) -> Self {
        let upstream = |name, address| Upstream { name, address: Mutex::new(address) };
        let (ingestion, serving) = (upstream("ingestion", ingestion), upstream("serving", serving));
        Self { viewers, caller: HttpClient::default(), ingestion, serving }
    }

    async fn pass(&self, request: &Request, to: &Upstream) -> Result<Reply, Refusal> {
        let (address, target) = (self.address(to).await?, request.target());
        let url = format!("http://{address}{}", target.strip_prefix("/api").unwrap_or_default());
        match self.caller.send(request.method.clone(), &url, request.body.clone()).await {
            Ok(answer) => answer.pass_on(),
            Err(lost) => {
                // The Service may have another address by now.
                to.address.lock().await.take();
                Err(Refusal::new(StatusCode::SERVICE_UNAVAILABLE, lost))
            }
        }
    }

    async fn address(&self, of: &Upstream) -> Result<String, Refusal> {
        let mut known = of.address.lock().await;
        if known.is_none() {
            let found = self.viewers.service(of.name).await;
            *known = found.map_err(|lost| Refusal::new(StatusCode::SERVICE_UNAVAILABLE, lost))?;
        }
        let missing = || {
            let reason = format!("there is no Service {:?}", of.name);
            Refusal::new(StatusCode::SERVICE_UNAVAILABLE, reason)
        };
        known.clone().ok_or_else(missing)
    }
}

impl Service for UserInterface {
    async fn answer(&self, request: Request) -> Result<Reply, Refusal> {
        match (request.method.as_str(), &request.path()[..]) {
            ("GET", [""]) => Ok(Reply::text("text/html; charset=utf-8", HTML)),
            ("GET", ["page.js"]) => Ok(Reply::text("text/javascript; charset=utf-8", SCRIPT)),
            ("GET", ["film.js"]) => Ok(Reply::text("text/javascript; charset=utf-8", FILM)),
            ("GET", ["page.css"]) => Ok(Reply::text("text/css; charset=utf-8", STYLE)),
            ("GET", ["api", "films"]) => Reply::json(&Catalogue::get().films()),
            (_, ["api", "viewers", ..]) => self.pass(&request, &self.ingestion).await,
            (_, ["api", "recommendations" | "popular", ..]) => {
                self.pass(&request, &self.serving).await
            }
            _ => Err(request.unknown()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The page shows titles and names that users have typed. No code path may turn them into markup.
    #[test]
    fn the_page_makes_no_markup_from_text() {
        for way in
            ["innerHTML", "outerHTML", "insertAdjacentHTML", "document.write", "eval(", "srcdoc"]
        {
            assert!(!SCRIPT.contains(way) && !FILM.contains(way), "{way}");
        }
        assert!(FILM.contains("textContent"));
        for inline in ["<script>", "style=", "onclick", "onload"] {
            assert!(!HTML.contains(inline), "the policy forbids {inline}");
        }
    }
}

//! Access by bearer tokens, for monitoring. As with a kubelet, the cluster decides, by the subresources of the node.
//!
//! Invariants: a token gives access to pages only, never to a pod; strangers cause only a few reviews at a time.

use futures::future::BoxFuture;
use hyper::StatusCode;
use quorate_agent::NodePage;
use quorate_seams::sync::Mutex;
use quorate_seams::{Clock, Monotonic, timeout};
use std::collections::HashMap;
use std::error::Error;
use std::time::Duration;
use tokio::sync::Semaphore;

/// How long a permission is remembered, and so how long it outlasts its revocation.
const MAX_AGE: Duration = Duration::from_secs(60);
const MAX_REMEMBERED: usize = 256;
const CONCURRENT_REVIEWS: usize = 4;
const TIMEOUT: Duration = Duration::from_secs(10);

/// Asks the cluster about the bearer tokens that a node gets.
pub trait TokenReviewer: Send + Sync + 'static {
    /// Whether the token's user may get a subresource of a node; `None` if the token is not valid.
    fn review<'a>(
        &'a self,
        token: &'a str,
        node: &'a str,
        subresource: &'a str,
    ) -> BoxFuture<'a, Result<Option<bool>, Box<dyn Error + Send + Sync>>>;
}

pub(crate) struct Reviews {
    reviewer: Box<dyn TokenReviewer>,
    /// Until when each token has each subresource.
    allowed: Mutex<HashMap<(String, &'static str), Monotonic>>,
    turns: Semaphore,
}

impl Reviews {
    pub(crate) fn new(reviewer: impl TokenReviewer) -> Self {
        Self {
            reviewer: Box::new(reviewer),
            allowed: Mutex::default(),
            turns: Semaphore::new(CONCURRENT_REVIEWS),
        }
    }

    /// Refuses a token that may not read a page.
    pub(crate) async fn check(
        &self,
        token: &str,
        node: &str,
        page: NodePage,
        clock: &dyn Clock,
    ) -> Result<(), (StatusCode, String)> {
        let (subresource, is_part_of_proxy) = match page {
            NodePage::Summary => ("stats", false),
            NodePage::Pods => ("pods", true),
            NodePage::Health => ("healthz", true),
            NodePage::Config => ("configz", true),
            _ => ("metrics", false),
        };
        let (key, now) = ((token.to_owned(), subresource), clock.now());
        if self.allowed.lock().get(&key).is_some_and(|until| now < *until) {
            return Ok(());
        }
        let review = async {
            let _turn = self.turns.acquire().await;
            match self.reviewer.review(token, node, subresource).await? {
                Some(false) if is_part_of_proxy => self.reviewer.review(token, node, "proxy").await,
                verdict => Ok(verdict),
            }
        };
        let refuse = |status, text: &str| Err((status, text.to_owned()));
        match timeout(clock, TIMEOUT, review).await.unwrap_or_else(|| Err("no answer".into())) {
            Ok(Some(true)) => {}
            Ok(Some(false)) => {
                let text =
                    format!("Forbidden (verb=get, resource=nodes, subresource={subresource})");
                return refuse(StatusCode::FORBIDDEN, &text);
            }
            Ok(None) => return refuse(StatusCode::UNAUTHORIZED, "Unauthorized"),
            Err(error) => {
                tracing::debug!(%error, "cannot review a token");
                return refuse(StatusCode::SERVICE_UNAVAILABLE, "no server has reviewed the token");
            }
        }
        let mut allowed = self.allowed.lock();
        allowed.retain(|_, until| now < *until);
        if allowed.len() < MAX_REMEMBERED {
            allowed.insert(key, now + MAX_AGE);
        }
        Ok(())
    }
}

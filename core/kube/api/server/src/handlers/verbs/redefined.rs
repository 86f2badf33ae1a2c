//! Ends the watches of a kind when its CustomResourceDefinition changes. Clients resume them, and get the new defaults,
//! columns and conversion.

use super::Context;
use crate::protocol::response::{Failure, Reply};
use futures::stream::unfold;
use http_body_util::{BodyExt, StreamBody};
use quorate_seams::spawn;
use std::time::Duration;

/// How long a watch goes on, so that it reports the deletions that have preceded that of the definition.
const DRAIN_PERIOD: Duration = Duration::from_secs(1);

/// Makes the response to a watch end with the present form of its kind.
pub(super) fn ends(cx: &Context<'_>, watch: Reply) -> Result<Reply, Failure> {
    if !cx.target.info.is_defined() {
        return Ok(watch);
    }
    let replaced = cx.api.replaced(cx.api.registry().shared(&cx.target.info.group_kind())?);
    let clock = cx.api.objects(false).seams().clock.clone();
    // A task, since this takes a lock that all requests need, and the body is polled only while the client reads.
    let end = spawn(async move {
        if let Err(error) = replaced.await {
            tracing::debug!(%error, "ending a watch whose definition cannot be followed");
        }
        clock.sleep(DRAIN_PERIOD).await;
    });
    let end = Box::pin(end.join());
    Ok(watch.map(|body| {
        let frames = unfold((body, end), |(mut body, mut end)| async move {
            let frame = tokio::select! {
                biased;
                frame = body.frame() => frame,
                _ = &mut end => None,
            };
            Some((frame?, (body, end)))
        });
        StreamBody::new(frames).boxed_unsync()
    }))
}

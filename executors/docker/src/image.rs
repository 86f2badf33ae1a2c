//! Finds images on the engine, and pulls those that are missing.

use crate::calls::{Calls, engine_error};
use crate::engine::{EngineError, EngineResult};
use futures::stream::{BoxStream, TryStreamExt};
use quorate_executor::{Error, ImageName, Login, Pull, PullPolicy};
use std::time::Duration;

/// Makes sure that the engine has an image. Returns whether it had to be pulled.
pub(crate) async fn prepare(
    calls: &Calls,
    image: &str,
    how: &Pull,
    time_limit: Duration,
) -> Result<bool, Error> {
    if image.is_empty() {
        return Err(artifact(image, "is empty; name an image"));
    }
    if image.contains("://") {
        return Err(artifact(
            image,
            "is not the name of a container image; use the runtime class process or wasm",
        ));
    }
    if how.policy != PullPolicy::Always {
        let there = calls.ask(calls.engine.image(image)).await;
        if there.map_err(|fault| inspect_error(image, &fault))?.is_some() {
            return Ok(false);
        }
    }
    if how.policy == PullPolicy::Never {
        return Err(artifact(
            image,
            "is not present on this engine, and the pull policy is Never; load it",
        ));
    }
    // A login may name the whole image, with its tag or digest.
    let ImageName { registry, repository: mut path, tag, digest } = ImageName::split(image);
    path.extend(tag.map(|tag| format!(":{tag}")));
    path.extend(digest.map(|digest| format!("@{digest}")));
    let logins = how.logins.iter().filter(|login| login.is_for_repository(registry, &path));
    // Like a kubelet, try all logins: each may have access to other images of the registry. If they
    // have expired, the image may still be public.
    let logins: Vec<Option<&Login>> = logins.map(Some).chain([None]).collect();
    let mut refusal = None;
    for login in logins {
        match finish(calls, time_limit, calls.engine.pull(image, login)).await {
            Ok(()) => return Ok(true),
            Err(lost @ EngineError::Lost(_)) => return Err(pulled(image, &lost)),
            // Why a login has failed says more than why the lack of one has.
            Err(fault) if login.is_some() || refusal.is_none() => refusal = Some(fault),
            Err(_) => {}
        }
    }
    refusal.map_or(Ok(true), |fault| Err(pulled(image, &fault)))
}

/// Waits for the end of a pull. Large images take long, so only the time without progress is
/// limited.
async fn finish(
    calls: &Calls,
    time_limit: Duration,
    mut progress: BoxStream<'static, EngineResult<()>>,
) -> EngineResult<()> {
    while calls.ask_for(time_limit, progress.try_next()).await?.is_some() {}
    Ok(())
}

fn inspect_error(image: &str, fault: &EngineError) -> Error {
    match fault {
        EngineError::Refused(reason) => artifact(image, reason),
        other => engine_error(&format!("looking for image {image}"), other),
    }
}

/// Distinguishes a registry that does not have the image from one that cannot be reached.
fn pulled(image: &str, fault: &EngineError) -> Error {
    match fault {
        EngineError::Missing(reason)
        | EngineError::Refused(reason)
        | EngineError::Conflict(reason) => artifact(image, reason),
        // The engine has responded, so the problem is the registry.
        EngineError::Failed(reason) => {
            Error::Pull { image: image.to_owned(), reason: reason.clone() }
        }
        other => engine_error(&format!("pulling image {image}"), other),
    }
}

/// Splits an image reference into name and tag, `latest` by default. A reference by digest has no
/// tag.
pub(crate) fn name_and_tag(image: &str) -> (&str, Option<&str>) {
    match ImageName::split(image) {
        ImageName { digest: Some(_), .. } => (image, None),
        ImageName { tag: Some(tag), .. } => (&image[..image.len() - tag.len() - 1], Some(tag)),
        _ => (image, Some(ImageName::DEFAULT_TAG)),
    }
}

/// The error for an image that is not available.
pub(crate) fn artifact(image: &str, reason: &str) -> Error {
    Error::Artifact { image: image.to_owned(), reason: reason.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::fake::FakeEngine;
    use futures::channel::mpsc;
    use futures::{StreamExt, poll};
    use quorate_seams::ManualClock;
    use std::pin::pin;
    use std::sync::Arc;
    use std::task::Poll;

    #[tokio::test]
    async fn a_pull_times_out_only_without_progress() {
        let (clock, time_limit) = (ManualClock::new(), Duration::from_secs(60));
        let engine = Arc::new(FakeEngine::default());
        let calls = Calls { engine, clock: clock.clone(), time_limit };
        let (registry, progress) = mpsc::unbounded();
        let mut pulling = pin!(finish(&calls, time_limit, progress.boxed()));
        for _ in 0..5 {
            assert!(poll!(&mut pulling).is_pending());
            clock.advance(time_limit / 2);
            registry.unbounded_send(Ok(())).unwrap();
        }
        assert!(poll!(&mut pulling).is_pending());
        clock.advance(time_limit);
        assert!(matches!(poll!(&mut pulling), Poll::Ready(Err(EngineError::Lost(_)))));
    }

    #[test]
    fn a_port_is_no_tag_and_a_digest_needs_none() {
        let expected = [
            ("busybox", ("busybox", Some("latest"))),
            ("busybox:1.36", ("busybox", Some("1.36"))),
            ("host:5000/team/web", ("host:5000/team/web", Some("latest"))),
            ("host:5000/team/web:2", ("host:5000/team/web", Some("2"))),
            ("web@sha256:abcd", ("web@sha256:abcd", None)),
        ];
        for (image, parts) in expected {
            assert_eq!(name_and_tag(image), parts);
        }
    }
}

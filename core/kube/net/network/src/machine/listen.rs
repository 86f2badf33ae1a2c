//! Binds addresses that may still be in use.

use quorate_seams::SharedClock;
use std::future::Future;
use std::io;
use std::time::Duration;

/// Calls `bind` until it succeeds, with a pause of `retry` between attempts. `refused` is called
/// once, with the first error.
pub async fn bind_when_free<T, Bound: Future<Output = io::Result<T>>>(
    bind: impl Fn() -> Bound,
    clock: &SharedClock,
    retry: Duration,
    refused: impl FnOnce(io::Error),
) -> T {
    let mut refused = Some(refused);
    loop {
        match bind().await {
            Ok(listener) => return listener,
            Err(error) => {
                if let Some(refused) = refused.take() {
                    refused(error);
                }
            }
        }
        clock.sleep(retry).await;
    }
}

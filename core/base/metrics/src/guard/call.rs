//! One call of an application's code.

use crate::guard::{metrics, watchdog};
use quorate_seams::panic_message;
use std::any::Any;
use std::fmt;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

/// Describes a call for the log and the metrics.
#[derive(Clone, Copy, Debug)]
#[must_use]
pub struct Call<'a> {
    pub(crate) extension: &'static str,
    pub(crate) name: &'a str,
    pub(crate) method: &'static str,
    pub(crate) object: &'a str,
    pub(crate) stuck_after: Duration,
}

impl<'a> Call<'a> {
    /// A call of a method of the extension (such as `executor`) with this name. All three are labels of metrics.
    pub const fn new(extension: &'static str, name: &'a str, method: &'static str) -> Self {
        Self { extension, name, method, object: "", stuck_after: Duration::from_secs(10) }
    }

    /// Names the object of the call in the log.
    pub const fn on(self, object: &'a str) -> Self {
        Self { object, ..self }
    }

    /// When the call is reported as stuck: by default after ten seconds, with [`Duration::MAX`] never.
    pub const fn stuck_after(self, stuck_after: Duration) -> Self {
        Self { stuck_after, ..self }
    }

    /// The name of the extension.
    #[must_use]
    pub const fn name(&self) -> &'a str {
        self.name
    }

    /// The method.
    #[must_use]
    pub const fn method(&self) -> &'static str {
        self.method
    }

    /// Makes the call.
    ///
    /// # Errors
    /// It panicked.
    pub fn run<T>(self, call: impl FnOnce() -> T) -> Result<T, Panicked> {
        let _watched = watchdog::watch(&self);
        self.catch(call)
    }

    /// Awaits the call. Pass `async { it.method().await }` if `method` may panic before it returns its future.
    ///
    /// # Errors
    /// It panicked.
    pub async fn run_async<F: Future>(self, call: F) -> Result<F::Output, Panicked> {
        let _watched = watchdog::watch(&self);
        let mut call = pin!(call);
        poll_fn(|cx| match self.catch(|| call.as_mut().poll(cx)) {
            Ok(polled) => polled.map(Ok),
            Err(panicked) => Poll::Ready(Err(panicked)),
        })
        .await
    }

    fn catch<T>(&self, call: impl FnOnce() -> T) -> Result<T, Panicked> {
        catch_unwind(AssertUnwindSafe(call)).map_err(|payload| self.report(&*payload))
    }

    fn report(&self, payload: &(dyn Any + Send)) -> Panicked {
        let Self { extension, name, method, object, .. } = *self;
        let panicked = Panicked {
            place: format!("{extension} {name} panicked in {method}"),
            message: panic_message(payload).to_owned(),
        };
        tracing::error!(object, "{}", crate::printable(&panicked));
        metrics::count_panic((extension, name.to_owned(), method));
        panicked
    }
}

impl fmt::Display for Call<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} {}", self.method, self.extension, self.name)?;
        if self.object.is_empty() { Ok(()) } else { write!(f, " for {}", self.object) }
    }
}

/// A call panicked. The panic is already logged and counted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Panicked {
    place: String,
    message: String,
}

impl Panicked {
    /// The message of the panic alone.
    #[must_use]
    pub fn message(&self) -> &str {
        &self.message
    }
}

impl fmt::Display for Panicked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.place, self.message)
    }
}

impl std::error::Error for Panicked {}

#[cfg(test)]
mod tests {
    use super::*;
    use std::task::{Context, Waker};

    fn page() -> String {
        let mut page = crate::Page::default();
        crate::guard::write_metrics(&mut page);
        page.into_text()
    }

    #[test]
    fn panics_are_errors_and_are_counted() {
        let call = Call::new("executor", "careless", "start");
        let fail = || -> u8 { panic!("no luck") };
        let panicked = call.run(fail).unwrap_err();
        assert_eq!(panicked.to_string(), "executor careless panicked in start: no luck");
        let awaited = pin!(call.run_async(async { fail() }));
        let polled = awaited.poll(&mut Context::from_waker(Waker::noop()));
        assert_eq!(polled, Poll::Ready(Err(panicked)));
        assert!(page().contains(r#"total{extension="executor",name="careless",method="start"} 2"#));
    }

    #[test]
    fn calls_that_await_or_block_are_stuck_until_they_end() {
        let call = Call::new("executor", "slow", "stop").stuck_after(Duration::ZERO);
        let stuck = r#"stuck_calls{extension="executor",name="slow",method="stop"}"#;
        let mut awaits = Box::pin(call.run_async(std::future::pending::<()>()));
        assert!(awaits.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
        let blocks = || {
            (0..3000).any(|_| {
                quorate_seams::park_for(Duration::from_millis(20));
                page().contains(&format!("{stuck} 2"))
            })
        };
        assert_eq!(call.run(blocks), Ok(true));
        assert!(page().contains(&format!("{stuck} 1")));
        drop(awaits);
        assert!(!page().contains(stuck));
    }
}

//! Lifecycle hooks: `postStart` runs right after a container's start, `preStop` before it is stopped.
//!
//! A hook runs at least once. A restarted agent does not repeat the `postStart` hook of a running
//! container, but it repeats a `preStop` hook that was in progress.

use crate::base::gate::Gate;
use crate::lifecycle::probe::read_handler;
use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use quorate_executor::{Stop, signal_number};
use quorate_kinds::k8s_openapi::api::core::v1::{Container, LifecycleHandler};
use quorate_seams::{SharedClock, timeout};
use quorate_supervisor::hooks::{Hook, Hooks};
use quorate_supervisor::probe::{Subject, execute};
use quorate_types::{ContextError, ErrorContext};
use std::time::Duration;

/// Minimum grace period that a container gets after its `preStop` hook, as with a kubelet.
const MIN_GRACE: Duration = Duration::from_secs(2);

/// Reads the hooks of a container.
///
/// # Errors
/// The field of a hook that this agent does not support, and what to use instead.
pub(crate) fn read_hooks(container: &Container) -> Result<Hooks, ContextError> {
    let Some(lifecycle) = &container.lifecycle else { return Ok(Hooks::default()) };
    let path = |field: &str| format!("container {:?}: lifecycle.{field}", container.name);
    let unknown = lifecycle.stop_signal.as_ref().filter(|signal| signal_number(signal).is_none());
    if let Some(unknown) = unknown {
        return Err(format!("{unknown:?} is not a signal, use a name such as SIGUSR1"))
            .context(path("stopSignal"));
    }
    let one = |field: &str, handler: &Option<LifecycleHandler>| {
        let hook = handler.as_ref().map(|handler| read_hook(container, handler)).transpose();
        hook.with_context(|| path(field))
    };
    Ok(Hooks {
        post_start: one("postStart", &lifecycle.post_start)?,
        pre_stop: one("preStop", &lifecycle.pre_stop)?,
    })
}

fn read_hook(container: &Container, handler: &LifecycleHandler) -> Result<Hook, ContextError> {
    let LifecycleHandler { exec, http_get, tcp_socket, sleep } = handler;
    if let Some(action) = read_handler(container, exec, http_get, tcp_socket)? {
        return Ok(Hook::Act(action));
    }
    let sleep = sleep.as_ref().ok_or("has no action, use exec, httpGet or sleep")?;
    Ok(Hook::Sleep(Duration::from_secs(u64::try_from(sleep.seconds).unwrap_or(0))))
}

/// A run of a `preStop` hook, which may begin before its container's turn to stop.
pub(crate) type PreStop = Shared<BoxFuture<'static, Result<(), ContextError>>>;

/// The graceful stop of a container that has a `preStop` hook or may still receive connections.
#[derive(Clone, Debug)]
pub(crate) struct GracefulStop {
    pub(crate) hook: Option<Hook>,
    pub(crate) gate: Gate,
    /// Minimum time before the container is asked to stop, so that Services no longer route to it.
    pub(crate) withdrawal: Duration,
    pub(crate) target: Subject,
    pub(crate) grace: Duration,
    pub(crate) clock: SharedClock,
}

/// The outcome of a graceful stop.
#[derive(Debug)]
pub(crate) struct StopOutcome {
    /// Why the hook failed.
    pub(crate) hook: Result<(), ContextError>,
    /// Why the executor did not accept the stop.
    pub(crate) stop: Result<(), quorate_executor::Error>,
}

impl GracefulStop {
    /// Runs the hook once it is polled.
    pub(crate) fn pre_stop(&self) -> PreStop {
        let Self { hook, gate, target, grace, clock, .. } = self.clone();
        let run = async move {
            match hook {
                Some(Hook::Act(action)) => {
                    execute(&gate, &action, &target, Some(grace)).await.map(drop)
                }
                Some(hook) => hook.run(&gate, &target, &clock).await,
                None => Ok(()),
            }
        };
        run.boxed().shared()
    }

    /// Waits for the hook for at most the grace period, then stops the container within the rest of it.
    pub(crate) async fn run(self, hook: PreStop) -> StopOutcome {
        let began = self.clock.now();
        let hook = timeout(&*self.clock, self.grace, hook).await;
        let hook = hook.unwrap_or_else(|| Err(format!("timed out after {:?}", self.grace).into()));
        self.clock.sleep_until(began + self.withdrawal.min(self.grace)).await;
        let left = self.grace.saturating_sub(self.clock.now() - began).max(MIN_GRACE);
        let stop = match &self.target.executor {
            Some(executor) => {
                executor.stop(&self.target.task, Stop::Graceful { grace: left }).await
            }
            None => Ok(()),
        };
        StopOutcome { hook, stop }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_executor::TaskId;
    use quorate_seams::ManualClock;
    use quorate_supervisor::probe::ProbeAction;
    use quorate_types::Uid;
    use serde_json::{Value, json};
    use std::net::Ipv4Addr;

    fn hooks(lifecycle: Value) -> Result<Hooks, ContextError> {
        let container = json!({ "name": "web", "lifecycle": lifecycle });
        read_hooks(&serde_json::from_value(container).unwrap())
    }

    #[test]
    fn a_hook_acts_or_waits() {
        let command = vec!["/bin/warm".to_owned()];
        let hooks = hooks(json!({
            "postStart": { "exec": { "command": command } },
            "preStop": { "sleep": { "seconds": 5 } },
            "stopSignal": "SIGUSR1",
        }));
        let post_start = Some(Hook::Act(ProbeAction::Exec { command }));
        let pre_stop = Some(Hook::Sleep(Duration::from_secs(5)));
        assert_eq!(hooks, Ok(Hooks { post_start, pre_stop }));
    }

    #[test]
    fn unsupported_hooks_are_refused_with_their_field() {
        for (lifecycle, wanted) in [
            (json!({"preStop": {}}), "lifecycle.preStop: has no action"),
            (json!({"postStart": {"exec": {}}}), "lifecycle.postStart: exec.command is empty"),
            (json!({"stopSignal": "SIGNAL"}), "lifecycle.stopSignal: \"SIGNAL\" is not a signal"),
        ] {
            let error = hooks(lifecycle).unwrap_err();
            assert!(
                error.message().contains("container \"web\": ") && error.message().contains(wanted),
                "{error}"
            );
        }
    }

    #[tokio::test]
    async fn a_quick_hook_does_not_end_a_container_that_is_still_connected_to() {
        let clock = ManualClock::new();
        let task = TaskId { pod: Uid::from_stored("pod"), name: "web".to_owned(), attempt: 0 };
        let stop = GracefulStop {
            hook: Some(Hook::Sleep(Duration::ZERO)),
            gate: Gate::ENTITLED,
            withdrawal: Duration::from_millis(200),
            target: Subject { ip: Ipv4Addr::LOCALHOST.into(), task, executor: None },
            grace: Duration::from_secs(30),
            clock: clock.clone(),
        };
        let hook = stop.pre_stop();
        let mut stopped = std::pin::pin!(stop.run(hook));
        clock.advance(Duration::from_millis(100));
        assert!(futures::poll!(&mut stopped).is_pending());
        clock.advance(Duration::from_millis(100));
        assert!(futures::poll!(&mut stopped).is_pending(), "it began with the first look at it");
        clock.advance(Duration::from_millis(100));
        assert!(stopped.await.hook.is_ok());
    }

    #[tokio::test]
    async fn only_a_hook_that_outlasts_the_grace_period_times_out() {
        let sleep = |seconds| Some(Hook::Sleep(Duration::from_secs(seconds)));
        for (hook, fails) in [(None, false), (sleep(0), false), (sleep(5), true)] {
            let clock = ManualClock::new();
            let task = TaskId { pod: Uid::from_stored("pod"), name: "web".to_owned(), attempt: 0 };
            let stop = GracefulStop {
                hook,
                gate: Gate::ENTITLED,
                withdrawal: Duration::from_secs(2),
                target: Subject { ip: Ipv4Addr::LOCALHOST.into(), task, executor: None },
                grace: Duration::from_secs(1),
                clock: clock.clone(),
            };
            let hook = stop.pre_stop();
            let mut stopped = std::pin::pin!(stop.run(hook));
            assert!(futures::poll!(&mut stopped).is_pending());
            clock.advance(Duration::from_secs(1));
            assert_eq!(stopped.await.hook.is_err(), fails);
        }
    }
}

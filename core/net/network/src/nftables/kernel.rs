//! The rules in the kernel, and how they are updated.

use super::desired::{DesiredRules, Ports};
use super::subnet;
use crate::ClusterRange;
use crate::proxy::Shared;
use quorate_pod_network::{Error, ServicePort, ServiceRules};
use quorate_reconcile::Backoff;
use quorate_seams::{Monotonic, spawn_blocking};
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Time between two checks of the machine's network and of the kernel's counters.
const RESYNC_PERIOD: Duration = Duration::from_secs(5);
/// Back-off after the kernel has refused an update.
const RETRY: Backoff = Backoff { base: Duration::from_millis(100), limit: RESYNC_PERIOD };

/// The part of the Services that the kernel handles.
#[derive(Debug)]
pub(super) struct Kernel {
    shared: Arc<Shared>,
    /// The rules, if the kernel accepts any.
    installed: Option<InstalledRules>,
    next_resync: Monotonic,
    /// Deadline for waiting for policies, once the Services are known.
    policies_deadline: Option<Monotonic>,
    /// Number of consecutive refusals.
    failures: u32,
    /// Whether the kernel has old rules that could be neither changed nor removed.
    is_outdated: bool,
    /// The last logged message.
    last_logged: Option<String>,
}

impl Kernel {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        Self {
            shared,
            installed: None,
            next_resync: Monotonic::default(),
            policies_deadline: None,
            failures: 0,
            is_outdated: false,
            last_logged: None,
        }
    }

    /// Brings the kernel's rules in line with `desired`, which has changed at the ports in `news`.
    /// Returns when to call it again even without changes; `None` if there is nothing for the
    /// kernel to do.
    pub(super) async fn follow(
        &mut self,
        desired: &DesiredRules,
        news: &mut Ports,
    ) -> Option<Monotonic> {
        if let Some(former) =
            self.installed.take_if(|installed| Some(installed.range) != desired.range)
        {
            spawn_blocking(move || former.remove()).await;
        }
        let now = self.shared.seams.clock.now();
        let is_resync = now >= self.next_resync;
        if is_resync {
            self.next_resync = now + RESYNC_PERIOD;
        }
        let synced = match desired.range {
            Some(range) => self.sync_rules(range, desired, news, is_resync).await,
            None => Ok(()),
        };
        if self.installed.is_none() {
            // The changes do not matter without rules: new rules start with all ports.
            news.clear();
        }
        let in_kernel = self.installed.as_ref().map_or(0, |installed| installed.rules.ports());
        self.shared.in_kernel.store(in_kernel, Ordering::Relaxed);
        let next = if synced.is_ok() {
            self.failures = 0;
            self.next_resync
        } else {
            self.failures = self.failures.saturating_add(1);
            let seams = &self.shared.seams;
            seams.clock.now() + RETRY.delay(self.failures, seams.random.next_u64())
        };
        self.report(synced.err());
        desired.range.map(|_| next)
    }

    async fn sync_rules(
        &mut self,
        range: ClusterRange,
        desired: &DesiredRules,
        news: &mut Ports,
        is_resync: bool,
    ) -> Result<(), Error> {
        let mut installed = match self.installed.take() {
            Some(installed) => installed,
            None => {
                let opened = spawn_blocking(move || InstalledRules::open(range)).await;
                let Some(new) = opened.unwrap_or(Ok(None))? else { return Ok(()) };
                *news = desired.all();
                new
            }
        };
        if installed.rules.takes_over() && self.must_wait(desired) {
            self.installed = Some(installed);
            return Ok(());
        }
        let (news, restricted) = (std::mem::take(news), desired.restricted.clone());
        let shared = Arc::clone(&self.shared);
        let update = move || -> Result<InstalledRules, Error> {
            if is_resync {
                installed.count(&shared)?;
            }
            installed.rules.update(&news, &restricted).map(|()| installed)
        };
        self.installed = spawn_blocking(update).await.transpose()?;
        Ok(())
    }

    /// Whether to keep the rules of an earlier process, because they are more complete than what
    /// this one knows.
    fn must_wait(&mut self, desired: &DesiredRules) -> bool {
        if !desired.is_whole {
            return true;
        }
        // Servers of older versions do not send policies.
        let now = self.shared.seams.clock.now();
        desired.lacks_policies && now < *self.policies_deadline.get_or_insert(now + RESYNC_PERIOD)
    }

    /// Logs each new reason why the kernel's rules cannot be updated, and logs when outdated rules
    /// were replaced.
    fn report(&mut self, error: Option<Error>) {
        let Some(error) = error else {
            if self.installed.is_some() && std::mem::take(&mut self.is_outdated) {
                tracing::info!("nftables rules for Services are up to date again");
            }
            self.last_logged = None;
            return;
        };
        self.is_outdated |= matches!(error, Error::Outdated { .. });
        let text = error.to_string();
        if self.last_logged.as_ref() == Some(&text) {
            return;
        }
        let denied = |kind| kind == ErrorKind::PermissionDenied;
        if self.is_outdated {
            tracing::error!(%error, "cannot update the nftables rules for Services, retrying: until then connections may go to deleted pods");
        } else if self.failures == 1 {
            // The next attempt often succeeds.
            tracing::debug!(%error, "cannot update the nftables rules for Services, retrying");
            return;
        } else if matches!(&error, Error::Kernel { source, .. } if denied(source.kind())) {
            tracing::info!(%error, "no permission to manage nftables rules for Services, proxying them in userspace: the process lacks CAP_NET_ADMIN, or another process owns the rules");
        } else {
            tracing::warn!(%error, "cannot manage nftables rules for Services, proxying them in userspace");
        }
        self.last_logged = Some(text);
    }
}

/// Rules that belong to this process.
#[derive(Debug)]
struct InstalledRules {
    rules: ServiceRules,
    range: ClusterRange,
    /// The kernel's counters at the last check.
    counted: BTreeMap<ServicePort, u64>,
}

impl InstalledRules {
    /// Creates rules without any Service; `None` if pods have no network on this machine.
    fn open(range: ClusterRange) -> Result<Option<Self>, Error> {
        let rules = ServiceRules::open(subnet(range))?;
        Ok(rules.map(|rules| Self { rules, range, counted: BTreeMap::new() }))
    }

    /// Removes the rules, because these addresses are no longer used.
    fn remove(self) {
        if let Err(error) = self.rules.remove() {
            tracing::warn!(%error, range = %self.range, "cannot delete the nftables rules of an unused address range");
        }
    }

    /// Adds the connections that the kernel has forwarded since the last check to the proxy's
    /// counters.
    fn count(&mut self, shared: &Shared) -> Result<(), Error> {
        let counted = self.rules.connections()?;
        for (port, all) in &counted {
            let before = self.counted.get(port).copied().unwrap_or(0);
            // The counter restarts when the number of pods changes.
            let more = if *all < before { *all } else { all - before };
            if more > 0 {
                let address = SocketAddr::from((port.address, port.port));
                shared.traffic.at(address).pass(more);
                shared.counters.forwarded.fetch_add(more, Ordering::Relaxed);
            }
        }
        self.counted = counted;
        Ok(())
    }
}

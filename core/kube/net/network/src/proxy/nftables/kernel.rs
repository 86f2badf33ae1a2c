//! The rules in the kernel, and how they are updated.

use super::desired::{DesiredRules, Ports, port_of};
use crate::machine::is_local;
use crate::proxy::Shared;
use crate::proxy::listeners::Port;
use crate::proxy::traffic::Flow;
use crate::table::Frontend;
use quorate_pod_network::{ClusterCidrs, Error, ServicePort, ServiceRules};
use quorate_reconcile::Backoff;
use quorate_seams::{Monotonic, spawn_blocking};
use rustix::io::Errno;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Time between two checks of the machine's network and of the kernel's counters.
const RESYNC_PERIOD: Duration = Duration::from_secs(5);
/// Back-off after the kernel has refused an update.
const RETRY: Backoff = Backoff { base: Duration::from_millis(100), limit: RESYNC_PERIOD };
/// Time between two attempts while pods have no network here, or another process owns the rules.
const STANDBY_PERIOD: Duration = Duration::from_secs(1);
/// After this many consecutive refusals, the proxy listens on the ports of Services itself.
const MAX_FAILURES: u32 = 3;

/// The part of the Services that the kernel handles.
#[derive(Debug)]
pub(super) struct Kernel {
    shared: Arc<Shared>,
    /// The rules, if the kernel accepts any.
    installed: Option<InstalledRules>,
    /// The ports to which connections for the proxy go, and whether the rules have yet to get them.
    redirects: (BTreeMap<ServicePort, u16>, bool),
    /// Whether the rules have yet to get the desired policies.
    pub(super) has_new_policies: bool,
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
            redirects: Default::default(),
            has_new_policies: false,
            next_resync: Monotonic::default(),
            policies_deadline: None,
            failures: 0,
            is_outdated: false,
            last_logged: None,
        }
    }

    /// Sets the ports on which the proxy listens in place of those of Services.
    pub(super) fn redirect(&mut self, all: &BTreeMap<Frontend, u16>) {
        let all = all.iter().filter_map(|(frontend, to)| Some((port_of(frontend)?, *to)));
        self.redirects = (all.collect(), true);
    }

    /// Brings the kernel's rules in line with `desired`, which has changed at the ports in `news`.
    /// Returns when to call it again even without changes; `None` if there is nothing for the
    /// kernel to do.
    pub(super) async fn follow(
        &mut self,
        desired: &DesiredRules,
        news: &mut Ports,
    ) -> Option<Monotonic> {
        let cidrs = desired.private();
        // If only a range was added, the next rules replace these without a gap.
        if let Some(former) = self.installed.take_if(|installed| Some(&installed.cidrs) != cidrs)
            && cidrs.is_none_or(|cidrs| cidrs.id() != former.cidrs.id())
        {
            spawn_blocking(move || former.remove()).await;
        }
        // Before the look for a pod network: one that appears in between must not count as the
        // machine's own addresses.
        let has_addresses = self.installed.is_none() && desired.any_service().is_some_and(is_local);
        let now = self.shared.seams.clock.now();
        let is_resync = now >= self.next_resync;
        if is_resync {
            self.next_resync = now + RESYNC_PERIOD;
        }
        let synced = match cidrs {
            Some(cidrs) => self.sync_rules(cidrs, desired, news, is_resync).await,
            None => Ok(()),
        };
        if self.installed.is_none() {
            // The changes do not matter without rules: new rules start with all ports.
            news.clear();
        }
        let in_kernel = self.installed.as_ref().map_or(0, |installed| installed.rules.ports());
        self.shared.in_kernel.store(in_kernel, Ordering::Relaxed);
        self.failures = if synced.is_ok() { 0 } else { self.failures.saturating_add(1) };
        let stands_by = synced.as_ref().map_or_else(is_denied, |()| self.installed.is_none());
        let seams = &self.shared.seams;
        let retry = || RETRY.delay(self.failures, seams.random.next_u64());
        let next = match (synced.is_ok(), stands_by) {
            (true, false) => self.next_resync,
            (true, true) => seams.clock.now() + STANDBY_PERIOD,
            (false, true) => seams.clock.now() + retry().min(STANDBY_PERIOD),
            (false, false) => seams.clock.now() + retry(),
        };
        self.report(synced.as_ref().err());
        self.place_listeners(&synced, has_addresses);
        (cidrs.is_some() || desired.any_service().is_some()).then_some(next)
    }

    /// Tells the proxy where to listen for Services, after an attempt to update the rules.
    fn place_listeners(&self, synced: &Result<(), Error>, has_addresses: bool) {
        let port = match synced {
            Ok(()) if self.installed.is_some() => Some(Port::Redirected),
            // Pods share the network of a machine to which the user has routed the addresses.
            Ok(()) => has_addresses.then_some(Port::Own),
            // These rules still redirect.
            Err(_) if self.is_outdated => return,
            Err(error) if is_denied(error) => None,
            Err(_) if self.failures < MAX_FAILURES => return,
            Err(_) => Some(Port::Own),
        };
        self.shared.listeners.services.send_if_modified(|it| std::mem::replace(it, port) != port);
    }

    async fn sync_rules(
        &mut self,
        cidrs: &ClusterCidrs,
        desired: &DesiredRules,
        news: &mut Ports,
        is_resync: bool,
    ) -> Result<(), Error> {
        let mut installed = match self.installed.take() {
            Some(installed) => installed,
            None => {
                let cidrs = cidrs.clone();
                let opened = spawn_blocking(move || InstalledRules::open(cidrs)).await;
                let Some(new) = opened.unwrap_or(Ok(None))? else { return Ok(()) };
                (*news, self.redirects.1, self.has_new_policies) = (desired.all(), true, true);
                new
            }
        };
        if installed.rules.takes_over() && self.must_wait(desired) {
            self.installed = Some(installed);
            return Ok(());
        }
        if std::mem::take(&mut self.redirects.1) {
            installed.rules.redirect(self.redirects.0.clone());
        }
        if std::mem::take(&mut self.has_new_policies) {
            installed.rules.enforce(desired.filters());
        }
        let (news, shared) = (std::mem::take(news), Arc::clone(&self.shared));
        let update = move || -> Result<InstalledRules, Error> {
            if is_resync {
                installed.count(&shared)?;
            }
            installed.rules.update(&news, &BTreeSet::new()).map(|()| installed)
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
        // The policies may never arrive, as when servers refuse their stream. Services must work nevertheless.
        let now = self.shared.seams.clock.now();
        !desired.policies.is_whole()
            && now < *self.policies_deadline.get_or_insert(now + RESYNC_PERIOD)
    }

    /// Logs each new reason why the kernel's rules cannot be updated, and logs when outdated rules
    /// were replaced.
    fn report(&mut self, error: Option<&Error>) {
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
        if self.is_outdated {
            tracing::error!(%error, "cannot update the nftables rules for Services, retrying: until then connections may go to deleted pods");
        } else if self.failures == 1 {
            // The next attempt often succeeds.
            tracing::debug!(%error, "cannot update the nftables rules for Services, retrying");
            return;
        } else if is_denied(error) {
            tracing::info!(%error, "leaving Services to the process that owns their nftables rules, or that has CAP_NET_ADMIN");
        } else {
            tracing::warn!(%error, "cannot manage nftables rules for Services, proxying them in userspace on their own ports, which other programs then cannot bind on all addresses: use Linux 5.12 or later with the modules nf_tables and nft_nat");
        }
        self.last_logged = Some(text);
    }
}

/// Whether the rules belong to another process. One without `CAP_NET_ADMIN` gets the same error,
/// and then the pods' network is another process's, too.
fn is_denied(error: &Error) -> bool {
    matches!(error, Error::Kernel { source, .. } if Errno::from_io_error(source) == Some(Errno::PERM))
}

type Counts = BTreeMap<ServicePort, u64>;

/// Rules that belong to this process.
#[derive(Debug)]
struct InstalledRules {
    rules: ServiceRules,
    cidrs: ClusterCidrs,
    /// The kernel's counters at the last check.
    forwarded: Counts,
    refused: Counts,
    /// Keeps the proxy's counters of the addresses that the kernel serves.
    flows: Vec<Arc<Flow>>,
}

impl InstalledRules {
    /// Creates rules without any Service; `None` if pods have no network on this machine.
    fn open(cidrs: ClusterCidrs) -> Result<Option<Self>, Error> {
        let rules = ServiceRules::open_in(&cidrs)?;
        if rules.as_ref().is_some_and(|rules| !rules.keeps_sources()) {
            tracing::info!(
                "the kernel has no nftables for bridges (CONFIG_NF_TABLES_BRIDGE): a pod that is called through a Service sees pods of its machine as the node"
            );
        }
        Ok(rules.map(|rules| Self {
            rules,
            cidrs,
            forwarded: Counts::new(),
            refused: Counts::new(),
            flows: Vec::new(),
        }))
    }

    /// Removes the rules, because these addresses are no longer used.
    fn remove(self) {
        if let Err(error) = self.rules.remove() {
            tracing::warn!(%error, cidrs = ?self.cidrs, "cannot delete the nftables rules of an unused address range");
        }
    }

    /// Adds the connections that the kernel has handled since the last check to the proxy's counters.
    fn count(&mut self, shared: &Shared) -> Result<(), Error> {
        let forwarded = self.rules.connections()?;
        let refused = self.rules.rejections()?;
        let used = forwarded.iter().chain(&refused).filter(|(_, count)| **count > 0);
        self.flows =
            used.map(|(port, _)| shared.traffic.at((port.address, port.port).into())).collect();
        advance(&mut self.forwarded, forwarded, |address, more| {
            shared.traffic.at(address).pass(more);
            shared.counters.forwarded.fetch_add(more, Ordering::Relaxed);
        });
        advance(&mut self.refused, refused, |address, more| {
            shared.traffic.at(address).refuse(more);
            shared.counters.refused.fetch_add(more, Ordering::Relaxed);
        });
        Ok(())
    }
}

/// Replaces counts, and passes on by how much each has grown.
fn advance(known: &mut Counts, now: Counts, add: impl Fn(SocketAddr, u64)) {
    for (port, all) in &now {
        // The counter restarts when the number of pods changes.
        let more = all.checked_sub(known.get(port).copied().unwrap_or(0)).unwrap_or(*all);
        if more > 0 {
            add((port.address, port.port).into(), more);
        }
    }
    *known = now;
}

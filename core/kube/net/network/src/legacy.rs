//! The forms of earlier releases.
#![allow(deprecated, reason = "kept for compatibility")]

use crate::policy::is_complete;
use crate::table::{Backing, Frontend, Protocol, ProxyTable};
use crate::{ClusterRange, Proxy, ProxyOptions};
use quorate_reconcile::{Cache, Snapshot};
use quorate_resources::Object;
use quorate_seams::Seams;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

/// The TCP addresses of Services with the pods behind them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[deprecated(note = "use `ProxyTable`, which also has UDP, node ports and host ports")]
pub struct ServiceTable {
    /// Backends by listening address.
    pub listeners: BTreeMap<SocketAddr, BTreeSet<SocketAddr>>,
}

impl ServiceTable {
    /// Reads the table from a snapshot.
    #[must_use]
    pub fn read(snapshot: &Snapshot) -> Self {
        let table = ProxyTable::read(snapshot, &|_| false);
        let tcp = |(frontend, _): &(Frontend, Backing)| frontend.protocol == Protocol::Tcp;
        let frontends = table.frontends.into_iter().filter(tcp);
        let listeners = frontends.map(|(frontend, backing)| (frontend.address, backing.pods));
        Self { listeners: listeners.collect() }
    }
}

/// The former name of [`ClusterRange`], from when there were only loopback addresses.
pub type LoopbackRange = ClusterRange;

/// The former name of [`is_complete`].
#[deprecated(note = "renamed to `is_complete`")]
#[must_use]
pub fn is_told(snapshot: &Snapshot) -> bool {
    is_complete(snapshot)
}

impl Proxy {
    /// The former name of [`Self::start_with_policies`].
    #[deprecated(note = "renamed to `start_with_policies`")]
    #[must_use]
    pub fn start_apart(
        cache: Arc<Cache>,
        policies: Arc<Cache>,
        seams: Seams,
        options: ProxyOptions,
    ) -> Self {
        Self::start_with_policies(cache, policies, seams, options)
    }

    /// The former name of [`Self::with_event_sink`].
    #[deprecated(note = "renamed to `with_event_sink`")]
    #[must_use]
    pub fn tell_refusals(
        self,
        cache: Arc<Cache>,
        sink: impl Fn(Arc<Object>, &'static str, String) + Send + 'static,
    ) -> Self {
        self.with_event_sink(cache, sink)
    }
}

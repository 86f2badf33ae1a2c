//! Ports of the machines that the cluster's own programs need. Pure.
//!
//! A program has its port only while it runs. A Service that waits for the port would get it at the next restart, and
//! with it the traffic of others, so the Services of confined namespaces never get these.

use quorate_kinds::IngressClass;
use quorate_reconcile::{CacheChange, Snapshot, index};
use quorate_resources::{Kind, Object};
use serde_json::Value;
use std::ops::RangeInclusive;

/// The default ports of peers, the API, the kubelet API and the network backends.
const FIXED: [RangeInclusive<u16>; 5] =
    [2380..=2380, 6443..=6445, 10_250..=10_259, 10_270..=10_279, 51_820..=51_829];
/// The `spec.controller` of the built-in Ingress controller, and its default ports.
const CONTROLLER: &str = "quorate.dev/ingress";
pub(crate) const HTTP: u16 = 80;
pub(crate) const HTTPS: u16 = 443;
/// The annotation of the class that gets the Ingresses without one.
const IS_DEFAULT: &str = "ingressclass.kubernetes.io/is-default-class";

/// The reserved ports of a cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ReservedPorts {
    /// Whether there is an Ingress for the built-in controller, and one with TLS.
    http: bool,
    https: bool,
}

fn text<'o>(object: &'o Object, path: &str) -> Option<&'o str> {
    object.pointer(path).and_then(Value::as_str)
}

impl ReservedPorts {
    /// An Ingress without a class counts, because the built-in class may become the default at any time.
    pub(crate) fn read(snapshot: &Snapshot) -> Self {
        Self::read_with(snapshot, |_| true)
    }

    /// Only the Ingresses that the built-in controller serves now count.
    pub(crate) fn in_use(snapshot: &Snapshot) -> Self {
        Self::read_with(snapshot, |class| {
            class.metadata.annotations.get(IS_DEFAULT).is_some_and(|value| value == "true")
        })
    }

    fn read_with(snapshot: &Snapshot, is_default: fn(&Object) -> bool) -> Self {
        let classes = snapshot.objects(&IngressClass::group_kind());
        let classes = classes.filter(|class| text(class, "/spec/controller") == Some(CONTROLLER));
        let exists = |class: Option<&str>, has_tls| {
            snapshot.has_prefix(index::INGRESS, &index::ingress_key(class, has_tls))
        };
        let mut ports = Self::default();
        for class in classes {
            let mut names = vec![Some(class.metadata.name.as_str())];
            if is_default(&class) {
                names.push(None);
            }
            for name in names {
                ports.http |= exists(name, false);
                ports.https |= exists(name, true);
            }
        }
        ports
    }

    /// Whether a change may affect the result of [`Self::read`].
    pub(crate) fn concerns(change: &CacheChange) -> bool {
        change.kind.group == "networking.k8s.io"
            && matches!(change.kind.kind.as_str(), "Ingress" | "IngressClass")
    }

    pub(crate) fn contains(self, port: u16) -> bool {
        self.is_for_ingress(port) || FIXED.iter().any(|ports| ports.contains(&port))
    }

    pub(crate) fn is_for_ingress(self, port: u16) -> bool {
        (self.http && port == HTTP) || (self.https && port == HTTPS)
    }
}

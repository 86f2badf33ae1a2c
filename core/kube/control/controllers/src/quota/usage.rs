//! The usage of a quota by the objects of a namespace, with totals.

use super::count::Bounds;
use crate::objects::amounts::Amounts;
use crate::workload::cache::Version;
use crate::workload::totals::Totals;
use quorate_reconcile::Context;
use quorate_resources::{KindInfo, Object};
use quorate_types::{GroupKind, ObjectKey, Quantity};
use std::collections::{BTreeMap, BTreeSet};

/// Amounts in the order of the quota's resources. Compact, because there may be one for each of
/// very many pods.
type Row = Box<[Quantity]>;

/// The objects that use something of one quota.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct QuotaUsage {
    version: Option<Version>,
    objects: BTreeMap<String, Row>,
    used: Row,
}

/// Identifies an object among those of all kinds in its namespace.
pub(super) fn id(kind: &GroupKind, name: &str) -> String {
    format!("{}/{}/{name}", kind.group, kind.kind)
}

fn parsed(id: &str) -> Option<(GroupKind, &str)> {
    let mut parts = id.splitn(3, '/');
    Some((GroupKind::new(parts.next()?, parts.next()?), parts.next()?))
}

fn row(bounds: &Bounds, info: &KindInfo, object: &Object) -> Option<Row> {
    let usage = bounds.usage(info, object);
    let amount = |name: &String| usage.get(name).copied().unwrap_or(Quantity::ZERO);
    (!usage.is_empty()).then(|| bounds.hard.keys().map(amount).collect())
}

impl QuotaUsage {
    /// Evaluates the objects with these ids again; for another version of the quota, all that can use something of it.
    pub(super) fn refresh(
        &mut self,
        cx: &Context,
        quota: &Object,
        bounds: &Bounds,
        ids: BTreeSet<String>,
    ) {
        let (snapshot, registry) = (cx.snapshot(), cx.objects().registry());
        let namespace = quota.metadata.namespace.as_deref().unwrap_or_default();
        let version = Some(Version::of(quota));
        if self.version != version {
            let used = bounds.hard.keys().map(|_| Quantity::ZERO).collect();
            *self = Self { version, used, ..Self::default() };
            for info in registry.kinds().filter(|info| bounds.concerns(info)) {
                let kind = info.group_kind();
                for object in snapshot.objects_in(&kind, namespace) {
                    self.put(id(&kind, &object.metadata.name), row(bounds, info, &object));
                }
            }
            return;
        }
        let look = |id: &str| {
            let (kind, name) = parsed(id)?;
            let info = registry.kind(&kind).filter(|info| bounds.concerns(info))?;
            let object = snapshot.object(&kind, &ObjectKey::namespaced(namespace, name))?;
            row(bounds, info, &object)
        };
        for id in ids {
            let row = look(&id);
            self.put(id, row);
        }
    }

    /// The totals by resource name.
    pub(super) fn used(&self, bounds: &Bounds) -> Amounts {
        bounds.hard.keys().cloned().zip(self.used.iter().copied()).collect()
    }
}

impl Totals for QuotaUsage {
    type Item = Row;

    fn items(&mut self) -> &mut BTreeMap<String, Row> {
        &mut self.objects
    }

    fn count(&mut self, _: &str, row: &Row, adds: bool) {
        for (sum, amount) in self.used.iter_mut().zip(row.iter()) {
            *sum = if adds { sum.plus(*amount) } else { sum.minus(*amount) };
        }
    }
}

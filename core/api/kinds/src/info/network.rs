//! Ingresses, their classes, and network policies.

use super::short;
use crate::types::{Ingress, IngressClass, NetworkPolicy};
use crate::{column, default, validate};
use quorate_resources::KindInfo;

pub(super) fn kinds() -> Vec<KindInfo> {
    vec![ingress(), ingress_class(), network_policy()]
}

fn ingress() -> KindInfo {
    KindInfo {
        short_names: short(&["ing"]),
        default: default::ingress,
        validate: validate::ingress,
        columns: column::INGRESSES,
        ..KindInfo::of::<Ingress>()
    }
}

fn ingress_class() -> KindInfo {
    KindInfo {
        status: false,
        validate: validate::ingress_class,
        columns: column::INGRESS_CLASSES,
        ..KindInfo::of::<IngressClass>()
    }
}

fn network_policy() -> KindInfo {
    KindInfo {
        short_names: short(&["netpol"]),
        status: false,
        default: default::network_policy,
        validate: validate::network_policy,
        columns: column::NETWORK_POLICIES,
        ..KindInfo::of::<NetworkPolicy>()
    }
}

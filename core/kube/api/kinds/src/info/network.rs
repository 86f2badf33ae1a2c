//! Ingresses, their classes, and network policies.

use super::{built_in, short};
use crate::{column, default, types, validate};
use quorate_resources::KindInfo;

pub(super) fn kinds() -> Vec<KindInfo> {
    vec![
        KindInfo {
            short_names: short(&["ing"]),
            default: default::ingress,
            validate: |it, old| validate::ingress(it, old).into(),
            columns: column::network::INGRESSES,
            ..built_in::<types::Ingress>()
        },
        KindInfo {
            status: false,
            default: default::ingress_class,
            validate: |it, old| validate::ingress_class(it, old).into(),
            columns: column::network::CLASSES,
            ..built_in::<types::IngressClass>()
        },
        KindInfo {
            short_names: short(&["netpol"]),
            status: false,
            default: default::network_policy,
            validate: |it, old| validate::network_policy(it, old).into(),
            columns: column::network::POLICIES,
            ..built_in::<types::NetworkPolicy>()
        },
    ]
}

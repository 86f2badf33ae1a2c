//! Service accounts, roles and their bindings.

use super::{built_in, short};
use crate::{column, default, types, validate};
use quorate_resources::KindInfo;

pub(super) fn kinds() -> Vec<KindInfo> {
    vec![
        KindInfo {
            short_names: short(&["sa"]),
            status: false,
            default: default::service_account,
            columns: column::access::SERVICE_ACCOUNTS,
            ..built_in::<types::ServiceAccount>()
        },
        KindInfo {
            status: false,
            name_rule: validate::path_segment,
            validate: |it, old| validate::role(it, old).into(),
            columns: column::NAME_AND_CREATION,
            ..built_in::<types::Role>()
        },
        KindInfo {
            status: false,
            name_rule: validate::path_segment,
            default: default::binding,
            validate: |it, old| validate::role_binding(it, old).into(),
            columns: column::access::ROLE_BINDINGS,
            ..built_in::<types::RoleBinding>()
        },
        KindInfo {
            status: false,
            name_rule: validate::path_segment,
            validate: |it, old| validate::cluster_role(it, old).into(),
            columns: column::NAME_AND_CREATION,
            ..built_in::<types::ClusterRole>()
        },
        KindInfo {
            status: false,
            name_rule: validate::path_segment,
            default: default::binding,
            validate: |it, old| validate::cluster_role_binding(it, old).into(),
            columns: column::access::ROLE_BINDINGS,
            ..built_in::<types::ClusterRoleBinding>()
        },
    ]
}

//! Service accounts, roles and their bindings.

use super::short;
use crate::{column, default, types, validate};
use quorate_resources::KindInfo;

pub(super) fn kinds() -> Vec<KindInfo> {
    vec![
        KindInfo {
            short_names: short(&["sa"]),
            status: false,
            default: default::service_account,
            columns: column::access::SERVICE_ACCOUNTS,
            ..KindInfo::of::<types::ServiceAccount>()
        },
        KindInfo {
            status: false,
            name_rule: validate::path_segment,
            validate: validate::role,
            columns: column::access::ROLES,
            ..KindInfo::of::<types::Role>()
        },
        KindInfo {
            status: false,
            name_rule: validate::path_segment,
            default: default::binding,
            validate: validate::role_binding,
            columns: column::access::ROLE_BINDINGS,
            ..KindInfo::of::<types::RoleBinding>()
        },
        KindInfo {
            status: false,
            name_rule: validate::path_segment,
            validate: validate::cluster_role,
            columns: column::access::ROLES,
            ..KindInfo::of::<types::ClusterRole>()
        },
        KindInfo {
            status: false,
            name_rule: validate::path_segment,
            default: default::binding,
            validate: validate::cluster_role_binding,
            columns: column::access::ROLE_BINDINGS,
            ..KindInfo::of::<types::ClusterRoleBinding>()
        },
    ]
}

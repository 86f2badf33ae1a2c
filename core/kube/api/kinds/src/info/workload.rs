//! Workloads other than deployments, the history of their templates, and stored pod templates.

use super::{SCALE, built_in, short, workload_kind};
use crate::{column, default, merge, types, validate};
use quorate_resources::KindInfo;

pub(super) fn kinds() -> Vec<KindInfo> {
    vec![
        KindInfo {
            short_names: short(&["ds"]),
            default: default::daemon_set,
            validate: |it, old| validate::daemon_set(it, old).into(),
            columns: column::workload::DAEMON_SETS,
            ..workload_kind::<types::DaemonSet>()
        },
        KindInfo {
            short_names: short(&["sts"]),
            name_rule: quorate_types::name::check_dns_label,
            default: default::stateful_set,
            validate: |it, old| validate::stateful_set(it, old).into(),
            columns: column::workload::STATEFUL_SETS,
            scale: Some(SCALE),
            ..workload_kind::<types::StatefulSet>()
        },
        KindInfo {
            status: false,
            validate: |it, old| validate::controller_revision(it, old).into(),
            columns: column::workload::REVISIONS,
            ..built_in::<types::ControllerRevision>()
        },
        KindInfo {
            short_names: short(&["rc"]),
            default: default::replication_controller,
            validate: |it, old| validate::replication_controller(it, old).into(),
            columns: column::workload::REPLICATION_CONTROLLERS,
            selectable: &["status.replicas"],
            scale: Some(SCALE),
            ..workload_kind::<types::ReplicationController>()
        },
        KindInfo {
            status: false,
            default: default::pod_template,
            validate: |it, old| validate::pod_template(it, old).into(),
            merge_keys: merge::KEYS,
            columns: column::workload::TEMPLATES,
            ..built_in::<types::PodTemplate>()
        },
    ]
}

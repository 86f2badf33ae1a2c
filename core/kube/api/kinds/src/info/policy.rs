//! Disruption budgets, autoscalers, quotas, limit ranges and priority classes.

use super::{built_in, short};
use crate::{column, default, types, validate};
use quorate_resources::KindInfo;

pub(super) fn kinds() -> Vec<KindInfo> {
    vec![
        KindInfo {
            short_names: short(&["pdb"]),
            name_rule: validate::path_segment,
            default: default::disruption_budget,
            validate: |it, old| validate::disruption_budget(it, old).into(),
            columns: column::policy::DISRUPTION_BUDGETS,
            ..built_in::<types::PodDisruptionBudget>()
        },
        KindInfo {
            short_names: short(&["hpa"]),
            default: default::autoscaler,
            validate: |it, old| validate::autoscaler(it, old).into(),
            categories: short(&["all"]),
            columns: column::autoscaler::COLUMNS,
            ..built_in::<types::HorizontalPodAutoscaler>()
        },
        KindInfo {
            short_names: short(&["pc"]),
            status: false,
            default: default::priority_class,
            validate: |it, old| validate::priority_class(it, old).into(),
            columns: column::policy::PRIORITY_CLASSES,
            ..built_in::<types::PriorityClass>()
        },
        KindInfo {
            short_names: short(&["quota"]),
            default: default::unreported,
            validate: |it, old| validate::resource_quota(it, old).into(),
            columns: column::policy::RESOURCE_QUOTAS,
            ..built_in::<types::ResourceQuota>()
        },
        KindInfo {
            short_names: short(&["limits"]),
            status: false,
            default: default::limit_range,
            validate: |it, old| validate::limit_range(it, old).into(),
            columns: column::NAME_AND_CREATION,
            ..built_in::<types::LimitRange>()
        },
    ]
}

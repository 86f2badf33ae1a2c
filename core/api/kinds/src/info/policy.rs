//! Disruption budgets, autoscalers, quotas, limit ranges and priority classes.

use super::short;
use crate::{column, default, types, validate};
use quorate_resources::KindInfo;

pub(super) fn kinds() -> Vec<KindInfo> {
    vec![
        KindInfo {
            short_names: short(&["pdb"]),
            name_rule: validate::path_segment,
            default: default::disruption_budget,
            validate: validate::disruption_budget,
            columns: column::policy::DISRUPTION_BUDGETS,
            ..KindInfo::of::<types::PodDisruptionBudget>()
        },
        KindInfo {
            short_names: short(&["hpa"]),
            default: default::autoscaler,
            validate: validate::autoscaler,
            categories: short(&["all"]),
            columns: column::autoscaler::COLUMNS,
            ..KindInfo::of::<types::HorizontalPodAutoscaler>()
        },
        KindInfo {
            short_names: short(&["pc"]),
            status: false,
            default: default::priority_class,
            validate: validate::priority_class,
            columns: column::policy::PRIORITY_CLASSES,
            ..KindInfo::of::<types::PriorityClass>()
        },
        KindInfo {
            short_names: short(&["quota"]),
            default: default::unreported,
            validate: validate::resource_quota,
            columns: column::policy::RESOURCE_QUOTAS,
            ..KindInfo::of::<types::ResourceQuota>()
        },
        KindInfo {
            short_names: short(&["limits"]),
            status: false,
            default: default::limit_range,
            validate: validate::limit_range,
            columns: column::policy::LIMIT_RANGES,
            ..KindInfo::of::<types::LimitRange>()
        },
    ]
}

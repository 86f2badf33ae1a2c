//! Kinds of storage drivers (CSI) and of API priority and fairness that no component here acts on.
//! They are stored because schedulers, autoscalers and backup tools list and watch them, and wait
//! until that works.

use crate::{column, default, types};
use quorate_resources::KindInfo;

pub(super) fn kinds() -> Vec<KindInfo> {
    vec![
        KindInfo {
            status: false,
            default: default::csi_driver,
            columns: column::stored::DRIVERS,
            ..KindInfo::of::<types::CSIDriver>()
        },
        KindInfo {
            status: false,
            columns: column::stored::NODES,
            ..KindInfo::of::<types::CSINode>()
        },
        KindInfo {
            status: false,
            columns: column::stored::CAPACITIES,
            ..KindInfo::of::<types::CSIStorageCapacity>()
        },
        KindInfo {
            columns: column::stored::ATTACHMENTS,
            ..KindInfo::of::<types::VolumeAttachment>()
        },
        KindInfo {
            default: default::flow_schema,
            columns: column::stored::FLOW_SCHEMAS,
            ..KindInfo::of::<types::FlowSchema>()
        },
        KindInfo {
            default: default::priority_level,
            columns: column::stored::PRIORITY_LEVELS,
            ..KindInfo::of::<types::PriorityLevelConfiguration>()
        },
    ]
}

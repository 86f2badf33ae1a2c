//! Kinds of storage drivers (CSI) and of API priority and fairness that no component here acts on.
//! They are stored because schedulers, autoscalers and backup tools list and watch them, and wait
//! until that works.

use crate::types::{
    CSIDriver, CSINode, CSIStorageCapacity, FlowSchema, PriorityLevelConfiguration,
    VolumeAttachment,
};
use crate::{column, default};
use quorate_resources::KindInfo;

pub(super) fn kinds() -> Vec<KindInfo> {
    vec![
        KindInfo {
            status: false,
            default: default::csi_driver,
            columns: column::CSI_DRIVERS,
            ..KindInfo::of::<CSIDriver>()
        },
        KindInfo { status: false, columns: column::CSI_NODES, ..KindInfo::of::<CSINode>() },
        KindInfo {
            status: false,
            columns: column::CSI_CAPACITIES,
            ..KindInfo::of::<CSIStorageCapacity>()
        },
        KindInfo { columns: column::ATTACHMENTS, ..KindInfo::of::<VolumeAttachment>() },
        KindInfo {
            default: default::flow_schema,
            columns: column::FLOW_SCHEMAS,
            ..KindInfo::of::<FlowSchema>()
        },
        KindInfo {
            default: default::priority_level,
            columns: column::PRIORITY_LEVELS,
            ..KindInfo::of::<PriorityLevelConfiguration>()
        },
    ]
}

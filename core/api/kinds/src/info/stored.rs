//! Kinds that no component here acts on: those of storage drivers (CSI), of API priority and fairness,
//! of dynamic resource allocation, and the ranges and addresses of services. They are stored because
//! schedulers, autoscalers and backup tools list and watch them, and wait until that works.

use super::short;
use crate::{column, default, types, validate};
use quorate_resources::KindInfo;

pub(super) fn kinds() -> Vec<KindInfo> {
    vec![
        KindInfo {
            status: false,
            default: default::csi_driver,
            validate: validate::csi_driver,
            columns: column::stored::DRIVERS,
            ..KindInfo::of::<types::CSIDriver>()
        },
        KindInfo {
            status: false,
            validate: validate::csi_node,
            columns: column::stored::NODES,
            ..KindInfo::of::<types::CSINode>()
        },
        KindInfo {
            status: false,
            validate: validate::storage_capacity,
            columns: column::stored::CAPACITIES,
            ..KindInfo::of::<types::CSIStorageCapacity>()
        },
        KindInfo {
            default: default::volume_attachment,
            validate: validate::volume_attachment,
            columns: column::stored::ATTACHMENTS,
            ..KindInfo::of::<types::VolumeAttachment>()
        },
        KindInfo {
            default: default::flow_schema,
            validate: validate::flow_schema,
            columns: column::stored::FLOW_SCHEMAS,
            ..KindInfo::of::<types::FlowSchema>()
        },
        KindInfo {
            default: default::priority_level,
            validate: validate::priority_level,
            columns: column::stored::PRIORITY_LEVELS,
            ..KindInfo::of::<types::PriorityLevelConfiguration>()
        },
        KindInfo {
            short_names: short(&["vac"]),
            status: false,
            validate: validate::attributes_class,
            columns: column::stored::ATTRIBUTES_CLASSES,
            ..KindInfo::of::<types::VolumeAttributesClass>()
        },
        KindInfo {
            default: default::unreported,
            validate: validate::service_cidr,
            columns: column::stored::SERVICE_CIDRS,
            ..KindInfo::of::<types::ServiceCIDR>()
        },
        KindInfo {
            short_names: short(&["ip"]),
            status: false,
            name_rule: validate::canonical_ip,
            validate: validate::ip_address,
            columns: column::stored::IP_ADDRESSES,
            ..KindInfo::of::<types::IPAddress>()
        },
        KindInfo {
            status: false,
            default: default::device_class,
            validate: validate::device_class,
            ..KindInfo::of::<types::DeviceClass>()
        },
        KindInfo {
            default: default::resource_claim,
            validate: validate::resource_claim,
            columns: column::stored::RESOURCE_CLAIMS,
            ..KindInfo::of::<types::ResourceClaim>()
        },
        KindInfo {
            status: false,
            default: default::claim_template,
            validate: validate::claim_template,
            ..KindInfo::of::<types::ResourceClaimTemplate>()
        },
        KindInfo {
            status: false,
            default: default::resource_slice,
            validate: validate::resource_slice,
            columns: column::stored::RESOURCE_SLICES,
            selectable: &["spec.driver", "spec.nodeName"],
            ..KindInfo::of::<types::ResourceSlice>()
        },
    ]
}

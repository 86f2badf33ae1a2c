//! Kinds that no component here acts on: those of storage drivers (CSI), of API priority and fairness,
//! of dynamic resource allocation, and the ranges and addresses of services. They are stored because
//! schedulers, autoscalers and backup tools list and watch them, and wait until that works.

use super::{built_in, short};
use crate::{column, default, types, validate};
use quorate_resources::KindInfo;

pub(super) fn kinds() -> Vec<KindInfo> {
    vec![
        KindInfo {
            status: false,
            default: default::csi_driver,
            validate: |it, old| validate::csi_driver(it, old).into(),
            columns: column::stored::DRIVERS,
            ..built_in::<types::CSIDriver>()
        },
        KindInfo {
            status: false,
            validate: |it, old| validate::csi_node(it, old).into(),
            columns: column::stored::NODES,
            ..built_in::<types::CSINode>()
        },
        KindInfo {
            status: false,
            validate: |it, old| validate::storage_capacity(it, old).into(),
            columns: column::stored::CAPACITIES,
            ..built_in::<types::CSIStorageCapacity>()
        },
        KindInfo {
            default: default::volume_attachment,
            validate: |it, old| validate::volume_attachment(it, old).into(),
            columns: column::stored::ATTACHMENTS,
            ..built_in::<types::VolumeAttachment>()
        },
        KindInfo {
            default: default::flow_schema,
            validate: |it, old| validate::flow_schema(it, old).into(),
            columns: column::stored::FLOW_SCHEMAS,
            ..built_in::<types::FlowSchema>()
        },
        KindInfo {
            default: default::priority_level,
            validate: |it, old| validate::priority_level(it, old).into(),
            columns: column::stored::PRIORITY_LEVELS,
            ..built_in::<types::PriorityLevelConfiguration>()
        },
        KindInfo {
            short_names: short(&["vac"]),
            status: false,
            validate: |it, old| validate::attributes_class(it, old).into(),
            columns: column::stored::ATTRIBUTES_CLASSES,
            ..built_in::<types::VolumeAttributesClass>()
        },
        KindInfo {
            default: default::unreported,
            validate: |it, old| validate::service_cidr(it, old).into(),
            columns: column::stored::SERVICE_CIDRS,
            ..built_in::<types::ServiceCIDR>()
        },
        KindInfo {
            short_names: short(&["ip"]),
            status: false,
            name_rule: validate::canonical_ip,
            validate: |it, old| validate::ip_address(it, old).into(),
            columns: column::stored::IP_ADDRESSES,
            ..built_in::<types::IPAddress>()
        },
        KindInfo {
            status: false,
            validate: |it, old| validate::device_class(it, old).into(),
            ..built_in::<types::DeviceClass>()
        },
        KindInfo {
            default: default::resource_claim,
            validate: |it, old| validate::resource_claim(it, old).into(),
            columns: column::stored::RESOURCE_CLAIMS,
            ..built_in::<types::ResourceClaim>()
        },
        KindInfo {
            status: false,
            default: default::claim_template,
            validate: |it, old| validate::claim_template(it, old).into(),
            ..built_in::<types::ResourceClaimTemplate>()
        },
        KindInfo {
            status: false,
            validate: |it, old| validate::resource_slice(it, old).into(),
            columns: column::stored::RESOURCE_SLICES,
            selectable: &["spec.driver", "spec.nodeName"],
            ..built_in::<types::ResourceSlice>()
        },
    ]
}

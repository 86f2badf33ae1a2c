//! Webhooks and policies for admission, certificate signing requests, and the registration of other
//! APIs.

use super::short;
use crate::{column, default, merge, types, validate};
use quorate_resources::KindInfo;
use quorate_resources::policy::expression_faults;

pub(super) fn kinds() -> Vec<KindInfo> {
    vec![
        KindInfo {
            status: false,
            default: default::mutating_webhooks,
            validate: |it, old| [validate::webhooks(it, old), expression_faults(it)].concat(),
            merge_keys: merge::WEBHOOKS,
            categories: short(&["api-extensions"]),
            columns: column::admission::WEBHOOKS,
            ..KindInfo::of::<types::MutatingWebhookConfiguration>()
        },
        KindInfo {
            status: false,
            default: default::validating_webhooks,
            validate: |it, old| [validate::webhooks(it, old), expression_faults(it)].concat(),
            merge_keys: merge::WEBHOOKS,
            categories: short(&["api-extensions"]),
            columns: column::admission::WEBHOOKS,
            ..KindInfo::of::<types::ValidatingWebhookConfiguration>()
        },
        KindInfo {
            default: default::admission_policy,
            validate: |it, old| {
                [validate::admission_policy(it, old), expression_faults(it)].concat()
            },
            categories: short(&["api-extensions"]),
            columns: column::admission::POLICIES,
            ..KindInfo::of::<types::ValidatingAdmissionPolicy>()
        },
        KindInfo {
            status: false,
            default: default::admission_policy_binding,
            validate: validate::admission_policy_binding,
            categories: short(&["api-extensions"]),
            columns: column::admission::BINDINGS,
            ..KindInfo::of::<types::ValidatingAdmissionPolicyBinding>()
        },
        KindInfo {
            short_names: short(&["csr"]),
            name_rule: validate::path_segment,
            default: default::unreported,
            validate: validate::signing_request,
            columns: column::admission::SIGNING_REQUESTS,
            selectable: &["spec.signerName"],
            ..KindInfo::of::<types::CertificateSigningRequest>()
        },
        KindInfo {
            name_rule: quorate_types::name::check_path_segment,
            default: default::api_service,
            validate: validate::api_service,
            categories: short(&["api-extensions"]),
            columns: column::admission::API_SERVICES,
            ..KindInfo::of::<types::APIService>()
        },
    ]
}
